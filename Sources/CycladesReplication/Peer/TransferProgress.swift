import CycladesPaxos

/// Tells a request for a snapshot's frame or for entries that is lost from one whose answer waits on a
/// slow link. Times are in nanoseconds.
struct TransferProgress {
  private struct Source {
    /// When the latest request that it has answered was sent.
    var answeredAskAt: UInt64 = 0
    /// How long its last answer took.
    var latency: UInt64 = 0
    /// When its last whole frame arrived, or its incomplete frame was last seen to grow.
    var progressAt: UInt64 = 0
    var partialBytes = 0
  }

  private var sources: [NodeID: Source] = [:]
  /// How long an incomplete frame may stand still.
  private let timeout: UInt64

  /// A source answers nearly in order, so a request is lost once one that was sent this much later has
  /// been answered. The arrival of earlier answers shows nothing, because a slow link queues them.
  private static let overtakenMax: UInt64 = 10_000_000_000

  /// Heartbeats queue behind a slow answer, and the next answer behind them. It may therefore take half
  /// of that answer's time to begin, up to this.
  private static let queueingDelayMax: UInt64 = 2_000_000_000

  init(timeout: UInt64) { self.timeout = timeout }

  mutating func noteFrame(from peer: NodeID, now: UInt64) {
    sources[peer, default: Source()].progressAt = now
    sources[peer]?.partialBytes = 0
  }

  /// Records that the last frame answered the request that was sent at `askedAt`.
  mutating func noteAnswer(from peer: NodeID, askedAt: UInt64) {
    guard var source = sources[peer] else { return }
    source.answeredAskAt = max(source.answeredAskAt, askedAt)
    source.latency = max(source.progressAt, askedAt) - askedAt
    sources[peer] = source
  }

  /// Whether a peer's lane has delivered bytes within the timeout.
  mutating func isArriving(from peer: NodeID, now: UInt64, partialBytes: Int) -> Bool {
    if partialBytes > 0, partialBytes != sources[peer]?.partialBytes {
      sources[peer, default: Source()].partialBytes = partialBytes
      sources[peer]?.progressAt = now
    }
    return sources[peer].map { now < $0.progressAt + timeout } ?? false
  }

  mutating func forget(_ peer: NodeID) { sources[peer] = nil }

  /// Whether to repeat a request.
  ///
  /// - Parameters:
  ///   - quietMax: How long an idle source may take to begin its answer.
  ///   - partialBytes: The size of the incomplete frame on the source's lane.
  mutating func isOverdue(
    askedAt: UInt64, from peer: NodeID, quietMax: UInt64, now: UInt64, partialBytes: () -> Int
  ) -> Bool {
    var source = sources[peer] ?? Source()
    if source.answeredAskAt > askedAt + Self.overtakenMax { return true }
    let quiet = max(quietMax, min(source.latency / 2, Self.queueingDelayMax))
    if now < max(askedAt, source.progressAt) + quiet { return false }
    let partial = partialBytes()
    if partial == 0 { return true }
    if partial == source.partialBytes { return now >= source.progressAt + timeout }
    source.partialBytes = partial
    source.progressAt = now
    sources[peer] = source
    return false
  }
}
