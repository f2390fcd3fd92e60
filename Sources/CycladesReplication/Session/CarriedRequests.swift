import CycladesPaxos
import CycladesTransport

// What a courier carries to the leader of a group.

/// Commands of one turn, or a large one alone, on their way to being decided.
final class WriteRequest {
  /// What is no frame yet becomes one when it leaves.
  private enum Form {
    case frame(Bytes)
    case kept(KeptCommand)
    case nothing
  }

  private var form: Form
  /// What its commands count for in the courier's `pendingBytes`.
  private(set) var pendingBytes: Int
  private(set) var count: Int
  /// How much of the courier's `requestsInFlightMax` it takes, in sixteenths.
  let weight: Int
  let contexts: [RequestContext]
  let submittedAt: UInt64
  var sequence: UInt64 = 0
  /// Its replies are not to wait until what was decided with it is applied.
  var isVanguard = false
  /// Once it left, the bytes are the network's and the log's to read: they change no more.
  private(set) var hasLeft = false
  private(set) var sentTo: Route = .nowhere
  private(set) var sentAt: UInt64 = 0
  /// See `withdraw`.
  private(set) var isWithdrawn = false

  init(
    _ frame: Bytes, _ count: Int, _ contexts: [RequestContext], submittedAt: UInt64
  ) {
    form = .frame(frame)
    pendingBytes = frame.byteCount - Courier.prefix
    self.count = count
    weight = 16
    self.contexts = contexts
    self.submittedAt = submittedAt
  }

  init(_ command: KeptCommand, _ context: RequestContext, submittedAt: UInt64) {
    form = .kept(command)
    pendingBytes = command.byteCount + 4
    count = 1
    weight = 1
    contexts = [context]
    self.submittedAt = submittedAt
  }

  /// Takes its commands back: from here on it is a request without any, of the same number.
  ///
  /// What left before may still arrive. But replicas apply one request of each number, whichever is decided first:
  /// the answer tells which it was, and with it what became of the commands is settled.
  func withdraw() {
    form = .nothing
    (pendingBytes, count) = (0, 0)
    (hasLeft, sentTo) = (false, .nowhere)
    isWithdrawn = true
  }

  /// Makes its frame, if there is none yet; the bytes copied for that, or `nil` when memory is short.
  func build(_ pool: BufferPool) -> Int? {
    do {
      switch form {
      case .frame: return 0
      case .kept(let command):
        let made = try command.makeFrame(prefix: Courier.prefix, pool: pool)
        form = .frame(made.frame)
        return made.copiedBytes
      case .nothing:
        var buffer = try Buffer(minimumCapacity: Courier.prefix, sparingReserveOf: pool)
        buffer.appendZeros(Courier.prefix)
        form = .frame(buffer.freeze())
        return 0
      }
    } catch {
      return nil
    }
  }

  func noteSent(_ route: Route, at time: UInt64) { (hasLeft, sentTo, sentAt) = (true, route, time) }

  /// What was sent last may not have arrived.
  func noteLost() { sentTo = .nowhere }

  /// 128 bytes for a frame header, then the request header and its commands.
  var frame: Bytes {
    guard case .frame(let frame) = form else { preconditionFailure("a request that was not built") }
    return frame
  }

  /// The request as it is logged.
  var body: Bytes { frame.slice(WireHeader.byteCount..<frame.byteCount) }
}

/// Queries of one turn on their way to being answered.
final class ReadRequest {
  /// 128 bytes for a frame header, then the queries.
  let frame: Bytes
  let contexts: [RequestContext]
  let submittedAt: UInt64
  let id: UInt64
  /// Whether this node's own replica is to answer.
  let isHere: Bool
  private(set) var hasLeft = false
  private(set) var sentTo: Route = .nowhere
  private(set) var sentAt: UInt64 = 0

  init(
    _ frame: Bytes, _ contexts: [RequestContext], id: UInt64, isHere: Bool, submittedAt: UInt64
  ) {
    self.frame = frame
    self.contexts = contexts
    self.id = id
    self.isHere = isHere
    self.submittedAt = submittedAt
  }

  /// The queries.
  var body: Bytes { frame.slice(WireHeader.byteCount..<frame.byteCount) }

  /// What it counts for in the courier's `pendingBytes`.
  var pendingBytes: Int { frame.byteCount - WireHeader.byteCount }

  func noteSent(_ route: Route, at time: UInt64) { (hasLeft, sentTo, sentAt) = (true, route, time) }

  /// What was sent last may not have arrived.
  func noteLost() { sentTo = .nowhere }
}
