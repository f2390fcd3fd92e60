import CycladesPaxos

/// Limits the snapshots that are written only to shorten a peer's catch-up, and queues them, because a
/// host writes one at a time. Times are in nanoseconds.
struct SnapshotRefreshes {
  enum Verdict { case write, wait, skip }

  struct Request: Equatable {
    var group: Int
    var peer: NodeID
  }

  private var writtenAt: [Int: UInt64] = [:]
  private var queue: [Request] = []

  /// Under steady writes every snapshot is soon outdated, and the peer must take one.
  private static let interval: UInt64 = 30_000_000_000
  /// A peer does not wait for another group's snapshot that has already taken this long.
  private static let waitMax: UInt64 = 10_000_000_000
  /// A smaller saving is not worth the writing.
  private static let savingMin = 128 << 10

  /// Whether a new snapshot is much smaller than what a peer would get otherwise.
  static func pays(newBytes: Int, insteadOf oldBytes: Int) -> Bool {
    oldBytes > newBytes + newBytes / 5 + savingMin
  }

  /// Decides about a group for which a new snapshot pays.
  ///
  /// - Parameter writingSince: When the snapshot of another group was begun, if one is being written.
  mutating func verdict(for request: Request, writingSince: UInt64?, now: UInt64) -> Verdict {
    if let time = writtenAt[request.group], now - time < Self.interval { return .skip }
    queue.removeAll { $0 == request }
    guard let writingSince else {
      writtenAt[request.group] = now
      return .write
    }
    guard now - writingSince < Self.waitMax else { return .skip }
    queue.append(request)
    return .wait
  }

  mutating func takeNext() -> Request? { queue.isEmpty ? nil : queue.removeFirst() }
}
