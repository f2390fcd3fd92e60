import CycladesPaxos

extension ReplicaHost {
  /// All groups as this node sees them.
  public var groups: [GroupStatus] {
    replicas.indices.map { index in
      let core = member(index)?.core
      return GroupStatus(
        id: UInt32(index), members: members(index), membership: core?.schedule.current,
        nextMembership: core?.schedule.next, leader: leader(of: UInt32(index)), role: core?.role,
        ballot: core?.ballot ?? .zero, commit: core?.commit ?? 0, applied: core?.applied ?? 0,
        last: core?.last ?? 0, isQuiet: core?.isQuiet ?? true,
        forgetful: core.map { forgetful($0.schedule.newest) } ?? [],
        secondsAhead: member(index)?.secondsAhead ?? 0)
    }
  }

  private func forgetful(_ membership: Membership) -> [NodeID] {
    membership.members.filter { member in
      let seen = member.id == node ? incarnation : peerDirectory.incarnation(of: member.id)
      return member.kind.votes && member.incarnation != 0 && seen != 0 && seen != member.incarnation
    }.map(\.id)
  }

  var connected: [NodeID] { peerDirectory.ids.filter(peerDirectory.isConnected) }

  /// All peers as this node sees them, in order of their ids.
  public var peers: [PeerStatus] { peerDirectory.statuses }

  /// The current state of the log and the snapshots.
  public var logStatus: LogStatus {
    LogStatus(
      byteCount: storage.byteCount, segmentCount: storage.segments.count,
      writes: storage.counters.writes, records: storage.counters.records,
      writtenBytes: storage.counters.bytes, snapshotBytes: snapshots.byteCount,
      snapshotsWritten: snapshots.counters.written,
      snapshotsInstalled: snapshots.counters.installed, commandBytesCopied: counters.copiedBytes,
      joinedBytes: storage.counters.joinedBytes, peersRefused: counters.peersRefused,
      recovery: counters.recovery,
      audits: counters.audits, isDiskFull: snapshots.space.isFull)
  }
}
