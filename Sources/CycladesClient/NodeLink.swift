import CycladesTransport

/// The one connection to a node, over which all calls to it are pipelined.
///
/// Belongs to its client's actor.
final class NodeLink {
  enum State {
    case connecting
    case ready
    /// Nothing is tried before then.
    case failed(until: ContinuousClock.Instant)
  }

  let address: NodeAddress
  var state = State.connecting
  var task: Task<Void, Never>?
  var writer: ConnectionWriter?
  var parser = ReplyParser()
  /// What is to be written, in pieces of whole requests, and who is about to. All at once may be more
  /// than a connection holds.
  private var outgoing: [[UInt8]] = []
  var writing: Task<Void, Never>?
  private static let pieceBytes = 1 << 20
  /// All bytes that were ever to be written, and how many of them had left at the last look.
  private var requestedBytes = 0
  private var leftBytes = 0
  /// When a byte last moved that somebody waits for.
  var movedAt = ContinuousClock.now
  /// Failures in turn.
  var failures = 0

  /// Calls that were sent, in the order in which they will be answered; those before `head` were.
  private var sent: [Call?] = []
  private var head = 0
  /// Calls for when the connection is there.
  private(set) var backlog: [Call] = []

  init(_ address: NodeAddress) { self.address = address }

  deinit { task?.cancel() }

  var isReady: Bool { if case .ready = state { true } else { false } }

  /// Whether it failed so lately that it is not tried again yet.
  var isResting: Bool { if case .failed(let until) = state { until > .now } else { false } }

  /// The first call without a reply.
  var oldest: Call? { head < sent.count ? sent[head] : nil }

  /// Adds a call, whose request `append` writes, to those that were sent.
  func send(_ call: Call, _ append: (inout [UInt8]) -> Void) {
    if outgoing.last.map({ $0.count >= Self.pieceBytes }) ?? true { outgoing.append([]) }
    let last = outgoing.count - 1
    let before = outgoing[last].count
    append(&outgoing[last])
    requestedBytes += outgoing[last].count - before
    call.requestEnd = requestedBytes
    call.sentAt = .now
    sent.append(call)
  }

  /// The next piece to be written.
  func takeOutgoing() -> [UInt8]? { outgoing.isEmpty ? nil : outgoing.removeFirst() }

  func dropOutgoing() { outgoing = [] }

  /// Since when nothing has moved that the oldest call waits for; `nil` when none does. To be asked
  /// often: that its request is on its way shows in what is left of it.
  func stillSince(_ now: ContinuousClock.Instant) -> ContinuousClock.Instant? {
    let left = requestedBytes - outgoing.reduce(0) { $0 + $1.count } - (writer?.queuedBytes ?? 0)
    defer { leftBytes = left }
    guard let call = oldest, let sentAt = call.sentAt else { return nil }
    // What others send behind it goes into the system's buffers, whether or not the server lives.
    if leftBytes < call.requestEnd, left > leftBytes { movedAt = now }
    return max(sentAt, movedAt)
  }

  func keep(_ call: Call) { backlog.append(call) }

  func takeBacklog() -> [Call] {
    defer { backlog = [] }
    return backlog
  }

  /// The call that the next reply is for.
  func takeOldest() -> Call? {
    guard head < sent.count else { return nil }
    let call = sent[head]
    sent[head] = nil
    head += 1
    if head == sent.count {
      sent.removeAll(keepingCapacity: true)
      head = 0
    } else if head > 4096, head > sent.count / 2 {
      sent.removeSubrange(..<head)
      head = 0
    }
    return call
  }

  /// All calls without a reply; the link has none afterwards.
  func takeAll() -> [Call] {
    defer {
      sent = []
      head = 0
    }
    return sent[head...].compactMap { $0 }
  }
}
