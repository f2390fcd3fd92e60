/// Limits the snapshots that are written only to shorten a peer's catch-up. Times are in nanoseconds.
struct SnapshotRefreshes {
  enum Verdict { case write, wait, skip }

  private var writtenAt: [Int: UInt64] = [:]
  private var waitingSince: [Int: UInt64] = [:]

  /// Under steady writes every snapshot is soon outdated, and the peer must take one.
  private static let interval: UInt64 = 30_000_000_000
  /// How long a peer waits while other groups' snapshots are written.
  private static let waitMax: UInt64 = 5_000_000_000
  /// A smaller saving is not worth the writing.
  private static let savingMin = 256 << 10

  /// Whether a new snapshot is much smaller than what a peer would get otherwise.
  static func pays(newBytes: Int, insteadOf oldBytes: Int) -> Bool {
    oldBytes > newBytes + newBytes / 4 + savingMin
  }

  /// Decides about a group for which a new snapshot pays.
  mutating func verdict(for group: Int, isWriterBusy: Bool, now: UInt64) -> Verdict {
    if let time = writtenAt[group], now - time < Self.interval { return .skip }
    let since = waitingSince[group].flatMap { now - $0 < Self.interval ? $0 : nil } ?? now
    waitingSince[group] = isWriterBusy ? since : nil
    if isWriterBusy { return now - since < Self.waitMax ? .wait : .skip }
    writtenAt[group] = now
    return .write
  }
}
