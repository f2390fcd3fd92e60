import CycladesPaxos
import CycladesGroupSimulator
import Testing

@Suite struct QuiescenceTests {
  /// A leader of nodes 2 and 3 that has nothing to do; only those who are `present` answer it.
  private func idleLeader(present: [UInt32] = [2, 3]) throws -> Driver {
    var node = try Driver()
    node.lead()
    for round: UInt64 in 2...13 {
      _ = node.wait(Driver.heartbeat)
      for peer in present {
        _ = node.receive(.heartbeatReply(ballot(1, 1), through: 1, round: round), from: peer)
      }
    }
    _ = node.wait(Driver.heartbeat / 2)
    return node
  }

  private func nodes(_ numbers: UInt32...) -> [NodeID] { numbers.map { NodeID($0) } }

  @Test("a leader with nothing to do asks the others to be quiet, and needs no ticks any more")
  func leader() throws {
    var node = try idleLeader()
    #expect(
      node.step(.idle(present: nodes(2, 3))) == [
        "to 2: quiesce 1.1 commit 1", "to 3: quiesce 1.1 commit 1",
      ])
    #expect(node.core.isQuiet && node.core.role == .leader)
    // An hour later: nobody has lost patience meanwhile. A read that woke it finds no round under way.
    #expect(node.wait(3_600_000_000_000) == [])
    #expect(
      node.step(.read(id: 1)) == ["to 2: heartbeat 1.1 commit 1 last 1 round 14"])
    #expect(
      node.wait(1) == [
        "to 2: heartbeat 1.1 commit 1 last 1 round 15",
        "to 3: heartbeat 1.1 commit 1 last 1 round 15",
      ])
    #expect(node.propose(5).slot == 2)
    #expect(node.core.role == .leader && !node.core.isQuiet)
  }

  @Test("a node that is there and lags keeps the group awake, one that is gone does not")
  func laggard() throws {
    var node = try idleLeader(present: [2])
    #expect(node.step(.idle(present: nodes(2, 3))) == [])
    #expect(node.step(.idle(present: nodes(2))).count == 2)
    #expect(node.core.isQuiet)
    _ = node.wait(Driver.heartbeat)
    #expect(
      node.step(.connected(NodeID(3))).contains { $0.hasPrefix("to 3: heartbeat 1.1 commit 1") },
      "who comes back hears what it lacks")
  }

  @Test("a leader stays awake if its quorum has timed out, although the last replies are recent")
  func timedOutQuorum() throws {
    var node = try idleLeader(present: [2])
    #expect(node.step(.idle(present: [])) == [])
    #expect(!node.core.isQuiet)
  }

  @Test("a group that was asked for something lately stays awake")
  func busy() throws {
    var node = try idleLeader()
    _ = node.propose(5)
    _ = node.sync()
    for peer in [2, 3] as [UInt32] {
      _ = node.receive(.accepted(ballot(1, 1), through: 2), from: peer)
    }
    #expect(node.core.commit == 2)
    #expect(node.step(.idle(present: nodes(2, 3))) == [])
  }

  @Test("a quiet leader whose shell can do no more wakes to hand its office over")
  func abdicate() throws {
    var node = try idleLeader()
    _ = node.step(.idle(present: nodes(2, 3)))
    #expect(node.core.isQuiet)
    #expect(node.abdicate().first == "to 2: timeout-now 1.1")
    #expect(node.core.role == .follower && !node.core.isQuiet)
  }

  /// A follower that has the first slot, decided.
  private func follower() throws -> Driver {
    var node = try Driver(node: 2)
    _ = node.start()
    _ = node.receive(.accept(entry(1, ballot(1, 1))), from: 1)
    _ = node.sync()
    return node
  }

  @Test("a follower that has everything is quiet without a word; one that lacks something says so")
  func consent() throws {
    var node = try follower()
    #expect(node.receive(.quiesce(ballot(1, 1), commit: 1), from: 1) == ["apply 1@1.1"])
    #expect(node.core.isQuiet)
    var laggard = try follower()
    let effects = laggard.receive(.quiesce(ballot(1, 1), commit: 2), from: 1)
    #expect(effects.contains("to 1: accepted 1.1 through 1"))
    #expect(!laggard.core.isQuiet)
  }

  @Test("whoever is woken wakes the leader, and refuses others its vote until that had its chance")
  func canvassed() throws {
    var node = try follower()
    _ = node.receive(.quiesce(ballot(1, 1), commit: 1), from: 1)
    #expect(node.wait(3_600_000_000_000) == ["to 1: accepted 1.1 through 1"])
    #expect(
      node.receive(.canvass(commit: 1, token: 1), from: 3)
        == ["to 3: pre-vote no promised 1.1 commit 1"])
  }

  @Test(
    "when the leader's node falls silent, a quiet follower stands; another node is nothing to it")
  func silence() throws {
    var node = try follower()
    _ = node.receive(.quiesce(ballot(1, 1), commit: 1), from: 1)
    #expect(node.step(.silent(NodeID(3), now: node.now + Driver.aeon)) == [])
    #expect(node.core.isQuiet)
    #expect(
      node.step(.silent(NodeID(1), now: node.now + Driver.aeon)).contains(
        "follower in 1.1, leader unknown"))
    _ = node.wait(Driver.aeon)
    // By rank and chance, after 150 to 300 ms.
    #expect(node.wait(300_000_000).contains("to 3: pre-vote commit 1"))
  }

  @Test("a node is gone after an election timeout, unless the watcher slept itself")
  func presence() {
    let timeout = Timing().electionTimeout
    var presence = Presence(Timing())
    func hear(_ node: UInt32, _ now: UInt64) -> Bool { presence.hear(NodeID(node), now: now) }
    func nextSilent(_ now: UInt64) -> NodeID? { presence.nextSilent(now: now) }
    #expect(hear(1, 0))
    #expect(hear(2, 0))
    #expect(!hear(2, timeout / 2))
    #expect(nextSilent(timeout - 1) == nil)
    #expect(nextSilent(timeout) == NodeID(1))
    #expect(nextSilent(timeout) == nil)
    #expect(presence.present == [NodeID(2)])
    #expect(nextSilent(10 * timeout) == nil, "the watcher slept")
    #expect(nextSilent(11 * timeout - 1) == nil)
    #expect(nextSilent(11 * timeout) == NodeID(2))
    #expect(hear(1, 11 * timeout), "it is back")
  }
}
