/// A host's counters since its start.
struct HostCounters {
  /// Damage found by recovery and by the scrubber.
  var recovery = RecoveryCounts()
  var audits = AuditCounts()
  /// Command bytes copied between the callers and the log entries.
  var copiedBytes: UInt64 = 0
  /// Entries decided in groups while this node led them.
  var decisions: UInt64 = 0
  var peersRefused: UInt64 = 0
}
