import CycladesOperations
import CycladesReplication
import CycladesState

/// Answers the `GroupQuery`s to the machines of one group.
final class QueryHandler<State: ReplicatedState> {
  /// The largest state or answer that is sent.
  private let bytesMax: Int
  private let backups: BackupSource?
  private let group: UInt32
  private let report: (_ group: UInt32) -> GroupReport?
  /// The log time until which a state that was too large to send is assumed to be so still.
  /// Otherwise each read would stall the reactor to encode it.
  private var oversizeUntil: UInt64 = 0

  init(
    bytesMax: Int, backups: BackupSource? = nil, group: UInt32 = 0,
    report: @escaping (_ group: UInt32) -> GroupReport?
  ) {
    self.bytesMax = bytesMax
    self.backups = backups
    self.group = group
    self.report = report
  }

  func serving(_ machine: TypedMachine<State>) -> TypedMachine<State> {
    machine.answer = { GroupQuery.append(self.answer($1, $0, $2), to: &$3) }
    return machine
  }

  private func answer(_ query: RawSpan, _ machine: TypedMachine<State>, _ context: ApplyContext)
    -> Result<[UInt8], ReplicationError>
  {
    if let failure = machine.failure { return .failure(.stopped(by: failure)) }
    var input = ByteReader(query)
    let kind = input.read(UInt8.self).flatMap(GroupQuery.init)
    let body = input.read(byteCount: input.remainingCount) ?? []
    return Result { try answer(kind, body, machine, context) }.mapError {
      ReplicationError(.notDone, "shard \(context.group) was not read: \($0)")
    }
  }

  private func answer(
    _ kind: GroupQuery?, _ body: [UInt8], _ machine: TypedMachine<State>, _ context: ApplyContext
  ) throws -> [UInt8] {
    switch kind {
    case .state: return try encodedState(of: machine, at: context.time)
    case .typed:
      if let state = machine.state as? any QueryableState {
        let answer = try state.answer(encoded: body)
        if answer.count <= bytesMax { return answer }
        throw tooLarge("the answer has \(answer.count) bytes", advice: "ask for less")
      }
    case .report:
      if let report = report(context.group) { return try GroupReport.codec.encode(report) }
    case .backup: if let backups { return try backups.answer(body, machine, in: group, context) }
    case nil: break
    }
    throw ReplicationError(.notDone, "its leader does not know this query; upgrade that node")
  }

  /// Answers a query to a `ShardGroup` itself, or to a shard that has left it.
  func answer(withoutShard query: RawSpan, _ context: ApplyContext) -> Result<
    [UInt8], ReplicationError
  > {
    switch query.littleEndianInteger(as: UInt8.self).flatMap(GroupQuery.init) {
    case .report:
      if let bytes = try? report(context.group).map(GroupReport.codec.encode) {
        return .success(bytes)
      }
    case .backup: return .success(BackupSource.askAgain)
    default: break
    }
    return .failure(ReplicationError(.notDone, "group \(context.group) does not hold the shard"))
  }

  private func encodedState(of machine: TypedMachine<State>, at time: UInt64) throws -> [UInt8] {
    if time >= oversizeUntil {
      if let bytes = try machine.encodedState(atMost: bytesMax) { return bytes }
      oversizeUntil = time + 10_000
    }
    throw tooLarge(
      "this node has no replica of it, and its state has at least \(machine.encodedByteCount) bytes",
      advice: "use a query, or read at a node that holds the shard")
  }

  private func tooLarge(_ size: String, advice: String) -> ReplicationError {
    ReplicationError(
      .notDone, "\(size), more than the \(bytesMax) that may be sent (`commandBytesMax`); \(advice)"
    )
  }
}
