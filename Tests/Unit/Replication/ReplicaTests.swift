import CycladesSupport
import CycladesPaxos
import CycladesTransport
import Glibc
import Logging
import Testing

@testable import CycladesReplication

@Suite("Replica", .serialized, .timeLimit(.minutes(2)))
struct ReplicaTests {
  @Test("three replicas count together, whoever is asked")
  func countTogether() async throws {
    let cluster = try CounterCluster()
    let replicas = try await cluster.startAll()
    for round in UInt64(0)..<30 {
      let reply = try await replicas[Int(round) % 3].propose(bytes(1))
      #expect(integer(reply) == round + 1)
    }
    for replica in replicas { #expect(integer(try await replica.read([])) == 30) }
    for replica in replicas { await replica.stop() }
  }

  @Test("a follower answers for itself: linearizably when it can ask the leader, stale at any time")
  func followerReads() async throws {
    let cluster = try CounterCluster()
    var replicas: [Replica] = []
    for (position, configuration) in cluster.configurations.enumerated() {
      var configuration = configuration
      configuration.limits.timeoutNanoseconds = 3_000_000_000
      replicas.append(
        try await Replica.start(configuration, logger: quietLogger()) {
          SignedCounter(node: UInt64(position) << 32)
        })
    }
    for round in UInt64(1)...60 {
      _ = try await replicas[Int(round) % 3].propose(bytes(1))
      let asked = (round + 1) % 3
      #expect(integer(try await replicas[Int(asked)].read([], from: .here)) == asked << 32 | round)
    }
    let leader = try #require(await replicas[0].status()?.leader)
    let atLeader = integer(try await replicas[1].read([]))
    #expect(atLeader == UInt64(leader.rawValue - 1) << 32 | 60)

    await replicas[0].stop()
    await replicas[1].stop()
    #expect(integer(try await replicas[2].read([], from: .hereStale)) == 2 << 32 | 60)
    let error = await #expect(throws: ReplicationError.self) {
      try await replicas[2].read([], from: .here)
    }
    #expect(error?.code == .notDone)
    await replicas[2].stop()
  }

  @Test("a group of one decides alone")
  func alone() async throws {
    let cluster = try CounterCluster(1)
    let replica = try await cluster.start(0)
    #expect(integer(try await replica.propose(bytes(5))) == 5)
    #expect(integer(try await replica.read([])) == 5)
    await replica.stop()
    let again = try await cluster.start(0)
    #expect(integer(try await again.read([])) == 5)
    await again.stop()
  }

  @Test("a command is copied once on its way into the log, whatever came before it")
  func copiedOnce() async throws {
    let cluster = try CounterCluster(1)
    let replica = try await cluster.start(0)
    for _ in 0..<20 { _ = try await replica.propose(bytes(1)) }
    #expect(await replica.logStatus()?.commandBytesCopied == 20 * 8)
    _ = try await replica.read([])
    #expect(await replica.logStatus()?.commandBytesCopied == 20 * 8, "queries are no commands")
    await replica.stop()
  }

  @Test("what was acknowledged is there after all replicas were stopped")
  func restartAll() async throws {
    let cluster = try CounterCluster()
    var replicas = try await cluster.startAll()
    for _ in 0..<50 { _ = try await replicas[0].propose(bytes(2)) }
    for replica in replicas { await replica.stop() }
    replicas = try await cluster.startAll()
    #expect(integer(try await replicas[2].read([])) == 100)
    #expect(integer(try await replicas[1].propose(bytes(1))) == 101)
    for replica in replicas { await replica.stop() }
  }

  @Test("commands are applied exactly once while leaders stop under them")
  func leaderStops() async throws {
    let cluster = try CounterCluster()
    let replicas = try await cluster.startAll()
    _ = try await replicas[2].propose(bytes(1))
    let leader = try #require(await replicas[2].status()?.leader)
    let victim = Int(leader.rawValue) - 1
    let survivor = replicas[(victim + 1) % 3]
    // Many callers at once, so that requests are in flight when the leader goes.
    let replies = try await withThrowingTaskGroup(of: UInt64.self) { group in
      for _ in 0..<300 { group.addTask { integer(try await survivor.propose(bytes(1))) } }
      group.addTask {
        await replicas[victim].stop()
        return 0
      }
      var replies: [UInt64] = []
      for try await reply in group where reply > 0 { replies.append(reply) }
      return replies
    }
    // Each increment got a count of its own: none was applied twice, none was lost.
    #expect(Set(replies).count == 300)
    #expect(integer(try await survivor.read([])) == 301)
    // The one that was away catches up with what it missed.
    let back = try await cluster.start(victim)
    #expect(try await back.catchesUp(with: survivor))
    await back.stop()
    for (position, replica) in replicas.enumerated() where position != victim {
      await replica.stop()
    }
  }

  @Test("without a quorum nothing is answered, and with it again everything is")
  func quorumLost() async throws {
    let cluster = try CounterCluster(2)
    var configuration = cluster.configurations[0]
    configuration.limits.timeoutNanoseconds = 700_000_000
    let first = try await Replica.start(configuration, logger: quietLogger()) { Counter() }
    let lonely = await #expect(throws: ReplicationError.self) { try await first.propose(bytes(1)) }
    #expect(lonely?.code == .notDone)
    let second = try await cluster.start(1)
    for _ in 0..<500 {
      guard await first.status()?.leader == nil else { break }
      try await Task.sleep(for: .milliseconds(20))
    }
    #expect(integer(try await first.propose(bytes(1))) == 1)
    await second.stop()
    let cut = await #expect(throws: ReplicationError.self) { try await first.propose(bytes(1)) }
    #expect(cut?.code == .unknown || cut?.code == .notDone)
    await first.stop()
  }

  @Test("a large command goes through, and one above the limit is refused")
  func largeCommands() async throws {
    let cluster = try CounterCluster()
    let replicas = try await cluster.startAll()
    let large = bytes(3) + [UInt8](repeating: 1, count: 5_000_000)
    #expect(integer(try await replicas[1].propose(large)) == 3)
    let tooLarge = [UInt8](repeating: 0, count: (64 << 20) + 1)
    let refused = await #expect(throws: ReplicationError.self) {
      try await replicas[1].propose(tooLarge)
    }
    #expect(refused?.code == .notDone)
    for replica in replicas { await replica.stop() }
  }

  @Test("concurrent calls get their own replies, whatever their sizes and however long they wait")
  func ownReplies() async throws {
    struct Echo: StateMachine {
      func apply(_ command: RawSpan, _ context: ApplyContext, reply: inout Reply) {
        reply.append(command)
      }
      func read(_ query: RawSpan, _ context: ApplyContext, reply: inout Reply) {}
      func snapshot() -> any SnapshotSource { WholeSnapshot([]) }
      func restore(_ part: RawSpan) {}
    }
    let cluster = try CounterCluster(1)
    var configuration = cluster.configurations[0]
    configuration.limits.timeout = .seconds(60)
    // The first calls wait for the election.
    configuration.timing = Timing(
      heartbeat: .milliseconds(20), electionTimeout: .seconds(1), jitter: .milliseconds(300))
    try await Replica.withReplica(configuration, logger: quietLogger()) {
      Echo()
    } _: { replica in
      try await withThrowingDiscardingTaskGroup { group in
        for task in 0..<200 {
          group.addTask {
            for size in [0, 16, 17, 1024, 1025].shuffled() {
              let command = [UInt8](repeating: UInt8(task), count: size)
              let reply = try await replica.propose(command)
              #expect(reply == command)
            }
          }
        }
      }
    }
  }

  @Test("a replica that stops tells those who wait what it knows, and refuses everybody else")
  func shutdown() async throws {
    let cluster = try CounterCluster()
    // Alone it has no quorum: what is proposed waits.
    let replica = try await cluster.start(0)
    let waiting = Task { try await replica.propose(bytes(1)) }
    try await Task.sleep(for: .milliseconds(200))
    await replica.stop()
    let told = await #expect(throws: ReplicationError.self) { try await waiting.value }
    #expect(told?.code == .notDone, "it never left this node")
    let late = await #expect(throws: ReplicationError.self) {
      try await replica.propose(bytes(1))
    }
    #expect(late?.code == .notDone)
    #expect(await replica.status() == nil)
  }

  @Test("a cancelled task waits for no answer, and is told what may have become of its command")
  func cancelled() async throws {
    // Without a quorum nothing is answered.
    let replica = try await CounterCluster().start(0)
    let begun = ContinuousClock.now
    func code(
      cancelledAfter delay: Duration?,
      _ body: @escaping @Sendable () async throws(ReplicationError) -> Void
    ) async throws -> ReplicationError.Code? {
      let task = Task { () async -> ReplicationError.Code? in
        if delay == nil { unsafe withUnsafeCurrentTask { unsafe $0?.cancel() } }
        do throws(ReplicationError) {
          try await body()
          return nil
        } catch { return error.code }
      }
      if let delay {
        try await Task.sleep(for: delay)
        task.cancel()
      }
      return await task.value
    }
    let outcomes: [(Duration?, ReplicationError.Code)] = [
      (nil, .notDone), (.milliseconds(100), .unknown),
    ]
    for (delay, proposed) in outcomes {
      let proposal = try await code(cancelledAfter: delay) { () throws(ReplicationError) in
        _ = try await replica.propose(bytes(1))
      }
      #expect(proposal == proposed)
      let query = try await code(cancelledAfter: delay) { () throws(ReplicationError) in
        _ = try await replica.read([])
      }
      #expect(query == .notDone)
    }
    #expect(ContinuousClock.now - begun < .seconds(5))
    await replica.stop()
  }

  @Test("a replica whose disk fails refuses what is proposed, and says why")
  func failedDisk() async throws {
    // Alone it has no quorum: what is proposed waits.
    let cluster = try CounterCluster()
    let replica = try await cluster.start(0)
    let waiting = Task { try await replica.propose(bytes(1)) }
    while await replica.withCore({ $0.host.forwarders[0].isIdle }) == true { await Task.yield() }
    replica.post { $0.host.logFailed(ReplicationError(.ioFailed, "the disk is on fire")) }
    let before = await #expect(throws: ReplicationError.self) { try await waiting.value }
    let write = await #expect(throws: ReplicationError.self) { try await replica.propose(bytes(1)) }
    let read = await #expect(throws: ReplicationError.self) { try await replica.read([]) }
    #expect([before, write, read].allSatisfy { $0?.code == .notDone })
    #expect(read?.message.contains("on fire") == true)
    await replica.stop()
    withExtendedLifetime(cluster) {}
  }

  @Test("who waits for the end of a replica hears that its disk failed, and may start another")
  func runFails() async throws {
    let cluster = try CounterCluster(1)
    var configuration = cluster.configurations[0]
    configuration.limits.segmentBytes = 4096
    let replica = try await Replica.start(configuration, logger: quietLogger()) { Counter() }
    let running = Task { try await replica.run() }
    _ = try await replica.propose(bytes(1))
    // The next segment cannot be made. Removing the files would race with the replica, whose new
    // segment would keep the folder in place.
    try Files.rename(configuration.directory, to: configuration.directory + ".lost")
    var accepted = 0
    while accepted < 100, (try? await replica.propose(bytes(1))) != nil { accepted += 1 }
    try #require(accepted < 100)
    let failure = await #expect(throws: ReplicationError.self) { try await running.value }
    #expect(failure?.code == .ioFailed)
    let late = await #expect(throws: ReplicationError.self) { try await replica.read([]) }
    #expect(late?.code == .notDone && late?.message.contains(configuration.directory) == true)

    let next = try await cluster.start(0)
    let waiting = Task { try await next.run() }
    waiting.cancel()
    try await waiting.value
    #expect(await next.status() == nil)
  }

  @Test("nothing is left of a replica that has stopped, when nobody holds it")
  func released() async throws {
    let cluster = try CounterCluster(1)
    weak var held: Notes?
    do {
      // Its host has the logger for as long as it has the machine.
      let notes = Notes()
      held = notes
      let logger = Logger(label: "test") { _ in notes }
      let replica = try await Replica.start(cluster.configurations[0], logger: logger) { Counter() }
      _ = try await replica.propose(bytes(1))
      await replica.stop()
    }
    for _ in 0..<500 where held != nil { try await Task.sleep(for: .milliseconds(10)) }
    #expect(held == nil)
  }

  @Test("who founded a group alone and lost its folder joins it, and begins nothing anew")
  func lostFounder() async throws {
    let cluster = try CounterCluster()
    var configurations = cluster.configurations
    for position in configurations.indices { configurations[position].founders = [1] }
    var replicas: [Replica] = []
    for configuration in configurations {
      replicas.append(try await Replica.start(configuration, logger: quietLogger()) { Counter() })
    }
    _ = try await replicas[0].propose(bytes(5))
    for node in [NodeID(2), NodeID(3)] {
      // The group may be noting down whose folder is whose, which is a change, too.
      for attempt in 1... {
        do {
          try await replicas[0].addLearner(node, at: configurations[0].peers[node]!)
          break
        } catch {
          guard error.code == .notDone, attempt < 300 else { throw error }
        }
        try await Task.sleep(for: .milliseconds(20))
      }
      for replica in replicas[..<Int(node.rawValue)] {
        func voters() async -> Int? {
          await replica.status()?.membership?.members.count { $0.kind == .voter }
        }
        while await voters() != Int(node.rawValue) {
          try await Task.sleep(for: .milliseconds(10))
        }
      }
    }
    await replicas[0].stop()
    TemporaryFolder.remove(configurations[0].directory)
    configurations[0].isJoining = true
    configurations[0].limits.timeoutNanoseconds = 300_000_000
    // The others are out of reach for now.
    for replica in replicas[1...] { await replica.stop() }
    let lost = try await Replica.start(configurations[0], logger: quietLogger()) { Counter() }
    await #expect(throws: ReplicationError.self) { try await lost.propose(bytes(1)) }
    await #expect(throws: ReplicationError.self) { try await lost.read([]) }
    for position in 1...2 {
      replicas[position] = try await Replica.start(
        configurations[position], logger: quietLogger()
      ) { Counter() }
    }
    #expect(integer(try await replicas[1].propose(bytes(1))) == 6)
    await lost.stop()
    for replica in replicas[1...] { await replica.stop() }
  }

  @Test("a replica that comes back at another address is found there")
  func newAddress() async throws {
    let cluster = try CounterCluster()
    var replicas = try await cluster.startAll()
    _ = try await replicas[0].propose(bytes(1))
    await replicas[2].stop()
    var configuration = cluster.configurations[2]
    configuration.peers[3] = .loopback(port: try freePorts(1)[0])
    replicas[2] = try await Replica.start(configuration, logger: quietLogger()) { Counter() }
    // Only with it there is a quorum now, and it hears of that from the other one alone.
    await replicas[0].stop()
    #expect(integer(try await replicas[1].propose(bytes(1))) == 2)
    for replica in replicas[1...] { await replica.stop() }
  }

  // Found by whole simulated nodes, seed 530: without this a node that crashed while its peers were
  // introducing themselves heard of no leader until one of them had something else to say.
  @Test("a peer that takes a connection and says nothing is dialled again")
  func silentPeer() async throws {
    let cluster = try CounterCluster()
    let port = try #require(cluster.configurations[1].peers[NodeID(rawValue: 2)]?.port)
    // The kernel takes the connections; nobody reads them.
    let silent = try #require(listenOnLoopback(port))
    defer { close(silent) }
    let replica = try await cluster.start(0)
    try await Task.sleep(for: .milliseconds(2500))
    var taken = 0
    while let connection = acceptNow(silent) {
      taken += 1
      close(connection)
    }
    #expect(taken >= 2)
    await replica.stop()
  }
}
