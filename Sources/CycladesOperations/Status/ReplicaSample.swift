package import CycladesPaxos
package import CycladesReplication

/// What a node tells the others about one of its replicas.
package struct ReplicaSample: Codable, Sendable {
  let group: UInt32
  /// The round of the ballot that this replica leads; `nil` if it does not lead.
  let ledRound: Int?
  let commit: Int
  let applied: Int
  let keys: Int
  let members: [UInt32]
  let learners: [UInt32]

  package init(
    group: UInt32, ledRound: Int?, commit: Int, applied: Int, keys: Int, members: [UInt32],
    learners: [UInt32]
  ) {
    self.group = group
    self.ledRound = ledRound
    self.commit = commit
    self.applied = applied
    self.keys = keys
    self.members = members
    self.learners = learners
  }

  init(_ group: GroupStatus) {
    self.init(
      group: group.id, ledRound: group.role == .leader ? Int(group.ballot.round) : nil,
      commit: Int(group.commit), applied: Int(group.applied), keys: 0,
      members: group.holders.map(\.rawValue), learners: group.learners.map(\.rawValue))
  }
}

extension StatusReport.Shard {
  /// A group without slots and keys.
  package init(_ group: GroupStatus, planned: [UInt32]?) {
    self.init(
      id: group.id, firstSlot: 0, lastSlot: -1,
      members: group.membership == nil
        ? planned ?? group.members.map(\.rawValue) : group.holders.map(\.rawValue),
      learners: group.learners.isEmpty ? nil : group.learners.map(\.rawValue),
      planned: planned, leader: group.leader?.rawValue,
      role: group.role.map { "\($0)" } ?? "none",
      ballot: "\(group.ballot.round).\(group.ballot.node.rawValue)",
      commit: group.commit, applied: group.applied, lag: group.commit - group.applied, keys: 0,
      secondsAhead: group.secondsAhead > 0 ? group.secondsAhead : nil)
  }
}

extension GroupStatus {
  /// The members, followed by those that the latest change removes: the group may need their votes
  /// until that change takes effect.
  package var holders: [NodeID] {
    members + (membership?.members.map(\.id) ?? []).filter { !members.contains($0) }
  }

  /// The members whose votes do not count yet: a learner until its promotion takes effect, and a
  /// node that lost its data folder from the moment it reconnects.
  package var learners: [NodeID] {
    let members = [membership, nextMembership].flatMap { $0?.members ?? [] }
    return Set(members.filter { $0.kind == .learner }.map(\.id) + forgetful).sorted()
  }

  /// The members that vote, or will once they have caught up.
  package var voters: [NodeID] {
    let members = [membership, nextMembership].flatMap { $0?.members ?? [] }
    return Set(members.filter { $0.kind != .observer }.map(\.id)).sorted()
  }
}
