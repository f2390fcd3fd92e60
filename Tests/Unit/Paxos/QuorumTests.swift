import CycladesPaxos
import Testing

@Suite struct QuorumTests {
  private func membership(_ count: Int, acceptances: Int?) -> Membership {
    Membership(
      number: 0, members: (1...count).map { Member(id: NodeID(UInt32($0))) },
      acceptances: acceptances)
  }

  @Test("whoever can elect a leader meets whoever can have decided")
  func quorumsMeet() {
    for count in 1...9 {
      for acceptances in [nil] + (1...count).map(Optional.init) {
        let membership = membership(count, acceptances: acceptances)
        #expect(membership.electionQuorum + membership.decisionQuorum > count)
        #expect(2 * membership.quorum > count)
        #expect(Membership(decoding: membership.encoded) == membership)
      }
    }
    #expect(membership(5, acceptances: 2).electionQuorum == 4)
    #expect(membership(5, acceptances: nil).electionQuorum == 3)
  }

  @Test("more acceptances than there are voters, or none, are refused", arguments: [0, 4])
  func flaw(acceptances: Int) throws {
    let configuration = Configuration(
      node: NodeID(1), membership: membership(3, acceptances: acceptances))
    do {
      _ = try Paxos(configuration, seed: 1) { value(0, isNoop: true) }
      Issue.record("a group of three was made that decides by \(acceptances)")
    } catch {
      #expect(error.code == .invalidConfiguration)
      #expect(
        error.message
          == "acceptances is \(acceptances), but must be between 1 and the number of voters, 3")
    }
  }

  // Found by the simulator, scenario quorums, seed 2000271.
  @Test("a leader that too few hear to decide anything lets the others stand first")
  func othersTurn() throws {
    let members: [UInt32] = [1, 2, 3, 4, 5]
    /// How long after now a node asks for votes.
    func patience(_ node: inout Driver) -> UInt64 {
      let start = node.now
      while !node.wait(1_000_000).contains(where: { $0.contains("pre-vote") }) {}
      return node.now - start
    }
    var last = try Driver(node: 5, members: members, acceptances: 4)
    _ = last.start()
    _ = last.receive(.heartbeat(ballot(1, 1), commit: 0, last: 0, round: 1), from: 1)
    // Two elect, and four decide.
    var leader = try Driver(members: members, acceptances: 4)
    leader.lead(with: [2])
    while leader.core.role == .leader {
      _ = leader.receive(.heartbeatReply(ballot(1, 1), through: 0, round: 1), from: 2)
      _ = leader.wait(1_000_000)
    }
    #expect(patience(&leader) > patience(&last))
  }

  @Test("of three nodes, one disk can be enough to decide; then all three must elect")
  func oneDecides() throws {
    var node = try Driver(acceptances: 1)
    _ = node.start()
    _ = node.wait(Driver.aeon)
    let yes = Message.canvassReply(granted: true, promised: .zero, commit: 0, token: 1)
    #expect(node.receive(yes, from: 2) == [])
    _ = node.receive(yes, from: 3)
    _ = node.sync()
    _ = node.receive(.promise(ballot(1, 1), from: 1, commit: 0, entries: []), from: 2)
    #expect(node.core.role == .candidate)
    _ = node.receive(.promise(ballot(1, 1), from: 1, commit: 0, entries: []), from: 3)
    #expect(node.core.role == .leader)
    #expect(node.sync().contains("apply 1@1.1"))
  }
}
