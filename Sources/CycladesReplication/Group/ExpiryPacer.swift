import CycladesPaxos

/// Decides how many empty entries a leader adds so that expiry keeps up.
///
/// The entries of clients are not enough: reads make none, and one batch of writes can add more
/// keys than one entry removes. So the number doubles for as long as a backlog remains.
struct ExpiryPacer {
  private var burst = 0
  /// The last slot of the previous burst.
  private var through: Slot = 0

  /// Half of the window; the rest is for clients.
  private static let burstMax = GroupConfiguration.window / 2

  /// The number of empty entries to propose after slot `last`. Call once per tick.
  mutating func entriesDue(hasBacklog: Bool, commit: Slot, last: Slot) -> Int {
    guard hasBacklog else {
      self = ExpiryPacer()
      return 0
    }
    guard commit >= min(through, last) else { return 0 }
    burst = min(max(1, 2 * burst), Self.burstMax)
    through = last + Slot(burst)
    return burst
  }
}
