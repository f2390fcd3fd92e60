public import CycladesPaxos
import CycladesTransport
import Logging

// Joining groups and leaving them, and changing who their members are.

extension ReplicaHost {
  /// Proposes other members of a group that this node leads; they take effect when the membership
  /// of the group's status names them.
  ///
  /// New members start as `.learner`: the leader makes them voters when they have caught up. They
  /// begin to hold the group when they first hear from its leader, so they must be known as peers.
  ///
  /// Take out no more than one voter at a time, and none in the change that makes an observer a voter: who
  /// is out lets go of what it has, and the others must have it.
  /// - Throws: `notDone`, with the reason; nothing has changed then.
  public func propose(members: [Member], of group: UInt32) throws(ReplicationError) {
    try lead(group) { (replica) throws(PaxosError) in try replica.propose(members: members) }
  }

  /// Starts to hand a group that this node leads over to another member, which takes over when it
  /// has everything; if it cannot, this node goes on.
  /// - Throws: `notDone`, with the reason; nothing has changed then.
  public func transferLeadership(of group: UInt32, to node: NodeID) throws(ReplicationError) {
    try lead(group) { (replica) throws(PaxosError) in try replica.transferLeadership(to: node) }
  }

  /// Hands over every group that this node leads, then calls `done`: before the node stops, so that
  /// nobody has to wait for an election. What nobody can take over within an election timeout stays.
  package func handOver(_ done: @escaping () -> Void) {
    handOver(
      Array(replicas.indices), until: now + configuration.effectiveTiming.electionTimeout, done)
  }

  /// Groups that come back from another node, which stops as well, are not handed over again.
  private func handOver(
    _ groups: [Int], until deadline: UInt64, _ done: @escaping () -> Void
  ) {
    var left: [Int] = []
    for group in groups {
      guard let replica = member(group), replica.leads,
        let heir = replica.core.heirs.first(where: { links[$0]?.isReady == true })
      else { continue }
      left.append(group)
      // Refused while it is under way, or while something else must come first.
      try? transferLeadership(of: UInt32(group), to: heir)
    }
    if left.isEmpty || isStopping || now >= deadline { return done() }
    reactor.schedule(after: Self.handOverInterval) { [self] in
      handOver(left, until: deadline, done)
    }
  }

  /// How often to look what became of the groups that are being handed over.
  private static let handOverInterval = Duration.milliseconds(2)

  /// Names the voter that should lead a group whatever the order of preference says, as long as this
  /// node leads it; `nil` for none.
  ///
  /// The group is handed over as to a preferred voter: when that one has kept up for a while.
  public func favour(_ node: NodeID?, for group: UInt32) {
    member(Int(group))?.favour(node)
  }

  private func lead(
    _ group: UInt32, _ body: (Group) throws(PaxosError) -> Void
  ) throws(ReplicationError) {
    guard group < UInt32(replicas.count), let replica = member(Int(group)), replica.leads else {
      throw ReplicationError(.notDone, "this node does not lead group \(group)")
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
      "members decided", metadata: ["group": "\(group)", "members": "\(membership)"])
    for member in membership.members
    where member.id != node && member.incarnation != 0
      && folder.identity.peers[member.id] != member.incarnation
    {
      storage.remember(member.id, incarnation: member.incarnation) {}
    }
    delegate?.leadershipChanged(UInt32(group))
  }

  /// Begins to hold a group, because a leader takes this node for a member; or one who would lead, and has all that
  /// was lost here.
  func join(_ group: Int, _ header: WireHeader) -> Group? {
    let forgotten = storage.forgotten[group]
    let isNeeded =
      header.kind == .canvass && header.flags != Frames.isForOthers && forgotten > 0
      && header.commit >= forgotten
    guard header.kind == .heartbeat || header.kind == .accept || isNeeded, replicas[group] == nil,
      !storage.isDropping(group)
    else { return nil }
    if forgotten == 0, header.commit > 0,
      configuration.groups[group].members.contains(node)
    {
      // One of the first members, whose folder was lost. Who the members are it knows when it has what the
      // leader has now: until then it must not vote, and takes part from the leader's next word on.
      storage.append(dropOf: group, behind: header.commit)
      return nil
    }
    var found = RecoveredGroup(index: SlotIndex())
    found.promised = storage.promised[group]
    found.forgotten = forgotten
    do {
      replicas[group] = try makeReplica(group, nil, found, segments: [])
    } catch {
      logger.error("cannot hold a group", metadata: ["group": "\(group)", "error": "\(error)"])
      return nil
    }
    logger.info("joining a group", metadata: ["group": "\(group)"])
    startReplica(group)
    return replicas[group]
  }

  /// Lets go of a group that this node is no member of any more: its replica, when all that it wrote
  /// is durable, then its snapshot.
  func leave(_ group: Int) {
    guard let replica = replicas[group] else { return }
    replica.isLeaving = true
    logger.info("leaving a group", metadata: ["group": "\(group)"])
    storage.append(dropOf: group, behind: replica.core.applied)
    couriers[group].turnedAway()
  }

  /// Hears that the state of a group's replica here is not what others have.
  func stateDiffers(_ group: Int, behind slot: Slot, isOutvoted: Bool) {
    let metadata: Logger.Metadata = ["group": "\(group)", "slot": "\(slot)"]
    if isOutvoted {
      audits.begunAnew += 1
      logger.critical(
        "the state of a replica is not what a quorum has, it is begun anew", metadata: metadata)
      do {
        try OutvotedMarker(group: group, in: folder).create()
      } catch {
        logger.error(
          "cannot record that a replica is outvoted; it is dropped all the same",
          metadata: ["group": "\(group)", "error": "\(error)"])
      }
    } else {
      audits.undecided += 1
      logger.critical(
        "the states of a group's replicas differ, and no quorum has the same", metadata: metadata)
    }
  }

  /// Whether a group's replica was outvoted before the last stop, and must still be dropped.
  func wasOutvoted(_ group: Int) -> Bool {
    let marker = OutvotedMarker(group: group, in: folder)
    guard marker.exists else { return false }
    // After `cyclades recover` no other copy is left to replace it.
    let members = replicas[group]?.core.schedule.newest.members ?? []
    if members.contains(where: { $0.id != node }) { return true }
    do {
      try marker.remove()
    } catch {
      logFailed(error)
    }
    return false
  }

  /// Drops a replica, log and snapshot and all but its promises; the next word of the group's leader
  /// makes another one, which gets its state from a peer and has no vote until it has caught up.
  func beginAnew(_ group: Int) {
    guard let replica = replicas[group] else { return }
    replica.isLeaving = true
    storage.append(dropOf: group, behind: replica.core.last)
    couriers[group].turnedAway()
  }

  /// Whether a member has another folder than this node first saw it with, and the group knows of neither.
  private func hasLostUndecidedFolder(_ member: Member) -> Bool {
    guard member.incarnation == 0, member.kind.votes, let first = folder.identity.peers[member.id]
    else { return false }
    return ![0, first].contains(disks.incarnation(member.id))
  }

  /// Makes peers whose data folder was lost members anew, as learners, in the groups led here.
  func replaceDisks() {
    guard now >= disksCheckedAt + 500_000_000 else { return }
    disksCheckedAt = now
    for group in replicas.indices {
      guard let replica = member(group), replica.leads else { continue }
      var members = replica.core.schedule.newest.members
      if let index = members.firstIndex(where: hasLostUndecidedFolder) {
        // The group decides on the lost folder first, and replaces it as any other. A member without one matches every
        // folder: the new one would have its vote until the change is in force.
        members[index].incarnation = folder.identity.peers[members[index].id] ?? 0
        try? propose(members: members, of: UInt32(group))
        continue
      }
      for index in members.indices {
        guard let incarnation = disks.replacement(of: members[index], now: now),
          links[members[index].id]?.isReady == true
        else { continue }
        members[index].incarnation = incarnation
        if members[index].kind == .voter { members[index].kind = .learner }
        do {
          try propose(members: members, of: UInt32(group))
          // Said once for all groups.
          if renewed.updateValue(incarnation, forKey: members[index].id) != incarnation {
            logger.notice(
              "a peer lost its data folder, it is made a member anew",
              metadata: ["peer": "\(members[index].id)"])
          }
        } catch {
          // Another change is under way, or too few are there: it will be tried again.
          logger.debug("member not replaced", metadata: ["error": "\(error)"])
        }
        break
      }
    }
  }
}
