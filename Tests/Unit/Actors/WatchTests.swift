import Testing

@testable import CycladesActors

@Suite struct WatchTests {
  private func withRooms(_ body: (InMemoryActors, ActorCluster) async throws -> Void) async throws {
    let memory = try await InMemoryActors([Room.self])
    try await body(memory, memory.cluster)
    await memory.cluster.stop()
  }

  @Test func aSlowWatcherGetsTheLatestValueAndAFeedEveryLine() async throws {
    try await withRooms { memory, cluster in
      var counts = cluster.watch(Room.self, "lobby") { try await $0.count() }.makeAsyncIterator()
      var feed = cluster.feed().makeAsyncIterator()
      #expect(try await counts.next() == 0)
      for line in 1...4 { try await cluster.room().post("\(line)") }
      #expect(try await counts.next() == 4)
      #expect(try await feed.next() == ["1", "2", "3"])
      #expect(try await feed.next() == ["4"])
      await memory.evictAll()
      try await cluster.room().postLater()
      await memory.advanceTime(by: .seconds(1))
      #expect(try await counts.next() == 5)
      #expect(try await feed.next() == ["later"])
    }
  }

  @Test(arguments: 0..<4) func aWatchCannotWrite(way: Int) async throws {
    try await withRooms { memory, cluster throws in
      let watch = cluster.watch(Room.self, "lobby") { room in
        switch way {
        case 0: try await room.post("a")
        case 1: try await room.postLater()
        case 2: try await room.post("a", in: "hall")
        default: try await cluster.delete(Room.self, "lobby")
        }
      }
      let error = await #expect(throws: ActorError.self) { for try await _ in watch {} }
      #expect(error?.code == .misuse && error?.outcome == .notDone)
      await memory.advanceTime(by: .seconds(2))
      #expect(try await cluster.room().count() == 0)
      #expect(try await cluster.keys(of: Room.self).reduce(0) { count, _ in count + 1 } == 0)
    }
  }

  @Test func aWatchEndsWithItsTaskAndFailsWithItsNode() async throws {
    try await withRooms { _, cluster in
      let cancelled = Task { for try await _ in cluster.feed() {} }
      let stopped = Task { for try await _ in cluster.feed() {} }
      try await Task.sleep(for: .milliseconds(50))
      cancelled.cancel()
      try await cancelled.value
      await cluster.stop()
      let error = await #expect(throws: ActorError.self) { try await stopped.value }
      #expect(error?.code == .interrupted)
    }
  }

  @Test func aClientsWatchOutlastsEachNode() async throws {
    let nodes = try LoopbackNodes()
    var clusters: [ActorCluster] = []
    for node: UInt32 in 1...3 { clusters.append(try await nodes.start(node, [Room.self])) }
    let client = try await nodes.connect([Room.self])
    var feed = client.feed().makeAsyncIterator()
    for index in clusters.indices {
      try await client.room().post("before")
      #expect(try await feed.next() == ["before"])
      await clusters[index].stop()
      try await client.room().post("after")
      #expect(try await feed.next() == ["after"])
      clusters[index] = try await nodes.start(UInt32(index + 1), [Room.self])
    }
    for cluster in [client] + clusters { await cluster.stop() }
  }
}
