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

  /// Queues a call, whose request `append` encodes.
  func send(_ call: Call, _ append: (inout [UInt8]) -> Void) {
    if outgoing.last.map({ $0.count >= Self.chunkBytes }) ?? true { outgoing.append([]) }
    let last = outgoing.count - 1
    let before = outgoing[last].count
    append(&outgoing[last])
    requestedBytes += outgoing[last].count - before
    call.requestEnd = requestedBytes
    call.sentAt = .now
    sent.append(call)
  }

  /// Removes and returns the next chunk to write.
  func takeOutgoing() -> [UInt8]? { outgoing.popFirst() }

  func dropOutgoing() { outgoing = [] }

  /// Since when the oldest call has made no progress; `nil` if no call is pending. Call this often:
  /// it detects progress in sending by comparing with the previous call.
  func stalledSince(_ now: ContinuousClock.Instant) -> ContinuousClock.Instant? {
    let sentNow = requestedBytes - outgoing.reduce(0) { $0 + $1.count } - (writer?.queuedBytes ?? 0)
    defer { sentBytes = sentNow }
    guard let call = oldest, let sentAt = call.sentAt else { return nil }
    // Later requests do not count: the kernel buffers them whether or not the server is alive.
    if sentBytes < call.requestEnd, sentNow > sentBytes { progressAt = now }
    return max(sentAt, progressAt)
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
