import CycladesPaxos
import Testing

@testable import CycladesOperations

@Suite("Shard moves")
struct ShardMoveTests {
  private func wantedVoters(_ nodes: [NodeID]) -> [ShardMove.WantedMember] {
    nodes.map { ShardMove.WantedMember(node: $0, votes: true) }
  }

  /// Where every node is there, but those that are `absent`.
  private func next(
    _ current: [Member], wanted: [ShardMove.WantedMember], leader: NodeID, absent: Set<NodeID> = []
  ) -> ShardMove? {
    ShardMove.next(
      current, wanted: wanted, leader: leader,
      connected: Set((1...9).map { NodeID(rawValue: $0) }).subtracting(absent))
  }

  private func voters(_ nodes: NodeID...) -> [Member] { nodes.map { Member(id: $0) } }

  @Test("where everything is in place, nothing moves")
  func inPlace() {
    #expect(next(voters(1, 2, 3), wanted: wantedVoters([1, 2, 3]), leader: 2) == nil)
  }

  @Test("what is missing is added before what is too much is removed")
  func addFirst() {
    let added = voters(1, 2, 3) + [Member(id: 4, kind: .learner)]
    #expect(
      next(voters(1, 2, 3), wanted: wantedVoters([1, 2, 4]), leader: 1) == .propose(added))
    #expect(next(added, wanted: wantedVoters([1, 2, 4]), leader: 1) == nil)
    #expect(
      next(voters(1, 2, 3, 4), wanted: wantedVoters([1, 2, 4]), leader: 1)
        == .propose(voters(1, 2, 4)))
  }

  @Test("of two voters that must leave, the unreachable one goes first")
  func unreachableLeaver() {
    let move = next(voters(1, 2, 3, 4, 5), wanted: wantedVoters([1, 4, 5]), leader: 1, absent: [3])
    #expect(move == .propose(voters(1, 2, 4, 5)))
  }

  @Test("a leader that is not wanted hands over before it goes")
  func handOver() {
    #expect(
      next(voters(1, 2, 3), wanted: wantedVoters([2, 3]), leader: 1) == .transfer(to: 2))
    #expect(
      next(voters(1, 2, 3), wanted: wantedVoters([2, 3]), leader: 2) == .propose(voters(2, 3)))
  }

  @Test("a group is handed to whoever is a member for longest, not to a newcomer")
  func handOverToSettled() {
    #expect(
      next(voters(1, 2, 3, 4), wanted: wantedVoters([4, 3, 2]), leader: 1) == .transfer(to: 2))
  }

  @Test("a group is not handed to whoever is out of reach, while another can take it")
  func handOverToReachable() {
    let members = voters(1, 2, 3, 4)
    #expect(
      next(members, wanted: wantedVoters([2, 3, 4]), leader: 1, absent: [2]) == .transfer(to: 3))
    #expect(next(members, wanted: wantedVoters([2, 3, 4]), leader: 1, absent: [2, 3, 4]) == nil)
  }

  @Test("a learner that is not wanted any more is not waited for")
  func lateLearner() {
    let members = voters(1, 2, 3) + [Member(id: 9, kind: .learner)]
    #expect(
      next(members, wanted: wantedVoters([1, 2, 4]), leader: 1) == .propose(voters(1, 2, 3)))
  }

  @Test("an unreachable node is not added, and keeps no other from being added")
  func unreachableTarget() {
    let wanted = wantedVoters([3, 1, 4])
    #expect(
      next(voters(1, 2), wanted: wanted, leader: 1, absent: [3])
        == .propose(voters(1, 2) + [Member(id: 4, kind: .learner)]))
    #expect(next(voters(1, 2, 4), wanted: wanted, leader: 1, absent: [3]) == nil)
  }

  @Test("an unreachable observer holds up nothing")
  func unreachableObserver() {
    let wanted = wantedVoters([1]) + [ShardMove.WantedMember(node: 3, votes: false)]
    #expect(next(voters(1, 2), wanted: wanted, leader: 1, absent: [3]) == .propose(voters(1)))
    #expect(next(voters(1), wanted: wanted, leader: 1, absent: [3]) == nil)
  }

  @Test("from anywhere to anywhere in few steps, never with too few votes", arguments: 0..<500)
  func random(seed: UInt64) {
    var random = SplitMix(seed: seed)
    func pick(_ count: Int) -> [NodeID] {
      Array((1...7).map { NodeID(rawValue: $0) }.shuffled(using: &random).prefix(count))
    }
    var members = pick(Int.random(in: 1...5, using: &random)).map { Member(id: $0) }
    let wanted = pick(Int.random(in: 1...5, using: &random)).map {
      ShardMove.WantedMember(node: $0, votes: Bool.random(using: &random))
    }
    guard wanted.contains(where: \.votes) else { return }
    let votesBefore = members.count
    let votesAfter = wanted.count(where: \.votes)
    var leader = members.randomElement(using: &random)!.id
    for _ in 0..<40 {
      guard let move = next(members, wanted: wanted, leader: leader) else {
        // Nothing to do, or a learner catches up.
        guard let learner = members.firstIndex(where: { $0.kind == .learner }) else { break }
        members[learner].kind = .voter
        continue
      }
      switch move {
      case .transfer(let node):
        #expect(members.contains { $0.id == node && $0.kind == .voter })
        leader = node
      case .propose(let proposed):
        let changed = Set(proposed).symmetricDifference(Set(members)).map(\.id)
        #expect(Set(changed).count <= 1, "one node at a time: \(members) to \(proposed)")
        #expect(proposed.contains { $0.id == leader && $0.kind == .voter })
        members = proposed
      }
      #expect(members.count { $0.kind.votes } >= min(votesBefore, votesAfter))
    }
    #expect(members.map(\.id) == wanted.map(\.node))
    #expect(members.map(\.kind.votes) == wanted.map(\.votes))
    #expect(next(members, wanted: wanted, leader: leader) == nil)
  }
}
