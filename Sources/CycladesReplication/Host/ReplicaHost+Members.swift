public import CycladesPaxos
import CycladesTransport
import Logging

// Membership changes, leadership transfer, and joining and leaving groups.

extension ReplicaHost {
  /// Proposes a membership change for a group that this node leads. The change is in force when
  /// ``GroupStatus/membership`` shows it.
  ///
  /// New members start as `.learner`, and the leader promotes them to voters when they have caught
  /// up. They create their replica on the leader's first message, so they must be known as peers.
  ///
  /// Remove at most one voter at a time, and none in a change that makes an observer a voter: a
  /// removed member deletes its data, so the others must have it.
  /// - Throws: `notDone` with the reason; nothing has changed in that case.
  public func propose(members: [Member], of group: UInt32) throws(ReplicationError) {
    try lead(group) { (replica) throws(PaxosError) in try replica.propose(members: members) }
  }

  /// Starts a leadership transfer to another member, which takes over once it has caught up. If it
  /// cannot, this node stays the leader.
  /// - Throws: `notDone` with the reason; nothing has changed in that case.
  public func transferLeadership(of group: UInt32, to node: NodeID) throws(ReplicationError) {
    try lead(group) { (replica) throws(PaxosError) in try replica.transferLeadership(to: node) }
  }

  /// Transfers the leadership of every group that this node leads, then calls `done`. Used before a
  /// shutdown, to avoid elections. Gives up on a group after one election timeout.
  package func handOver(_ done: @escaping () -> Void) { handOver(once: { _ in true }, done) }

  /// Transfers each group when it `isReady`. The timeout starts when all are.
  package func handOver(once isReady: @escaping (UInt32) -> Bool, _ done: @escaping () -> Void) {
    handOver(held, until: now + configuration.effectiveTiming.electionTimeout, isReady, done)
  }

  /// Once all groups are ready, one that comes back from another stopping node is not transferred again.
  private func handOver(
    _ groups: [Int], until deadline: UInt64, _ isReady: @escaping (UInt32) -> Bool,
    _ done: @escaping () -> Void
  ) {
    // A promise that is stored but never announced would depose the leader when this node returns.
    var left = held.filter { member($0)?.core.role == .candidate }
    var isWaiting = false
    for group in groups {
      guard let replica = member(group), replica.leads else { continue }
      guard isReady(UInt32(group)) else {
        isWaiting = true
        continue
      }
      // A quiet group has had no tick.
      replica.noteSlowDisks(of: slowDisks)
      guard let successor = replica.core.heirs.first(where: peerDirectory.canServeRequests) else {
        continue
      }
      left.append(group)
      // Fails while a transfer is in progress, or while something else must finish first.
      try? transferLeadership(of: UInt32(group), to: successor)
    }
    if isStopping || !isWaiting && (left.isEmpty || now >= deadline) { return done() }
    reactor.schedule(after: Self.handOverInterval) { [self, left, isWaiting] in
      if isWaiting { return handOver(once: isReady, done) }
      handOver(left, until: deadline, isReady, done)
    }
  }

  /// Keeps the groups below `count` from returning to their preferred leaders by themselves, and
  /// lists the transfers that are due. Call it periodically, because it affects only present replicas.
  package func deferTransfers(below count: Int) -> [(group: UInt32, successor: NodeID)] {
    held.compactMap { group in
      guard group < count, let successor = member(group)?.deferTransfers() else { return nil }
      return (UInt32(group), successor)
    }
  }

  package func isTransferring(_ group: UInt32) -> Bool {
    member(Int(group))?.withCore { $0.isTransferring } == true
  }

  /// Ignores further transfers to this node, which is about to stop.
  package func declineTransfers() { for group in held { member(group)?.declineTransfers() } }

  /// How often to check the progress of the transfers.
  private static let handOverInterval = Duration.milliseconds(2)

  /// Sets the preferred leader of a group, overriding the order of its members for as long as this
  /// node leads it; `nil` removes the override.
  ///
  /// As with any preferred voter, leadership moves once that node has kept up for a while.
  package func favour(_ node: NodeID?, for group: UInt32) {
    member(Int(group))?.favour(node)
  }

  private func lead(
    _ group: UInt32, _ body: (Group) throws(PaxosError) -> Void
  ) throws(ReplicationError) {
    guard group < UInt32(replicas.count), let replica = member(Int(group)), replica.leads else {
      let leader = group < UInt32(replicas.count) ? knownLeader(of: Int(group)) : nil
      throw ReplicationError(
        .notDone,
        "this node does not lead group \(group)" + (leader.map { "; node \($0) does" } ?? ""))
    }
    do {
      try body(replica)
    } catch {
      throw ReplicationError(.notDone, "group \(group): \(error)")
    }
    storage.flush()
  }

  func membershipChanged(_ group: Int, _ membership: Membership) {
    logger.info(
      "membership change decided", metadata: ["group": "\(group)", "members": "\(membership)"])
    handshake.incarnations.noteFolders(in: membership)
    delegate?.leadershipChanged(UInt32(group))
  }

  /// Creates a replica because a leader treats this node as a member, or because a candidate that
  /// has everything this node dropped sends it a pre-vote.
  func join(_ group: Int, _ header: WireHeader) -> Group? {
    let forgotten = storage.forgotten[group]
    let isNeeded =
      header.kind == .canvass && header.flags != Frames.forNonMember && forgotten > 0
      && header.commit >= forgotten
    let isLed = header.kind == .heartbeat || header.kind == .accept
    guard replicas[group] == nil, !storage.isDropping(group),
      group < folder.superblock.durable.groups.count, app?.forks.isSeeding(group) != true
    else { return nil }
    if forgotten == 0, groupConfigurations[group].isForked {
      // An empty replica must not vote, or it could found the group from nothing. The group may need this
      // node for its first election, so a candidate counts too.
      let isMember = isLed || header.kind == .canvass && header.flags != Frames.forNonMember
      if isMember, header.commit > 1, app?.forks.hasMissedFork(of: group) == true {
        storage.append(dropOf: group, through: header.commit - 1)
      }
      return nil
    }
    guard isLed || isNeeded else { return nil }
    if forgotten == 0, header.commit > 0,
      groupConfigurations[group].members.contains(node)
    {
      // A founding member whose folder was lost. It must not vote until it has everything that the
      // leader has now, and it joins on the leader's next message.
      storage.append(dropOf: group, through: header.commit)
      return nil
    }
    return addReplica(group)
  }

  /// Starts an empty replica.
  @discardableResult
  func addReplica(_ group: Int) -> Group? {
    var found = RecoveredGroup(index: SlotIndex())
    found.promised = storage.promised[group]
    found.forgotten = storage.forgotten[group]
    do {
      replicas[group] = try makeReplica(group, nil, found, segments: [])
    } catch {
      logger.error("cannot create a replica", metadata: ["group": "\(group)", "error": "\(error)"])
      return nil
    }
    held.insert(group, at: held.firstIndex { $0 > group } ?? held.count)
    logger.info("joining a group", metadata: ["group": "\(group)"])
    startReplica(group)
    return replicas[group]
  }

  /// Drops a group that this node is no longer a member of: first the replica, once its writes are
  /// durable, then its snapshot.
  func leave(_ group: Int) {
    guard let replica = replicas[group] else { return }
    replica.isLeaving = true
    logger.info("leaving a group", metadata: ["group": "\(group)"])
    storage.append(dropOf: group, through: replica.core.applied)
    forwarders[group].retryLater()
  }
}
