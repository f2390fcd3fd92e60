import CycladesTransport
internal import DequeModule

/// The one connection to a node, over which all calls to it are pipelined.
///
/// Isolated to its client's actor.
final class NodeLink {
  enum State {
    case connecting
    case ready
    /// Backing off: no reconnect before this time.
    case failed(until: ContinuousClock.Instant)
  }

  let address: NodeAddress
  var state = State.connecting
  var task: Task<Void, Never>?
  var writer: ConnectionWriter?
  var parser = ReplyParser()
  /// The bytes to write, in chunks of whole requests, and the task that writes them. A single write
  /// of everything could exceed the connection's send limit.
  private var outgoing: Deque<[UInt8]> = []
  /// The chunk that is being filled, after those of `outgoing`.
  private var chunk: [UInt8] = []
  var writing: Task<Void, Never>?
  private static let chunkBytes = 1 << 20
  /// The total bytes ever queued, and how many of them had been sent at the last check.
  private var requestedBytes = 0
  private var sentBytes = 0
  /// When the connection last made progress on a pending call.
  var progressAt = ContinuousClock.now
  /// The number of consecutive failures.
  var failures = 0

  /// The calls that were sent, in the order of their replies.
  private var sent: Deque<Call> = []
  /// The calls that wait for the connection to open.
  private(set) var backlog: [Call] = []

  init(_ address: NodeAddress) { self.address = address }

  deinit { task?.cancel() }

  var isReady: Bool { if case .ready = state { true } else { false } }

  /// Whether the connection failed and its backoff has not expired.
  var isBackingOff: Bool { if case .failed(let until) = state { until > .now } else { false } }

  /// The first call without a reply.
  var oldest: Call? { sent.first }

  /// Queues a call's request.
  func send(_ call: Call) {
    if chunk.count >= Self.chunkBytes, let full = takeChunk() { outgoing.append(full) }
    let before = chunk.count
    call.append(to: &chunk)
    requestedBytes += chunk.count - before
    call.requestEnd = requestedBytes
    call.isInFlight = true
    if sent.isEmpty { progressAt = .now }
    sent.append(call)
  }

  private func takeChunk() -> [UInt8]? {
    if chunk.isEmpty { return nil }
    let taken = chunk
    chunk = []
    chunk.reserveCapacity(min(taken.count, 64 << 10))
    return taken
  }

  /// Removes and returns the next chunk to write.
  func takeOutgoing() -> [UInt8]? { outgoing.popFirst() ?? takeChunk() }

  func dropOutgoing() { (outgoing, chunk) = ([], []) }

  /// Since when the oldest call has made no progress; `nil` if no call is pending. Call this often:
  /// it detects progress in sending by comparing with the previous call.
  func stalledSince(_ now: ContinuousClock.Instant) -> ContinuousClock.Instant? {
    let unwritten = outgoing.reduce(chunk.count) { $0 + $1.count }
    let sentNow = requestedBytes - unwritten - (writer?.queuedBytes ?? 0)
    defer { sentBytes = sentNow }
    guard let call = oldest else { return nil }
    // Later requests do not count: the kernel buffers them whether or not the server is alive.
    if sentBytes < call.requestEnd, sentNow > sentBytes { progressAt = now }
    return progressAt
  }

  /// The reply to the oldest call, or a push; `nil` if it is incomplete. A group of reads collects
  /// its replies itself, and null stands for them all.
  func nextReply() throws(ReplyParser.Violation) -> ReplyParser.Item? {
    guard let call = oldest, call.effect == .none, let group = call.group else {
      return try parser.next()
    }
    return try group.collectReplies(from: &parser) ? .reply(.null) : nil
  }

  func addToBacklog(_ call: Call) { backlog.append(call) }

  func takeBacklog() -> [Call] {
    defer { backlog = [] }
    return backlog
  }

  /// Removes and returns the call that the next reply belongs to.
  func takeOldest() -> Call? { sent.popFirst() }

  /// Removes and returns all calls that have no reply.
  func takeAll() -> [Call] {
    defer { sent = [] }
    return Array(sent)
  }
}
