import CycladesPaxos
import Testing

/// The audit in a group that decides more slots between two of its messages than a replica keeps digests of.
@Suite struct BusyAuditTests {
  private static let right: UInt64 = 10
  private static let wrong: UInt64 = 66
  private let first = ballot(1, 1)

  /// Has the leader decide slots with the help of node 2, and returns what it did meanwhile.
  @discardableResult
  private func decide(_ count: Int, on node: inout Driver, digest: UInt64 = right) -> [String] {
    var said: [String] = []
    for _ in 0..<count {
      said += node.propose(1).effects + node.sync()
      said += node.receive(.accepted(first, through: node.core.last), from: 2)
      said += node.note(digest, behind: node.core.commit)
    }
    return said
  }

  /// A leader that has just asked about slot 2.
  private func leader(digest: UInt64 = right) throws -> Driver {
    var node = try Driver()
    node.lead()
    decide(1, on: &node, digest: digest)
    #expect(node.wait(Driver.heartbeat).contains("to 3: audit 1.1 slot 2"))
    return node
  }

  /// Has a follower apply all slots up to `last`, and returns what it did meanwhile.
  @discardableResult
  private func apply(through last: Slot, on node: inout Driver, digest: UInt64) -> [String] {
    var said: [String] = []
    for slot in node.core.commit + 1...last {
      said += node.receive(.accept(entry(slot, first, commit: slot - 1)), from: 1) + node.sync()
      said += node.receive(.heartbeat(first, commit: slot, last: slot, round: 1), from: 1)
      said += node.note(digest, behind: slot)
    }
    return said
  }

  /// Node 2, which has applied slot 1 and compared it with the leader's state.
  private func follower(digest: UInt64) throws -> Driver {
    var node = try Driver(node: 2)
    _ = node.start()
    apply(through: 1, on: &node, digest: digest)
    #expect(node.receive(request(1), from: 1).contains("to 1: audit reply 1.1 slot 1"))
    return node
  }

  private func request(_ slot: Slot) -> Message {
    .audit(first, slot: slot, digest: Self.right, isVerdict: false)
  }

  private func verdict(_ slot: Slot) -> Message {
    .audit(first, slot: slot, digest: Self.right, isVerdict: true)
  }

  private func reply(_ digest: UInt64) -> Message { .auditReply(first, slot: 2, digest: digest) }

  @Test("the verdict leaves as soon as a quorum agrees")
  func verdictAtOnce() throws {
    var node = try leader()
    decide(100, on: &node)
    #expect(node.receive(reply(Self.wrong), from: 3) == [])
    #expect(node.receive(reply(Self.right), from: 2) == ["to 3: verdict 1.1 slot 2"])
  }

  @Test("a slow follower is judged although later audits have begun")
  func slowFollower() throws {
    var node = try leader()
    _ = node.receive(reply(Self.right), from: 2)
    for _ in 0..<8 {
      decide(20, on: &node)
      _ = node.wait(Driver.heartbeat)
      _ = node.receive(.auditReply(first, slot: node.core.commit, digest: Self.right), from: 2)
    }
    #expect(node.receive(reply(Self.wrong), from: 3) == ["to 3: verdict 1.1 slot 2"])
  }

  @Test("a lost reply or verdict is made up for by the next heartbeat")
  func lostMessages() throws {
    var node = try leader()
    _ = node.receive(reply(Self.right), from: 2)
    decide(100, on: &node)
    let said = node.wait(Driver.heartbeat).filter { $0.hasPrefix("to 3") && $0.contains(" slot ") }
    #expect(said == ["to 3: verdict 1.1 slot 2", "to 3: audit 1.1 slot 102"])
  }

  @Test("a lost request does not hold up the next audit")
  func lostRequest() throws {
    var node = try leader()
    decide(100, on: &node)
    #expect(node.wait(Driver.heartbeat).contains("to 2: audit 1.1 slot 102"))
  }

  @Test("a leader is outvoted however far it has gone on")
  func divergedLeader() throws {
    var node = try leader(digest: Self.wrong)
    decide(100, on: &node, digest: Self.wrong)
    _ = node.receive(reply(Self.right), from: 3)
    #expect(node.receive(reply(Self.right), from: 2).contains("state after 2 outvoted"))
    #expect(node.core.role == .follower)
  }

  @Test("a follower is outvoted however far it has gone on")
  func lateVerdict() throws {
    var node = try follower(digest: Self.wrong)
    apply(through: 200, on: &node, digest: Self.wrong)
    #expect(node.receive(verdict(1), from: 1).contains("state after 1 outvoted"))
  }

  @Test("a lagging follower replies to the oldest audit, although newer ones keep coming")
  func laggingFollower() throws {
    var node = try follower(digest: Self.right)
    for slot in stride(from: 5 as Slot, to: 500, by: 5) {
      _ = node.receive(request(slot), from: 1)
    }
    #expect(
      apply(through: 5, on: &node, digest: Self.right).contains("to 1: audit reply 1.1 slot 5"))
  }

  @Test("an outvoted replica refuses reads that wait and offers no snapshot, but accepts entries")
  func outvoted() throws {
    var node = try follower(digest: Self.right)
    apply(through: 2, on: &node, digest: Self.wrong)
    _ = node.step(.compacted(through: 2))
    _ = node.step(.readHere(id: 7))
    #expect(node.receive(verdict(2), from: 1).contains("read 7 refused"))
    #expect(node.step(.readHere(id: 8)) == ["read 8 refused"])
    _ = node.receive(.accept(entry(3, first, commit: 2)), from: 1)
    #expect(node.core.last == 3)
    #expect(node.receive(.fetch(from: 1), from: 3) == [])
    #expect(node.receive(.stand(first), from: 1) == [])
  }

  @Test("a follower that differs from its leader does not take over, until a quorum clears it")
  func disputed() throws {
    var node = try follower(digest: Self.wrong)
    #expect(node.receive(.stand(first), from: 1) == [])
    #expect(node.step(.readHere(id: 1)) == ["read 1 refused"])
    _ = node.receive(.audit(first, slot: 1, digest: Self.wrong, isVerdict: true), from: 1)
    _ = node.receive(.stand(first), from: 1)
    #expect(node.core.role == .candidate)
  }

  @Test(
    "when the leader dies before the verdict, only a follower in doubt grants a pre-vote to one that is",
    arguments: [false, true])
  func preVote(isVoterRight: Bool) throws {
    var candidate = try follower(digest: Self.wrong)
    var effects: [Effect] = []
    candidate.core.step(.tick(now: candidate.now + Driver.aeon), into: &effects)
    guard case .send(let canvass, _, _) = try #require(effects.first) else {
      Issue.record("no pre-vote in \(effects)")
      return
    }
    var voter = try follower(digest: isVoterRight ? Self.right : Self.wrong)
    _ = voter.wait(Driver.aeon)
    let answer = isVoterRight ? "no" : "yes"
    #expect(voter.receive(canvass, from: 3) == ["to 3: pre-vote \(answer) promised 1.1 commit 1"])
  }

  @Test("the leadership is not handed to a member whose state differs")
  func noHandover() throws {
    var node = try leader()
    _ = node.receive(reply(Self.wrong), from: 2)
    #expect(node.core.heirs == [3])
    #expect(throws: PaxosError.self) { try node.transfer(to: 2) }
  }
}
