import CycladesState

/// A call on its way to the leader of its actor's shard.
struct Request: Sendable {
  var actor: ActorAddress
  var invocation: Invocation
  /// See `Turn.callers`.
  var callers: [ActorAddress] = []
  /// The context of the caller's span.
  var trace: [String: String] = [:]
  var key = IdempotencyKey.ofCall(name: "", sequence: 0)
  /// The caller's wall clock, in milliseconds.
  var madeAt: UInt64 = 0
  /// Whether an earlier attempt may still run. The result must then be committed even if nothing
  /// changes, or that attempt could take effect after the caller has heard otherwise.
  var isRetry = false
}

/// What runtimes tell each other about a shard. Messages may be lost, but are never duplicated.
enum NodeMessage: Sendable {
  case call(Request)
  /// An encoded `CallResult`. It `isFinal` if it was committed.
  case answer(IdempotencyKey, SmallBytes, isFinal: Bool)
  /// The node does not lead. The attempt `isVoid` if it can no longer take effect.
  case redirect(IdempotencyKey, leader: NodeID?, isVoid: Bool)
  /// Each actor of the path awaits the next. `turn` is the first one's.
  case probe(path: [ActorAddress], turn: UInt64)
  /// The messages of an actor keep feeding a full mailbox; see `Backpressure`.
  case feeds(ActorAddress, bottleneck: ActorAddress)
  /// A call that an actor's method awaits has fed a full mailbox.
  case callFed(ActorAddress, bottleneck: ActorAddress)

  /// Release 0.3.0 ignores such a message, and the rest of its batch.
  var endsBatch: Bool {
    switch self {
    case .feeds, .callFed: true
    default: false
    }
  }

  func append(to output: inout Reply) {
    func begin(_ kind: UInt8, _ key: IdempotencyKey, _ flag: Bool) {
      output.append(kind)
      output.append(field: key.name)
      output.append(littleEndian: key.sequence)
      output.append(UInt8(flag ? 1 : 0))
    }
    switch self {
    case .call(let request):
      begin(0, request.key, request.isRetry)
      request.actor.append(to: &output)
      request.invocation.append(to: &output)
      output.append(littleEndian: request.madeAt)
      output.append(list: request.callers) { $0.append(to: &$1) }
      output.append(list: request.trace) {
        $1.append(field: $0.key)
        $1.append(field: $0.value)
      }
    case .answer(let key, let result, let isFinal):
      begin(1, key, isFinal)
      output.append(field: result)
    case .redirect(let key, let leader, let isVoid):
      begin(2, key, isVoid)
      output.append(littleEndian: leader?.rawValue ?? 0)
    case .probe(let path, let turn):
      output.append(UInt8(3))
      output.append(littleEndian: turn)
      output.append(list: path) { $0.append(to: &$1) }
    case .feeds(let actor, let bottleneck), .callFed(let actor, let bottleneck):
      if case .feeds = self { output.append(UInt8(4)) } else { output.append(UInt8(5)) }
      actor.append(to: &output)
      bottleneck.append(to: &output)
    }
  }

  init(from input: inout ByteReader) throws {
    let kind = try input.number(UInt8.self)
    if kind == 3 {
      var (turn, path) = (try input.number(UInt64.self), [ActorAddress]())
      for _ in try input.listIndices() { path.append(try ActorAddress(from: &input)) }
      self = .probe(path: path, turn: turn)
      return
    }
    if kind == 4 || kind == 5 {
      let (actor, full) = (try ActorAddress(from: &input), try ActorAddress(from: &input))
      self = kind == 4 ? .feeds(actor, bottleneck: full) : .callFed(actor, bottleneck: full)
      return
    }
    let key = IdempotencyKey.ofCall(name: try input.text(), sequence: try input.number())
    let flag = try input.number(UInt8.self) != 0
    switch kind {
    case 0:
      var request = Request(
        actor: try ActorAddress(from: &input), invocation: try Invocation(from: &input), key: key,
        madeAt: try input.number(), isRetry: flag)
      for _ in try input.listIndices() { request.callers.append(try ActorAddress(from: &input)) }
      for _ in try input.listIndices() {
        let name = try input.text()
        request.trace[name] = try input.text()
      }
      self = .call(request)
    case 1: self = .answer(key, try input.smallField(), isFinal: flag)
    case 2:
      let leader = try input.number(UInt32.self)
      self = .redirect(key, leader: leader == 0 ? nil : NodeID(leader), isVoid: flag)
    default: throw ReplicationError(.incompatibleVersion, "the kind \(kind) is unknown")
    }
  }
}
