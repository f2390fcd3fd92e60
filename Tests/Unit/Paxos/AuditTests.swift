import CycladesPaxos
import CycladesGroupSimulator
import Testing

/// Replicas compare their states, and one that a quorum disagrees with is found out.
@Suite struct AuditTests {
  /// A leader of three whose no-op in slot 1 is decided, with digest 10 behind it, and asks.
  private func leader() throws -> Driver {
    var node = try Driver()
    node.lead()
    #expect(node.receive(.accepted(ballot(1, 1), through: 1), from: 2).contains("apply 1@1.1"))
    _ = node.note(10, behind: 1)
    let asked = node.wait(Driver.heartbeat)
    #expect(
      asked.contains("to 2: audit 1.1 slot 1") && asked.contains("to 3: audit 1.1 slot 1"))
    return node
  }

  private func reply(_ digest: UInt64) -> Message {
    .auditReply(ballot(1, 1), slot: 1, digest: digest)
  }

  @Test("who agrees is not asked again, and who does not hears the verdict until it does")
  func verdict() throws {
    var node = try leader()
    #expect(node.receive(reply(10), from: 2) == [])
    #expect(node.receive(reply(66), from: 3) == ["to 3: verdict 1.1 slot 1"])
    for _ in 0..<3 {
      let said = node.wait(Driver.heartbeat)
      #expect(said.contains("to 3: verdict 1.1 slot 1"))
      #expect(!said.contains { $0.hasPrefix("to 2: audit") || $0.hasPrefix("to 2: verdict") })
      _ = node.receive(.heartbeatReply(ballot(1, 1), through: 1, round: 0), from: 2)
    }
    _ = node.receive(reply(10), from: 3)
    #expect(!node.wait(Driver.heartbeat).contains { $0.contains("verdict") })
  }

  @Test("a leader that is outvoted leaves its office and does not stand again")
  func outvotedLeader() throws {
    var node = try leader()
    _ = node.receive(reply(66), from: 2)
    #expect(
      node.receive(reply(66), from: 3)
        == [
          "to 2: verdict 1.1 slot 1", "to 3: verdict 1.1 slot 1", "to 2: timeout-now 1.1",
          "state after 1 outvoted", "follower in 1.1, leader unknown",
        ])
    _ = node.wait(Driver.aeon)
    let token: UInt64 = 1 << 63 | 2
    _ = node.receive(
      .canvassReply(granted: true, promised: .zero, commit: 1, token: token), from: 2)
    #expect(node.core.role == .follower)
  }

  @Test(
    "where no quorum agrees it is reported, and one takes over the leader's state when all have answered",
    arguments: [false, true])
  func undecided(haveAllAnswered: Bool) throws {
    var node = try leader()
    _ = node.receive(reply(66), from: 2)
    if haveAllAnswered { _ = node.receive(reply(77), from: 3) }
    var said: [String] = []
    for _ in 0..<30 {
      said += node.wait(Driver.heartbeat)
      _ = node.receive(.heartbeatReply(ballot(1, 1), through: 1, round: 0), from: 2)
    }
    #expect(said.count { $0 == "state after 1 differs" } == 1)
    let verdicts = said.filter { $0.contains("verdict") }
    #expect(verdicts == (haveAllAnswered ? ["to 2: verdict 1.1 slot 1"] : []))
    #expect(!said.contains { $0.contains("outvoted") })
    #expect(node.core.role == .leader)
  }

  @Test("a follower answers and judges itself when it has applied the slot")
  func follower() throws {
    var node = try Driver(node: 2)
    _ = node.start()
    _ = node.receive(.accept(entry(1, ballot(1, 1))), from: 1)
    _ = node.sync()
    #expect(
      node.receive(.audit(ballot(1, 1), slot: 1, digest: 10, isVerdict: false), from: 1) == [])
    _ = node.receive(.heartbeat(ballot(1, 1), commit: 1, last: 1, round: 1), from: 1)
    #expect(node.note(66, behind: 1) == ["to 1: audit reply 1.1 slot 1"])
    #expect(
      node.receive(.audit(ballot(1, 1), slot: 1, digest: 66, isVerdict: true), from: 1)
        == ["to 1: audit reply 1.1 slot 1"])
    #expect(
      node.receive(.audit(ballot(1, 1), slot: 1, digest: 10, isVerdict: true), from: 1)
        .contains("state after 1 outvoted"))
    #expect(
      node.receive(.audit(ballot(1, 1), slot: 2, digest: 10, isVerdict: true), from: 3) == [],
      "only the leader's word counts")
  }

  @Test("a state that goes wrong is found out and replaced, be it the leader's or not")
  func scripted() throws {
    for victim in 0..<3 {
      var options = SimulationOptions(scenario: .calm, nodes: 3...3, operations: 0)
      options.isTracing = true
      let cluster = Cluster(seed: 1, options: options)
      func run(_ milliseconds: UInt64) {
        cluster.run(until: cluster.now + milliseconds * 1_000_000)
      }
      run(400)
      for _ in 0..<5 {
        _ = cluster.propose(on: try #require(cluster.leader))
        run(10)
      }
      cluster.damageState(of: victim)
      _ = cluster.propose(on: try #require(cluster.leader))
      run(3_000)
      _ = cluster.propose(on: try #require(cluster.leader))
      run(500)
      #expect(cluster.failure == nil)
      #expect(cluster.begunAnew == 1, "\(cluster.traceLines.suffix(60))")
      #expect(cluster.haveConverged([0, 1, 2]))
      cluster.checkEnd()
      #expect(cluster.failure == nil)
    }
  }

  @Test("three different states become the leader's")
  func allDiffer() throws {
    let cluster = Cluster(
      seed: 1, options: SimulationOptions(scenario: .calm, nodes: 3...3, operations: 0))
    func run(_ milliseconds: UInt64) {
      cluster.run(until: cluster.now + milliseconds * 1_000_000)
    }
    run(400)
    _ = cluster.propose(on: try #require(cluster.leader))
    run(10)
    let leader = try #require(cluster.leader)
    for victim in 0..<3 where victim != leader { cluster.damageState(of: victim) }
    _ = cluster.propose(on: leader)
    run(10_000)
    #expect(cluster.failure == nil)
    #expect(cluster.begunAnew == 2 && cluster.haveConverged([0, 1, 2]))
  }

}
