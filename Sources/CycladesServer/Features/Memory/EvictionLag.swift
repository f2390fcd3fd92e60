import CycladesPaxos
import CycladesReplication
import CycladesTransport

/// Tracks the nodes whose eviction lags behind the writes. The writers of all nodes wait for them.
///
/// Its notice is the `NoticeKind`, then 0 for no lag, 1 for a lag, or 2 for `MemoryLimit.isOverrun`.
struct EvictionLag {
  /// When each node last reported a lag that it has not withdrawn.
  private var reports: [NodeID: Instant] = [:]
  /// When this node last did.
  private var reportedAt: Instant?

  private static let interval = Duration.milliseconds(100)
  /// Short, because a node that has died or paused holds up the writers for so long.
  private static let validity = Duration.milliseconds(300)

  func isReported(within validity: Duration = validity, of now: Instant) -> Bool {
    !reports.isEmpty && reports.values.contains { now - $0 < validity }
  }

  /// Returns the notice to broadcast, if any.
  mutating func note(lags: Bool, isOverrun: Bool = false, now: Instant) -> [UInt8]? {
    guard reportedAt.map({ !lags || now - $0 >= Self.interval }) ?? lags else { return nil }
    reportedAt = lags ? now : nil
    return [NoticeKind.evictionLag.rawValue, !lags ? 0 : isOverrun ? 2 : 1]
  }

  static func isOverrun(_ notice: RawSpan) -> Bool {
    notice.byteCount > 1 && notice.byte(at: 1) == 2
  }

  mutating func receive(_ notice: RawSpan, from node: NodeID, now: Instant) {
    reports[node] = notice.byteCount > 1 && notice.byte(at: 1) > 0 ? now : nil
  }
}
