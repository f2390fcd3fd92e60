import CycladesReplicated
import FoundationEssentials
import Logging
import Testing

#if Metrics
  import Metrics
  import MetricsTestKit
#endif
#if ServiceLifecycle
  import ServiceLifecycle
#endif

private struct Tally: ReplicatedState, Codable {
  enum Command: Codable { case add }
  var value = 0

  mutating func apply(_ command: Command, _ context: ApplyContext) -> Int {
    value += 1
    return value
  }
}

/// `Tally` in a later release of the app.
private struct ResettableTally: ReplicatedState, Codable {
  enum Command: Codable { case add, reset }
  var value = 0

  mutating func apply(_ command: Command, _ context: ApplyContext) -> Int {
    value = command == .add ? value + 1 : 0
    return value
  }
}

@Suite(.timeLimit(.minutes(5))) struct ReplicatedTests {
  @Test func aGroupGrowsByNameAndItsNextLeaderHasAGreaterToken() async throws {
    let nodes = try Nodes(2)
    let first = try await Replicated.start(Tally(), nodes[1, knowing: 1])
    try await first.propose(.add)
    let token = try await first.whileLeading { $0 }
    var joining = nodes[2]
    joining.isJoining = true
    try await Replicated.withReplica(Tally(), joining) { second in
      try await second.add(2, at: nodes.peers[2]!, timeout: .seconds(60))
      try await second.remove(1)
      let (next, voters) = try await second.whileLeading { ($0, await second.voters()) }
      #expect(next > token && voters == [2])
      try await second.takeSnapshot()
    }
    await first.stop()
    // The folder is free again, and remembers that node 2 is no founder.
    let value = try await Replicated.withReplica(Tally(), nodes[2]) { try await $0.propose(.add) }
    #expect(value == 2)
    let names = try FileManager.default.contentsOfDirectory(atPath: joining.directory)
    #expect(names.contains { $0.contains("snapshot") })
    joining.founders = [1, 2]
    let error = await failure { _ = try await Replicated.start(Tally(), joining) }
    #expect(error?.code == .foreignFolder && error?.message.contains("`founders` [1]") == true)
  }

  @Test func cancelledCallsNeverGetTheRepliesOfOthers() async throws {
    let nodes = try Nodes(1)
    try await Replicated.withReplica(Tally(), nodes[1]) { tally in
      let tasks = (0..<400).map { _ in Task { try await tally.propose(.add) } }
      for task in tasks[200...] { task.cancel() }
      var (values, unknown) = ([Int](), 0)
      for task in tasks {
        if await failure(of: { values.append(try await task.value) })?.code == .unknown {
          unknown += 1
        }
      }
      let total = try await tally.propose(.add) - 1
      #expect(Set(values).count == values.count && values.count >= 200)
      #expect(total == values.count + unknown)
    }
  }

  @Test func aReplicaThatCannotDecodeACommandStopsAndKeepsItsData() async throws {
    let nodes = try Nodes(2)
    let new = try await Replicated.start(ResettableTally(), nodes[1])
    let old = try await Replicated.start(Tally(), nodes[2])
    try await new.propose(.add)
    let reset = Task { try await new.propose(.reset) }
    let streamError = await failure { for try await _ in old.throwingStates {} }
    #expect(streamError?.code == .incompatibleVersion)
    #expect(await failure { try await old.run() }?.code == .incompatibleVersion)
    try await Replicated.withReplica(ResettableTally(), nodes[2]) { upgraded in
      let values = try await [reset.value, upgraded.propose(.add)]
      #expect(values == [0, 1])
    }
    await new.stop()
  }

  @Test func aRemovedNodeSaysSoUntilItIsAddedAgain() async throws {
    let nodes = try Nodes(2)
    try await Replicated.withReplica(Tally(), nodes[1]) { first in
      try await Replicated.withReplica(Tally(), nodes[2]) { second in
        try await second.propose(.add)
        try await first.remove(2)
        let end = await failure { for try await _ in second.throwingStates {} }
        #expect(end?.code == .removed)
        let error = await failure { _ = try await second.read { $0.value } }
        #expect(error?.code == .notDone && error?.message.contains("was removed") == true)
      }
      try await Replicated.withReplica(Tally(), nodes[2]) { second in
        let end = await failure { for try await _ in second.throwingStates {} }
        #expect(end?.code == .removed)
        try await first.add(2, at: nodes.peers[2]!, timeout: .seconds(60))
        try await wait {
          var states = second.throwingStates.makeAsyncIterator()
          return (try? await states.next(isolation: nil))?.value == 1
        }
        #expect(try await second.read { $0.value } == 1)
      }
    }
  }

  @Test func aStreamDoesNotThrowAtAStop() async throws {
    let tally = Replicated.inMemory(Tally())
    for try await _ in tally.throwingStates { await tally.stop() }
  }

  @Test func errorsNameTheField() async throws {
    let nodes = try Nodes(1)
    let flaws: [String: (inout ReplicatedConfiguration) -> Void] = [
      "`peers`": { $0.node = 2 }, "`peers[2]`": { $0.peers[2] = "no-port" },
      "`listen`": { $0.listen = "7300" }, "`founders`": { $0.founders = [1, 1] },
      "`heartbeatInterval`": { $0.heartbeatInterval = .seconds(1) },
      "set `founders`": { $0.isJoining = true },
    ]
    for (field, flaw) in flaws {
      var configuration = nodes[1]
      flaw(&configuration)
      let message = await failure { _ = try await Replicated.start(Tally(), configuration) }?
        .message
      #expect(message?.contains(field) == true && message?.contains("not done") == true)
    }
  }

  #if ServiceLifecycle
    private struct Worker: Service {
      let events: AsyncStream<String>.Continuation

      func run() async throws {
        events.yield("started")
        try await gracefulShutdown()
        events.yield("shut down")
      }
    }

    /// Runs services until one has started, then shuts them down.
    private func shutDown(_ services: [any Service], after started: AsyncStream<String>)
      async throws
    {
      let group = ServiceGroup(services: services, logger: Logger(label: "test"))
      async let running: Void = group.run()
      _ = await started.first { _ in true }
      await group.triggerGracefulShutdown()
      try await running
    }

    @Test func aGracefulShutdownReachesTheLeadersChild() async throws {
      // In memory, where leadership never moves.
      let tally = Replicated.inMemory(Tally())
      let (events, event) = AsyncStream<String>.makeStream()
      let service = LeaderService(on: tally) { _ in Worker(events: event) }
      try await shutDown([tally, service], after: events)
      event.finish()
      #expect(await events.first { _ in true } == "shut down")
    }

    @Test func aFollowerRunsNoChildAndShutsDown() async throws {
      let nodes = try Nodes(2)
      let tally = try await Replicated.start(Tally(), nodes[1])
      let (events, event) = AsyncStream<String>.makeStream()
      let service = LeaderService(on: tally) { _ -> Worker in
        throw ReplicationError(.unknown, "ran")
      }
      try await shutDown([tally, service, Worker(events: event)], after: events)
      #expect(await tally.voters() == [], "the replica has stopped")
      withExtendedLifetime(nodes) {}
    }
  #endif
}

#if Metrics
  @Suite struct MetricsTests {
    @Test("a replica's figures reach swift-metrics until it stops", .timeLimit(.minutes(2)))
    func exports() async throws {
      let (nodes, metrics, labels) = (try Nodes(1), TestMetrics(), [("state", "tally")])
      MetricsSystem.bootstrap(metrics)
      let tally = try await Replicated.start(Tally(), nodes[1])
      async let export: Void = tally.exportMetrics(every: .milliseconds(5), dimensions: labels)
      func total(_ name: String) -> Int64 {
        (try? metrics.expectCounter("cyclades_" + name, labels))?.totalValue ?? 0
      }
      for _ in 0..<20 { try await tally.propose(.add) }
      while total("server_proposals_applied_total") < 20
        || total("disk_wal_fsync_duration_seconds_count") < 20
      {
        try await Task.sleep(for: .milliseconds(5))
      }
      #expect(try metrics.expectGauge("cyclades_server_is_leader", labels).lastValue == 1)
      await tally.stop()
      await export
      withExtendedLifetime(nodes) {}
    }
  }
#endif
