import CycladesPaxos

/// Receives the log's events; implemented by the host.
protocol LogOwner: AnyObject {
  /// Everything appended for `group` up to `token` is durable.
  func logged(group: Int, token: UInt64)
  /// Everything up to this slot of `group` is decided, as far as is known.
  func decided(group: Int) -> Slot
  /// The log no longer holds any entry of `group` up to this slot.
  func compacted(group: Int, through: Slot)
  /// The log no longer holds anything of `group` except its promise.
  func dropped(group: Int)
  /// The log has failed; nothing more will be reported durable.
  func logFailed(_ error: ReplicationError)
}
