import Foundation
import Testing

@testable import CycladesActors
@testable import CycladesActorsTests

extension WatchTests {
  @Test func idleWatchersLogAndActivateNothing() async throws {
    var options = ActorOptions()
    options.idleTimeout = .milliseconds(50)
    let memory = try await InMemoryActors([Room.self], options: options)
    let cluster = memory.cluster
    var watchers = (0..<10_000).map { key in
      cluster.watch(Room.self, "\(key / 2)") { try await $0.lines(from: 0) }.makeAsyncIterator()
    }
    for index in watchers.indices { #expect(try await watchers[index].next() == []) }
    func counts() async -> ActorCounts? { await cluster.runtimes[0].call(\.currentCounts) }
    try await waitUntil { await counts()?.active == 0 }
    let before = (
      commands: await memory.holdCommits(false), activations: await counts()?.activations
    )
    // Several polls end meanwhile.
    try await Task.sleep(for: .seconds(2))
    await memory.settle()
    #expect(await memory.holdCommits(false) == before.commands)
    #expect(await counts()?.activations == before.activations)
    #expect(await counts()?.stored == 0)
    try await cluster.room("77").post("a")
    #expect(try await watchers[155].next() == ["a"])
    await cluster.stop()
  }
}

extension IndexTests {
  @Test func aNewIndexWaitsForItsDuplicatesAndAnOldReleaseLeavesNoStaleRow() async throws {
    let node = SingleNode()
    node.options.sealBytes = 4 << 10
    node.options.callTimeout = .seconds(3)
    try await node.run(PlainPlayer.self) { first in
      try await withThrowingDiscardingTaskGroup { group in
        for number in 0..<600 {
          let player = first.actorSystem.actor(PlainPlayer.self, "\(number)")
          group.addTask {
            try await player.set(PlayerCard(email: "\(max(number, 1))", score: -number))
          }
        }
      }
    }
    try await node.run(Player.self) { first in
      let cluster = first.actorSystem
      try await waitUntil { try await cluster.status().actors?.indexFills?.first?.problem != nil }
      let error = await #expect(throws: ActorError.self) {
        try await cluster.keys(where: Player.email, is: "1").all
      }
      #expect(error?.code == .indexIncomplete)
      #expect(
        error?.message.contains("Player(\"0\")") == true
          && error?.message.contains("Player(\"1\")") == true)
      for key in ["0", "1"] { try await cluster.player(key).set(PlayerCard(email: "1", score: 5)) }
      try await cluster.player("0").leave()
      try await waitUntil { try await cluster.status().actors?.indexFills == nil }
      #expect(
        try await cluster.keys(orderedBy: Player.score, descending: true).all
          == (1..<600).map(String.init))
    }
    try await node.run(PlainPlayer.self) {
      try await $0.actorSystem.actor(PlainPlayer.self, "7").set(PlayerCard(email: "new", score: 9))
      try await $0.actorSystem.actor(PlainPlayer.self, "8").leave()
    }
    try await node.run(Player.self) { first in
      let cluster = first.actorSystem
      try await waitUntil { (try? await cluster.keys(where: Player.email, is: "new").all) == ["7"] }
      #expect(try await cluster.keys(where: Player.score, in: -9 ... -6).all == ["9", "6"])
      #expect(await code { try await first.set(PlayerCard(email: "new")) } == .duplicateValue)
      try await first.set(PlayerCard(email: "8"))
    }
  }
}
