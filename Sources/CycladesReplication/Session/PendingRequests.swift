import CycladesPaxos
import CycladesTransport

// The requests that a `RequestForwarder` sends to a group's leader.

/// A batch of commands, or a single large one, that is not decided yet.
struct WriteRequest {
  /// `kept` and `nothing` become a frame when the request is sent.
  private enum Form {
    case frame(ByteSlice)
    indirect case kept(KeptCommand)
    case nothing
  }

  private var form: Form
  /// This request's share of the forwarder's `pendingBytes`.
  private(set) var pendingBytes: Int
  private(set) var count: Int
  /// This request's share of `HostLimits.requestsInFlightMax`, in sixteenths.
  let weight: Int
  var contexts: [RequestContext]
  var timer: RequestTimer
  var sequence: UInt64 = 0
  /// Its replies are sent before the rest of its entry is applied; see `AdaptiveBatching`.
  var isFirstBatch = false
  /// Once sent, the bytes are shared with the network and the log and must not change.
  private(set) var wasSent = false
  private(set) var sentTo: Route = .nowhere
  /// See `withdraw`.
  private(set) var isWithdrawn = false

  init(_ frame: ByteSlice, _ contexts: [RequestContext], submittedAt: UInt64) {
    form = .frame(frame)
    pendingBytes = frame.byteCount - RequestForwarder.prefix
    count = contexts.count
    weight = 16
    self.contexts = contexts
    timer = RequestTimer(submittedAt: submittedAt)
  }

  init(_ command: KeptCommand, _ context: RequestContext, submittedAt: UInt64) {
    form = .kept(command)
    pendingBytes = command.byteCount + 4
    count = 1
    weight = 1
    contexts = [context]
    timer = RequestTimer(submittedAt: submittedAt)
  }

  /// Removes the commands, leaving an empty request with the same sequence number.
  ///
  /// The original may still arrive. Replicas apply only the first request decided for each number,
  /// and the response shows which one that was.
  mutating func withdraw() {
    form = .nothing
    (pendingBytes, count) = (0, 0)
    (wasSent, sentTo) = (false, .nowhere)
    isWithdrawn = true
  }

  /// Builds the frame if necessary. Returns the bytes copied, or `nil` if memory is short.
  mutating func build(_ pool: BufferPool) -> Int? {
    do {
      switch form {
      case .frame: return 0
      case .kept(let command):
        let made = try command.makeFrame(prefix: RequestForwarder.prefix, pool: pool)
        form = .frame(made.frame)
        return made.copiedBytes
      case .nothing:
        var buffer = try Buffer(minimumCapacity: RequestForwarder.prefix, sparingReserveOf: pool)
        buffer.appendZeros(RequestForwarder.prefix)
        form = .frame(ByteSlice(buffer.freeze()))
        return 0
      }
    } catch {
      return nil
    }
  }

  mutating func noteSent(_ route: Route, at time: UInt64) {
    (wasSent, sentTo) = (true, route)
    timer.noteSent(at: time)
  }

  /// Marks the request for resending.
  mutating func noteLost() { sentTo = .nowhere }

  /// 128 bytes for a frame header, then the request header and its commands.
  var frame: ByteSlice {
    guard case .frame(let frame) = form else { preconditionFailure("a request that was not built") }
    return frame
  }

  /// The request as it is logged.
  var body: ByteSlice { frame.dropFirst(WireHeader.byteCount) }
}

/// A batch of queries that is not answered yet.
struct ReadRequest {
  /// 128 bytes for a frame header, then the queries.
  let frame: ByteSlice
  var contexts: [RequestContext]
  var timer: RequestTimer
  let id: UInt64
  /// Whether this is a follower read, answered by this node's own replica.
  let isHere: Bool
  private(set) var wasSent = false
  private(set) var sentTo: Route = .nowhere

  init(
    _ frame: ByteSlice, _ contexts: [RequestContext], id: UInt64, isHere: Bool, submittedAt: UInt64
  ) {
    self.frame = frame
    self.contexts = contexts
    self.id = id
    self.isHere = isHere
    timer = RequestTimer(submittedAt: submittedAt)
  }

  /// The queries.
  var body: ByteSlice { frame.dropFirst(WireHeader.byteCount) }

  /// This request's share of the forwarder's `pendingBytes`.
  var pendingBytes: Int { frame.byteCount - WireHeader.byteCount }

  mutating func noteSent(_ route: Route, at time: UInt64) {
    (wasSent, sentTo) = (true, route)
    timer.noteSent(at: time)
  }

  /// Marks the request for resending.
  mutating func noteLost() { sentTo = .nowhere }
}
