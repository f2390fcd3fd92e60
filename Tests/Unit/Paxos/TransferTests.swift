import CycladesPaxos
import CycladesGroupSimulator
import Testing

@Suite struct TransferTests {
  @Test("a transfer stops proposals, waits until the target has everything, and tells it to stand")
  func transfer() throws {
    var node = try Driver()
    node.lead()
    _ = node.receive(.accepted(ballot(1, 1), through: 1), from: 2)
    _ = node.propose(1)
    #expect(try node.transfer(to: 2) == [])
    #expect(!node.core.canPropose)
    _ = node.sync()
    #expect(
      node.receive(.accepted(ballot(1, 1), through: 2), from: 2).suffix(3) == [
        "to 2: heartbeat 1.1 commit 2 last 2 round 1",
        "to 3: heartbeat 1.1 commit 2 last 2 round 1", "to 2: timeout-now 1.1",
      ])
    #expect(
      node.receive(.prepare(ballot(2, 2), from: 3), from: 2).contains(
        "to 2: promise 2.2 commit 2 [] after #4"))
  }

  @Test("all hear what is decided before the target stands: else they would have to fetch it")
  func lastDecision() throws {
    var node = try Driver(members: [1, 2, 3, 4])
    node.lead(with: [2, 3])
    for peer: UInt32 in [2, 3] { _ = node.receive(.accepted(ballot(1, 1), through: 1), from: peer) }
    #expect(
      try node.transfer(to: 3) == [
        "to 2: heartbeat 1.1 commit 1 last 1 round 1",
        "to 3: heartbeat 1.1 commit 1 last 1 round 1",
        "to 4: heartbeat 1.1 commit 1 last 1 round 1", "to 3: timeout-now 1.1",
      ])
  }

  @Test("who is told to stand does so at once, but only by the leader it follows")
  func stand() throws {
    var node = try Driver(node: 2)
    _ = node.start()
    _ = node.receive(.heartbeat(ballot(1, 1), commit: 0, last: 0, round: 1), from: 1)
    _ = node.sync()
    #expect(node.receive(.stand(ballot(1, 1)), from: 3) == [])
    #expect(node.receive(.stand(ballot(0, 1)), from: 1) == [])
    #expect(node.receive(.stand(ballot(1, 1)), from: 1).contains("write promise 2.2 #2"))
    #expect(node.core.role == .candidate)
  }

  @Test("a transfer that comes to nothing ends after an election timeout")
  func failedTransfer() throws {
    var node = try Driver()
    node.lead()
    _ = node.sync()
    _ = node.receive(.accepted(ballot(1, 1), through: 1), from: 3)
    #expect(try node.transfer(to: 2) == [])
    for round in 2..<14 as Range<UInt64> {
      _ = node.wait(Driver.heartbeat)
      _ = node.receive(.heartbeatReply(ballot(1, 1), through: 1, round: round), from: 3)
    }
    #expect(node.core.role == .leader)
    #expect(node.core.canPropose)
  }

  @Test("the patience that failed transfers cost is back when one does not fail")
  func patience() throws {
    var node = try Driver(members: [2, 1, 3])
    /// How many heartbeats it takes until the office is offered to the preferred node, which keeps up.
    func offer() -> Int {
      for beats in 1..<2000 {
        var effects = node.wait(Driver.heartbeat)
        for peer: UInt32 in [2, 3] {
          effects += node.receive(
            .accepted(node.core.ballot, through: node.core.last), from: peer)
        }
        if effects.contains(where: { $0.hasPrefix("to 2: timeout-now") }) { return beats }
      }
      return .max
    }
    node.lead()
    _ = node.sync()
    let first = offer()
    _ = offer()
    #expect(offer() > 2 * first)
    // This time it takes over, and then it is lost.
    let taken = Ballot(round: node.core.ballot.round + 1, node: 2)
    _ = node.receive(
      .prepare(taken, from: node.core.last + 1, after: node.core.ballot), from: 2)
    #expect(node.core.ballot == taken)
    _ = node.sync()
    _ = node.wait(Driver.aeon)
    let commit = node.core.commit
    for token in UInt64(1)...9 {
      _ = node.receive(
        .canvassReply(granted: true, promised: taken, commit: commit, token: token), from: 3)
    }
    _ = node.sync()
    _ = node.receive(
      .promise(node.core.ballot, from: commit + 1, commit: commit, entries: []), from: 3)
    _ = node.sync()
    #expect(node.core.role == .leader)
    #expect(offer() <= first + 2)
  }

  @Test("leadership goes only to another voter that is there")
  func refusals() throws {
    var node = try Driver()
    #expect(throws: PaxosError.self) { try node.transfer(to: 2) }
    node.lead()
    #expect(throws: PaxosError.self) { try node.transfer(to: 1) }
    #expect(throws: PaxosError.self) { try node.transfer(to: 9) }
    _ = node.wait(600_000_000)
    #expect(throws: PaxosError.self) { try node.transfer(to: 2) }
  }

  @Test("a restarted node gets its office back, once, and keeps it")
  func returnOfThePreferred() throws {
    let cluster = Cluster(
      seed: 1, options: SimulationOptions(scenario: .calm, nodes: 3...3, operations: 0))
    cluster.run(until: 300_000_000)
    #expect(cluster.leader == 0)
    cluster.crash(0)
    cluster.run(until: cluster.now + 2_000_000_000)
    #expect(cluster.leader != 0)
    cluster.start(0)
    cluster.healLinks([0, 1, 2])
    cluster.run(until: cluster.now + 2_000_000_000)
    #expect(cluster.leader != 0, "not before it was up for a while")
    cluster.run(until: cluster.now + 2_500_000_000)
    #expect(cluster.leader == 0)
    let ballot = cluster.nodes[0].core?.ballot
    cluster.run(until: cluster.now + 20_000_000_000)
    #expect(cluster.nodes[0].core?.ballot == ballot)
    #expect(cluster.failure == nil)
  }

  @Test("a favourite that keeps up is handed the office, whatever the order of preference says")
  func favourite() throws {
    var node = try Driver()
    node.lead()
    _ = node.sync()
    node.core.favourite = 3
    var effects: [String] = []
    for round in 2..<100 as Range<UInt64> {
      effects += node.wait(Driver.heartbeat)
      effects += node.receive(.heartbeatReply(ballot(1, 1), through: 1, round: round), from: 2)
      effects += node.receive(.heartbeatReply(ballot(1, 1), through: 1, round: round), from: 3)
      if effects.last?.contains("timeout-now") == true { break }
    }
    #expect(effects.contains("to 3: timeout-now 1.1"))
    #expect(!effects.contains("to 2: timeout-now 1.1"))
  }

  @Test("a leader that is the favourite keeps the office from those who are preferred")
  func favouriteStays() throws {
    var node = try Driver(members: [2, 1, 3])
    node.lead()
    _ = node.sync()
    node.core.favourite = 1
    func effects(of rounds: Range<UInt64>) -> [String] {
      rounds.flatMap { round in
        node.wait(Driver.heartbeat)
          + node.receive(.heartbeatReply(ballot(1, 1), through: 1, round: round), from: 2)
      }
    }
    #expect(!effects(of: 2..<100).contains("to 2: timeout-now 1.1"))
    node.core.favourite = nil
    #expect(effects(of: 100..<200).contains("to 2: timeout-now 1.1"))
  }

  @Test("a node with a slow disk is not handed the leadership until it has recovered")
  func slowDiskIsAvoided() throws {
    var node = try Driver(members: [2, 1, 3])
    node.lead()
    _ = node.sync()
    func effects(of rounds: Range<UInt64>) -> [String] {
      rounds.flatMap { round in
        node.wait(Driver.heartbeat)
          + node.receive(.heartbeatReply(ballot(1, 1), through: 1, round: round), from: 2)
          + node.receive(.heartbeatReply(ballot(1, 1), through: 1, round: round), from: 3)
      }
    }
    node.core.slowDisks = [2]
    #expect(!effects(of: 2..<100).contains { $0.contains("timeout-now") })
    #expect(node.core.heirs == [3, 2])
    node.core.slowDisks = []
    #expect(effects(of: 100..<102).contains("to 2: timeout-now 1.1"))
    #expect(node.core.heirs == [2, 3])
  }

  @Test("a leader whose disk stalls hands over to whoever has the most")
  func stalledDisk() throws {
    var node = try Driver()
    node.lead()
    _ = node.propose(1)
    _ = node.receive(.accepted(ballot(1, 1), through: 2), from: 3)
    var effects: [String] = []
    for round in 1..<43 as Range<UInt64> {
      _ = node.receive(.heartbeatReply(ballot(1, 1), through: 1, round: round), from: 2)
      _ = node.receive(.heartbeatReply(ballot(1, 1), through: 2, round: round), from: 3)
      effects += node.wait(Driver.heartbeat)
    }
    #expect(effects.contains("to 3: timeout-now 1.1"))
    #expect(node.core.role == .follower)
  }
}
