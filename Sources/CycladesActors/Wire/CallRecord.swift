import CycladesState

/// A call as its caller makes it.
struct Request: Sendable {
  var actor: ActorAddress
  var invocation: Invocation
  /// See `Turn.callers`.
  var callers: [ActorAddress] = []
  /// The context of the caller's span.
  var trace: [String: String] = [:]

  var readOnly: Request {
    var request = self
    request.invocation.method = Invocation.readOnlyPrefix + invocation.method
    return request
  }

  /// Appends the parts of its `CallRecord` before and after the time, as two fields.
  func append(to output: inout Reply) {
    var start = output.beginSized()
    actor.append(to: &output)
    invocation.append(to: &output)
    output.endSized(at: start)
    start = output.beginSized()
    output.append(list: callers) { $0.append(to: &$1) }
    output.append(list: trace) {
      $1.append(field: $0.key)
      $1.append(field: $0.value)
    }
    output.endSized(at: start)
  }
}

/// A call on its way to the leader of its actor's shard, as a view of a frame.
///
/// ```
///   0  id  isRetry  type  key  method  arguments  madeAt  callers  trace
/// ```
struct CallRecord: ~Escapable {
  let id: CallID
  /// Whether an earlier attempt may still run. The result must then be committed even if nothing
  /// changes, or that attempt could take effect after the caller has heard otherwise.
  let isRetry: Bool
  /// The encoded `ActorAddress` and `Invocation`.
  let name: RawSpan
  let invocation: RawSpan
  /// The caller's wall clock, in milliseconds.
  let madeAt: UInt64
  private(set) var callers: [ActorAddress] = []
  private(set) var trace: [String: String] = [:]

  static let kind: UInt8 = 0

  /// Whether it is for `ActorAddress.shard`.
  var isForShard: Bool { name.littleEndianInteger(as: UInt32.self) == 0 }

  /// - Parameter request: From `Request.append`.
  static func append(
    _ request: RawSpan, _ id: CallID, isRetry: Bool, madeAt: UInt64, to output: inout Reply
  ) {
    var input = ByteReader(request)
    output.append(kind)
    id.append(to: &output)
    output.append(UInt8(isRetry ? 1 : 0))
    output.append(try! input.fieldSpan())
    output.append(littleEndian: madeAt)
    output.append(try! input.fieldSpan())
  }

  /// Reads what follows the kind.
  @_lifetime(copy input) @_lifetime(input: copy input) @inline(__always)
  init(from input: inout ByteReader) throws {
    id = try CallID(from: &input)
    isRetry = try input.number(UInt8.self) != 0
    name = try input.fields(2)
    var end = input
    _ = try end.fieldSpan()
    _ = try end.fields(end.listIndices().count)
    invocation = input.readSpan(byteCount: end.offset - input.offset)!
    madeAt = try input.number()
    for _ in try input.listIndices() { callers.append(try ActorAddress(from: &input)) }
    for _ in try input.listIndices() {
      let name = try input.text()
      trace[name] = try input.text()
    }
  }
}
