internal import CycladesStateMachine

/// Runs a read such as SINTER on locked keys of several shards, without logging their values: in the
/// shard of the largest if the others fit one message, and otherwise at the coordinator.
final class OperandRead {
  struct Request: Hashable {
    /// A `combine` with the values of all its keys.
    let call: Call
    /// The shard of the largest, unless that cannot run it.
    let shard: Int?
  }

  private let call: Call
  private let attempt: OpenAttempt
  private let scratch: StoreShard
  private var shard: Int?
  private var operands = ShareRead.Operands()
  private var fetches: [Fetch] = []
  private var fetchedBytes = 0

  init(_ request: Request, _ attempt: OpenAttempt) {
    self.attempt = attempt
    call = request.call
    scratch = StoreShard(scratchFor: attempt.id, attempt.version)
    let all = Array(zip(call.loans.map(\.key), call.values))
    let others = all.filter { key, _ in attempt.table.shard(of: key.rawSpan) != request.shard }
    if !attempt.coordinator.needsUpload(others.reduce(0) { $0 + 2 * Int($1.1.byteCount) }) {
      shard = request.shard
    }
    for (key, value) in shard == nil ? all : others {
      operands.keys.append(key)
      take(value.records)
      if value.number == 0 { continue }
      fetches.append(Fetch(id: attempt.id, number: value.number, keys: [key]))
      fetchedBytes += Int(value.byteCount)
    }
  }

  /// The result of a call that has the records of all its values.
  static func result(ofSmall call: Call, _ attempt: OpenAttempt) -> CallResult {
    OperandRead(Request(call: call, shard: nil), attempt).runHere()
  }

  /// - Parameter room: the memory that the copies may take.
  func start(room: Int, _ done: @escaping (Result<CallResult, StepError>) -> Void) {
    fetchedBytes > max(room, Loan.bytesMax) ? done(.failure(.outOfMemory)) : advance(done)
  }

  private func take(_ records: [UInt8]) {
    if shard == nil { _ = scratch.shard.install(records) } else { operands.values += records }
  }

  private func advance(_ done: @escaping (Result<CallResult, StepError>) -> Void) {
    if let fetch = fetches.popLast() {
      let key = fetch.keys[0]
      return attempt.coordinator.send(fetch, to: attempt.table.shard(of: key.rawSpan)) { [self] in
        guard let answer = try? $0.get() else { return done(.failure($0.error!)) }
        take(answer.records)
        if let next = answer.next { fetches.append(next) }
        advance(done)
      }
    }
    guard let shard else { return done(.success(runHere())) }
    operands.holder = attempt.id
    let read = ShareRead(
      share: Share(commands: call.bytes.encoded), request: attempt.header.ticket.id,
      operands: operands)
    attempt.coordinator.send(read, to: shard) {
      done($0.map { CallResult(reply: Array($0.replies.dropFirst(4))) })
    }
  }

  private func runHere() -> CallResult {
    scratch.shard.scope.borrowed = Set(operands.keys)
    let run = ShareRunner(store: scratch).run(
      Share(commands: call.bytes.encoded), ApplyContext(group: 0, slot: 0, time: attempt.time),
      mayWrite: false)
    return CallResult(
      reply: run.failure ?? Array(run.replies.bytes.dropFirst(4)),
      items: scratch.shard.scope.missing)
  }
}
