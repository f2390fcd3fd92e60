import CycladesReplication
import CycladesState

/// The machine of one group of a sharded cluster: a `TypedMachine` that answers `GroupQuery`s.
final class ShardMachine<State: ReplicatedState>: StateMachine, AppMachine {
  /// What the machine needs of its node.
  struct Environment {
    /// The largest state that is sent to a node without a replica.
    var stateBytesMax: Int
    var report: (_ group: UInt32) -> GroupReport?
    var runClosures: (_ ticket: UInt64, State) -> Void = { _, _ in }
  }

  let typed: TypedMachine<State>
  private let environment: Environment
  /// The size of a state that was too large to send, and the log time until which it is assumed to
  /// be so still. Otherwise each read would stall the reactor to encode it.
  private var oversize = (byteCount: 0, until: UInt64(0))

  init(_ typed: TypedMachine<State>, _ environment: Environment) {
    self.typed = typed
    self.environment = environment
  }

  func read(_ query: RawSpan, _ context: ApplyContext, reply: inout Reply) {
    guard failure == nil else {
      return GroupQuery.append(.failure(.stopped(by: failure)), to: &reply)
    }
    var input = ByteReader(query)
    let kind = input.read(UInt8.self).flatMap(GroupQuery.init)
    if kind == .closure, let ticket = input.read(UInt64.self) {
      environment.runClosures(ticket, typed.state)
      return GroupQuery.append(.success([]), to: &reply)
    }
    let body = input.read(byteCount: input.remainingCount) ?? []
    do {
      GroupQuery.append(.success(try answer(kind, body, context)), to: &reply)
    } catch {
      let error = ReplicationError(.notDone, "shard \(context.group) was not read: \(error)")
      GroupQuery.append(.failure(error), to: &reply)
    }
  }

  private func answer(_ kind: GroupQuery?, _ body: [UInt8], _ context: ApplyContext) throws
    -> [UInt8]
  {
    switch kind {
    case .state: return try encodedState(at: context.time)
    case .typed:
      if let state = typed.state as? any QueryableState {
        let answer = try state.answer(encoded: body)
        if answer.count <= environment.stateBytesMax { return answer }
        throw tooLarge("the answer", answer.count, advice: "ask for less")
      }
    case .report:
      if let report = environment.report(context.group) {
        return try GroupReport.codec.encode(report)
      }
    case .closure, nil: break
    }
    throw ReplicationError(.notDone, "its leader does not know this query; upgrade that node")
  }

  private func encodedState(at time: UInt64) throws -> [UInt8] {
    if time >= oversize.until {
      let bytes = try State.stateCodec.encode(typed.state)
      if bytes.count <= environment.stateBytesMax { return bytes }
      oversize = (bytes.count, time + 10_000)
    }
    throw tooLarge(
      "this node has no replica of it, and its state", oversize.byteCount,
      advice: "use a query, or read at a node that holds the shard")
  }

  private func tooLarge(_ subject: String, _ byteCount: Int, advice: String) -> ReplicationError {
    ReplicationError(
      .notDone,
      "\(subject) has \(byteCount) bytes, more than the \(environment.stateBytesMax) that may be "
        + "sent (`commandBytesMax`); \(advice)")
  }

  func apply(_ command: RawSpan, _ context: ApplyContext, reply: inout Reply) {
    typed.apply(command, context, reply: &reply)
  }

  var failure: ReplicationError? { typed.failure }
  var nextDeadline: UInt64? { typed.nextDeadline }
  var stateDigest: UInt64? { typed.stateDigest }
  var snapshotByteCount: Int? { typed.snapshotByteCount }
  func advance(to time: UInt64) { typed.advance(to: time) }
  func snapshot() -> any SnapshotSource { typed.snapshot() }
  func restore(_ part: RawSpan) throws { try typed.restore(part) }

  var appVersion: Int { typed.appVersion }
  var changeCount: UInt64 { typed.changeCount }
  var encodedByteCount: Int { typed.encodedByteCount }
  func begin(appVersion: Int) { typed.begin(appVersion: appVersion) }
  func halt(_ error: ReplicationError) { typed.halt(error) }
  func encodedState() throws(ReplicationError) -> [UInt8] { try typed.encodedState() }
  func replaceState(with encoded: [UInt8]) throws { try typed.replaceState(with: encoded) }

  func checkedSnapshot() throws(ReplicationError) -> any SnapshotSource {
    try typed.checkedSnapshot()
  }
}
