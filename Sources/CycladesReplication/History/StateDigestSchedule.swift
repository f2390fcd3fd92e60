import CycladesPaxos

/// Decides when a state is digested for the `ResultLog`, which shows a change that no reply does.
///
/// A digest encodes the whole state, so all groups of a host share a token bucket of bytes. A small
/// state is digested with each entry while that lasts, and a larger one when its group is idle.
struct StateDigestSchedule {
  /// The groups whose states have changed since their last digest, with the last such entry.
  private var pending: [Int: (slot: Slot, at: UInt64)] = [:]
  private var credit = Self.creditMax
  private var refilledAt: UInt64 = 0

  /// In bytes. Encoding that many each second takes about 2 % of a core.
  private static let creditPerSecond = 256 << 10
  private static let creditMax = 1 << 20
  /// What a digest costs besides its bytes.
  private static let overheadBytes = 256
  private static let eagerBytesMax = 16 << 10
  static let idleBytesMax = 1 << 20
  private static let idleTime: UInt64 = 50_000_000

  /// Notes that an entry has changed a state; true if it is to be digested at once.
  mutating func noteChange(in group: Int, slot: Slot, byteCount: Int, now: UInt64) -> Bool {
    refill(now)
    let isDue = credit > 0 && byteCount <= Self.eagerBytesMax
    pending[group] = isDue || byteCount > Self.idleBytesMax ? nil : (slot, now)
    return isDue
  }

  /// An idle group whose state is to be digested now, and the slot that last changed it.
  mutating func nextIdle(now: UInt64) -> (group: Int, slot: Slot)? {
    if pending.isEmpty { return nil }
    refill(now)
    guard credit > 0, let (group, change) = pending.min(by: { $0.value.at < $1.value.at }),
      now >= change.at + Self.idleTime
    else { return nil }
    pending[group] = nil
    return (group, change.slot)
  }

  mutating func charge(_ byteCount: Int) {
    credit -= min(byteCount, Self.creditMax) + Self.overheadBytes
  }

  mutating func cancel(_ group: Int) { pending[group] = nil }

  private mutating func refill(_ now: UInt64) {
    let milliseconds = (now - min(now, refilledAt)) / 1_000_000
    refilledAt += milliseconds * 1_000_000
    credit = min(Self.creditMax, credit + Int(milliseconds) * Self.creditPerSecond / 1000)
  }
}
