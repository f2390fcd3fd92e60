import CycladesPaxos
import CycladesTransport

// The requests that a `RequestForwarder` sends to a group's leader.

/// A batch of commands, or a single large one, that is not decided yet.
final class WriteRequest {
  /// `kept` and `nothing` become a frame when the request is sent.
  private enum Form {
    case frame(Bytes)
    case kept(KeptCommand)
    case nothing
  }

  private var form: Form
  /// This request's share of the forwarder's `pendingBytes`.
  private(set) var pendingBytes: Int
  private(set) var count: Int
  /// This request's share of `HostLimits.requestsInFlightMax`, in sixteenths.
  let weight: Int
  let contexts: [RequestContext]
  var timer: RequestTimer
  var sequence: UInt64 = 0
  /// Its replies are sent before the rest of its entry is applied; see `AdaptiveBatching`.
  var isFirstBatch = false
  /// Once sent, the bytes are shared with the network and the log and must not change.
  private(set) var wasSent = false
  private(set) var sentTo: Route = .nowhere
  /// See `withdraw`.
  private(set) var isWithdrawn = false

  init(
    _ frame: Bytes, _ count: Int, _ contexts: [RequestContext], submittedAt: UInt64
  ) {
    form = .frame(frame)
    pendingBytes = frame.byteCount - RequestForwarder.prefix
    self.count = count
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
  func withdraw() {
    form = .nothing
    (pendingBytes, count) = (0, 0)
    (wasSent, sentTo) = (false, .nowhere)
    isWithdrawn = true
  }

  /// Builds the frame if necessary. Returns the bytes copied, or `nil` if memory is short.
  func build(_ pool: BufferPool) -> Int? {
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
        form = .frame(buffer.freeze())
        return 0
      }
    } catch {
      return nil
    }
  }

  func noteSent(_ route: Route, at time: UInt64) {
    (wasSent, sentTo) = (true, route)
    timer.noteSent(at: time)
  }

  /// Marks the request for resending.
  func noteLost() { sentTo = .nowhere }

  /// 128 bytes for a frame header, then the request header and its commands.
  var frame: Bytes {
    guard case .frame(let frame) = form else { preconditionFailure("a request that was not built") }
    return frame
  }

  /// The request as it is logged.
  var body: Bytes { frame.slice(WireHeader.byteCount..<frame.byteCount) }
}

/// A batch of queries that is not answered yet.
final class ReadRequest {
  /// 128 bytes for a frame header, then the queries.
  let frame: Bytes
  let contexts: [RequestContext]
  var timer: RequestTimer
  let id: UInt64
  /// Whether this is a follower read, answered by this node's own replica.
  let isHere: Bool
  private(set) var wasSent = false
  private(set) var sentTo: Route = .nowhere

  init(
    _ frame: Bytes, _ contexts: [RequestContext], id: UInt64, isHere: Bool, submittedAt: UInt64
  ) {
    self.frame = frame
    self.contexts = contexts
    self.id = id
    self.isHere = isHere
    timer = RequestTimer(submittedAt: submittedAt)
  }

  /// The queries.
  var body: Bytes { frame.slice(WireHeader.byteCount..<frame.byteCount) }

  /// This request's share of the forwarder's `pendingBytes`.
  var pendingBytes: Int { frame.byteCount - WireHeader.byteCount }

  func noteSent(_ route: Route, at time: UInt64) {
    (wasSent, sentTo) = (true, route)
    timer.noteSent(at: time)
  }

  /// Marks the request for resending.
  func noteLost() { sentTo = .nowhere }
}
