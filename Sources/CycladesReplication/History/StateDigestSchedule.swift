import CycladesPaxos

/// Decides when a state is digested for the `ResultLog`, which shows a change that no reply does.
///
/// A small state is digested with each entry, and a larger one when its group is idle. A digest
/// encodes the whole state, so all groups of a host share two token buckets of bytes. A busy host
/// spends what its commands have earned, which keeps the share of digests the same however little
/// CPU it gets. An idle host has a budget in time.
struct StateDigestSchedule {
  /// By group: the last entry that has changed its state since the last digest.
  private var pending: [(slot: Slot, byteCount: Int, at: UInt64)?]
  private var pendingCount = 0
  private var workCredit = Self.creditPerIdleSecond
  private var idleCredit = Self.creditMax
  /// When the host becomes idle, unless a state changes before.
  private var idleFrom: UInt64 = 0
  private var refilledAt: UInt64 = 0

  /// In bytes. Encoding them takes a few percent of the time of an entry, and of a command.
  private static let creditPerEntry = 2
  private static let creditPerCommand = 1
  /// Encoding that many bytes each second takes about 2 % of a core.
  private static let creditPerIdleSecond = 256 << 10
  private static let creditMax = 1 << 20
  /// What a digest costs besides its bytes.
  private static let overheadBytes = 256
  private static let eagerBytesMax = 16 << 10
  static let idleBytesMax = 1 << 20
  private static let idleTime: UInt64 = 50_000_000

  init(groupCount: Int) { pending = Array(repeating: nil, count: groupCount) }

  /// Notes that the commands of an entry have changed a state; true if it is to be digested at once.
  mutating func noteChange(
    in group: Int, slot: Slot, commandCount: Int, byteCount: Int, now: UInt64
  ) -> Bool {
    refill(now)
    idleFrom = now + Self.idleTime
    earn(Self.creditPerEntry + commandCount * Self.creditPerCommand, upTo: Self.creditMax)
    let isDue = workCredit > 0 && byteCount <= Self.eagerBytesMax
    cancel(group)
    if !isDue, byteCount <= Self.idleBytesMax {
      pending[group] = (slot, byteCount, now)
      pendingCount += 1
    }
    return isDue
  }

  /// An idle group whose state is to be digested now, and the slot that last changed it.
  mutating func nextIdle(now: UInt64) -> (group: Int, slot: Slot)? {
    if pendingCount == 0 { return nil }
    refill(now)
    guard
      let group = pending.indices.min(by: { pending[$0]?.at ?? .max < pending[$1]?.at ?? .max }),
      let change = pending[group], now >= change.at + Self.idleTime,
      now >= idleFrom ? idleCredit > 0 : workCredit >= change.byteCount
    else { return nil }
    cancel(group)
    return (group, change.slot)
  }

  mutating func charge(_ byteCount: Int, now: UInt64) {
    let cost = min(byteCount, Self.creditMax) + Self.overheadBytes
    if now >= idleFrom { idleCredit -= cost } else { workCredit -= cost }
  }

  mutating func cancel(_ group: Int) {
    if pending[group].take() != nil { pendingCount -= 1 }
  }

  private mutating func earn(_ credit: Int, upTo limit: Int) {
    workCredit = max(workCredit, min(limit, workCredit + credit))
  }

  private mutating func refill(_ now: UInt64) {
    refilledAt = max(refilledAt, idleFrom)
    guard now > refilledAt else { return }
    let milliseconds = (now - refilledAt) / 1_000_000
    refilledAt += milliseconds * 1_000_000
    let credit = Int(milliseconds) * Self.creditPerIdleSecond / 1000
    idleCredit = min(Self.creditMax, idleCredit + credit)
    // Enough to digest the next entry, but not to slow a burst down.
    earn(credit, upTo: Self.eagerBytesMax)
  }
}
