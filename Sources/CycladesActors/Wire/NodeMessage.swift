import CycladesState

/// What runtimes tell each other about a shard, beside calls. Calls and these messages may be lost, but
/// are never duplicated.
enum NodeMessage: Sendable {
  /// An encoded `CallResult`. It `isFinal` if it was committed.
  case answer(CallID, SmallBytes, isFinal: Bool)
  /// The node does not lead. The attempt `isVoid` if it can no longer take effect.
  case redirect(CallID, leader: NodeID?, isVoid: Bool)
  /// Each actor of the path awaits the next. `turn` is the first one's.
  case probe(path: [ActorAddress], turn: UInt64)
  /// The messages of an actor keep feeding a full mailbox; see `Backpressure`.
  case feeds(ActorAddress, bottleneck: ActorAddress)
  /// A call that an actor's method awaits has fed a full mailbox.
  case callFed(ActorAddress, bottleneck: ActorAddress)
  /// Asks whether a call is in progress, which the node confirms as `pending`, or else redirects.
  case inquiry(CallID)
  case pending(CallID)
  /// Whether the sender has reached `storedBytesMax`.
  case memory(isFull: Bool)
  /// Whether the sender raises a `StorageBudget.Alarm`.
  case alarm(UInt8, isRaised: Bool)
  /// Has the node count the outdated states of its replica again. It needs cluster version 9.
  case recount(UInt64)

  /// The call to whose caller it goes, if it does.
  var answeredCall: CallID? {
    switch self {
    case .answer(let id, _, _), .redirect(let id, _, _), .pending(let id): id
    default: nil
    }
  }

  func append(to output: inout Reply) {
    func begin(_ kind: UInt8, _ id: CallID, _ flag: Bool) {
      output.append(kind)
      id.append(to: &output)
      output.append(UInt8(flag ? 1 : 0))
    }
    switch self {
    case .answer(let id, let result, let isFinal):
      begin(1, id, isFinal)
      output.append(field: result)
    case .redirect(let id, let leader, let isVoid):
      begin(2, id, isVoid)
      output.append(littleEndian: leader?.rawValue ?? 0)
    case .inquiry(let id):
      output.append(UInt8(6))
      id.append(to: &output)
    case .pending(let id):
      output.append(UInt8(7))
      id.append(to: &output)
    case .memory(let isFull):
      output.append(UInt8(8))
      output.append(UInt8(isFull ? 1 : 0))
    case .alarm(let alarm, let isRaised):
      output.append(contentsOf: [9, alarm, isRaised ? 1 : 0] as [UInt8])
    case .recount(let id):
      output.append(UInt8(10))
      output.append(littleEndian: id)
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

  init(kind: UInt8, from input: inout ByteReader) throws {
    switch kind {
    case 1:
      let (id, isFinal) = (try CallID(from: &input), try input.number(UInt8.self) != 0)
      self = .answer(id, try input.smallField(), isFinal: isFinal)
    case 2:
      let (id, isVoid) = (try CallID(from: &input), try input.number(UInt8.self) != 0)
      let leader = try input.number(UInt32.self)
      self = .redirect(id, leader: leader == 0 ? nil : NodeID(leader), isVoid: isVoid)
    case 3:
      var (turn, path) = (try input.number(UInt64.self), [ActorAddress]())
      for _ in try input.listIndices() { path.append(try ActorAddress(from: &input)) }
      self = .probe(path: path, turn: turn)
    case 4: self = try .feeds(ActorAddress(from: &input), bottleneck: ActorAddress(from: &input))
    case 5: self = try .callFed(ActorAddress(from: &input), bottleneck: ActorAddress(from: &input))
    case 6: self = .inquiry(try CallID(from: &input))
    case 7: self = .pending(try CallID(from: &input))
    case 8: self = .memory(isFull: try input.number(UInt8.self) != 0)
    case 9: self = try .alarm(input.number(), isRaised: input.number(UInt8.self) != 0)
    case 10: self = .recount(try input.number())
    default: throw ReplicationError(.incompatibleVersion, "the kind \(kind) is unknown")
    }
  }
}
