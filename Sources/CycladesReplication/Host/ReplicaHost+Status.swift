package import CycladesPaxos

extension ReplicaHost {
  /// All groups as this node sees them.
  public var groups: [GroupStatus] { replicas.indices.map { status(of: UInt32($0)) } }

  /// Those of ``groups`` that have a replica here.
  package var heldGroups: [GroupStatus] { held.map { status(of: UInt32($0)) } }

  /// One element of ``groups``.
  package func status(of group: UInt32) -> GroupStatus {
    let index = Int(group)
    let core = member(index)?.core
    return GroupStatus(
      id: group, members: members(index), membership: core?.schedule.current,
      nextMembership: core?.schedule.next, leader: leader(of: group), role: core?.role,
      ballot: core?.ballot ?? .zero, commit: core?.commit ?? 0, applied: core?.applied ?? 0,
      last: core?.last ?? 0, isQuiet: core?.isQuiet ?? true,
      forgetful: core.map { forgetful($0.schedule.newest) } ?? [],
      secondsAhead: member(index)?.secondsAhead ?? 0,
      isMembershipUnconfirmed: core?.isMembershipUnconfirmed ?? false)
  }

  /// The last slot in the state of a group's local replica; 0 if it has no state.
  package func appliedSlot(of group: UInt32) -> Slot {
    member(Int(group)).map { $0.isUnloaded ? 0 : $0.appliedSlot } ?? 0
  }

  /// Why the last handshake with a peer was refused, and its announcement if that was readable;
  /// `nil` once a handshake has succeeded.
  package func refusal(of peer: NodeID) -> (reason: String, announcement: [UInt8])? {
    peerDirectory.link(to: peer)?.lastRefusal.map { ($0.refusal.reason, $0.refusal.announcement) }
  }

  /// The nodes that a quorum recovery of this node has declared lost, in ascending order.
  package var declaredLost: [NodeID] { folder.identity.declaredLost.sorted() }

  private func forgetful(_ membership: Membership) -> [NodeID] {
    membership.members.filter { member in
      let seen = member.id == node ? incarnation : peerDirectory.incarnation(of: member.id)
      return member.kind.votes && member.incarnation != 0 && seen != 0 && seen != member.incarnation
    }.map(\.id)
  }

  /// By member, the bytes that it lacks in the groups that this host leads. One that keeps up lacks none,
  /// however much is in flight.
  package var lagBytes: [NodeID: Int] {
    var lags: [NodeID: Int] = [:]
    for group in held {
      guard let core = member(group)?.core else { continue }
      for (peer, match) in core.laggingMembers where match < core.commit {
        let index = storage.index[group]
        let snapshotBytes = match < index.base ? snapshots.byteCount(of: group) : 0
        lags[peer, default: 0] += snapshotBytes + index.byteCount(after: match)
      }
    }
    return lags
  }

  /// The frames of snapshots that have arrived more than once.
  package var duplicateFrames: Int { Int(snapshots.counters.duplicateFrames) }

  var connected: [NodeID] { peerDirectory.ids.filter(peerDirectory.isConnected) }

  /// All peers as this node sees them, in order of their ids.
  public var peers: [PeerStatus] { peerDirectory.ids.compactMap(peer) }

  package func peer(_ node: NodeID) -> PeerStatus? { peerDirectory.status(of: node) }

  /// The IDs of the connected ``peers``, in ascending order.
  package var connectedPeers: [NodeID] { peerDirectory.connected }

  /// The connected peers that are reached only through another node.
  package var relayedPeers: [UInt32] { peerDirectory.relayed.map(\.rawValue) }

  /// The current state of the log and the snapshots.
  package var logStatus: LogStatus {
    LogStatus(
      byteCount: storage.byteCount, segmentCount: storage.segments.count,
      writes: storage.counters.writes, records: storage.counters.records,
      writtenBytes: storage.counters.bytes, snapshotBytes: snapshots.byteCount,
      snapshotsWritten: snapshots.counters.written,
      snapshotsInstalled: snapshots.counters.installed, commandBytesCopied: counters.copiedBytes,
      joinedBytes: storage.counters.joinedBytes, peersRefused: handshake.refusedCount,
      recovery: counters.recovery,
      audits: counters.audits, isDiskFull: diskPressure != .normal)
  }

  package var diskPressure: DiskPressure { snapshots.pressure }
}
