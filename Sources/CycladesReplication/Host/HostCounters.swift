import CycladesPaxos

/// A host's counters since its start.
struct HostCounters {
  /// Damage found by recovery and by the scrubber.
  var recovery = RecoveryCounts()
  var audits = AuditCounts()
  /// Command bytes copied between the callers and the log entries.
  var copiedBytes: UInt64 = 0
  /// Entries decided in groups while this node led them.
  var decisions: UInt64 = 0
  /// Entries applied to this node's replicas.
  var applied: UInt64 = 0
  /// Commands submitted here that were not done, or whose outcome is unknown.
  var failures: UInt64 = 0
  private(set) var leaderChanges: UInt64 = 0
  private var leaders: [Int: NodeID] = [:]

  /// A group's first leader is no change.
  mutating func note(leader: NodeID, of group: Int) {
    if leaders.updateValue(leader, forKey: group) ?? leader != leader { leaderChanges += 1 }
  }
}
