internal import CycladesStateMachine

/// Repeats a deferred request that needs no transaction, in the shard that has its keys now: WATCH,
/// SCAN, the attempt of a queued waiter, or one shard's part of DBSIZE or FLUSHDB.
final class ShardRetry {
  private let packed: [UInt8]
  private let program: TransactionProgram
  private let request: UnpackedCommand
  private let origin: Int?
  private let retries: Retries
  private let late: (([UInt8]) -> Void)?
  private let done: TransactionCoordinator.Completion
  private var horizon: (shard: Int, slot: UInt64)?

  /// `nil` for any other request.
  init?(
    _ packed: [UInt8], _ program: TransactionProgram, deferredBy origin: Int?, _ retries: Retries,
    late: (([UInt8]) -> Void)?, _ done: @escaping TransactionCoordinator.Completion
  ) {
    guard program.form == .command else { return nil }
    let command = PackedCommand.command(of: program.commands[0])
    guard
      command == nil || program.isQueuedAttempt || command?.hasKeySpec == false && origin != nil,
      let request = UnpackedCommand(program.commands[0], retries.coordinator.list)
    else { return nil }
    (self.packed, self.program, self.request, self.origin) = (packed, program, request, origin)
    self.retries = retries
    self.late = late
    self.done = {
      retries.coordinator.scheduler.leaveQueues(retries)
      done($0)
    }
  }

  func attempt() {
    guard let table = retries.coordinator.host?.table else { return }
    switch request.header.code {
    case PackedCommand.watchCode, PackedCommand.lastIDsCode:
      let shards = request.words.map { table.shard(of: $0.rawSpan) }
      let keys = Dictionary(grouping: shards.indices) { shards[$0] }
      keys.count > 1
        ? scatter(keys.sorted { $0.key < $1.key }.map(\.value)) : send(to: keys.first?.key ?? 0)
    case PackedCommand.sessionCode, PackedCommand.slotCode:
      let slot = KeySlot(clamping: request.integer(at: 0) ?? 0)
      send(to: table.shard(of: slot), isWrite: request.header.code == PackedCommand.sessionCode)
    case PackedCommand.everyShardCode:
      send(
        to: origin ?? 0,
        isWrite: request.words.last.flatMap(PackedCommand.command)?.isReadOnly != true)
    case _ where request.command?.scope == .scan:
      let slot = request.words.first.flatMap { ScanCursor($0.rawSpan) }?.slot ?? 0
      send(to: table.shard(of: KeySlot(clamping: slot)), isWrite: false)
    case _ where request.keys.allSatisfy({ table.shard(of: $0.rawSpan) == origin }):
      send(to: origin ?? 0, isWrite: request.command?.avoidsLog != true)
    default:
      // The waiter's keys have left the shard whose queue it is in.
      let transaction = Transaction(program, retries, done)
      transaction.late = late
      transaction.start()
    }
  }

  private func send(to shard: Int, isWrite: Bool = true) {
    let coordinator = retries.coordinator
    guard coordinator.host?.isReachable(shard) == true else {
      if !coordinator.scheduler.retry(retries, after: .unreachable, attempt) {
        done(.failed(.notDone(.noLeader)))
      }
      return
    }
    if horizon?.shard != shard { horizon = nil }
    let retry = Retry(
      ticket: retries.ticket, horizon: horizon?.slot ?? .max, command: packed, isWrite: isWrite)
    coordinator.send(retry, to: shard, late: late.map { late in { late((try? $0?.get()) ?? []) } })
    { [self] result in
      switch result {
      case .success(let reply): done(.executed(reply))
      case .failure(.unanswered(let outcome)): done(.failed(outcome))
      case .failure(.pendingWrites(let slot)):
        horizon = horizon ?? (shard, slot)
        if !coordinator.scheduler.retry(retries, after: .conflict, attempt) { done(.timedOut) }
      case .failure(let error):
        // The queue learns its keys from its claim.
        let needs = error == .conflict ? [shard: LockNeed(mode: .use)] : [:]
        coordinator.scheduler.retry(retries, after: error, waitingFor: { needs }, attempt) {
          [self] in done(.timedOut)
        }
      }
    }
  }

  /// Asks each shard about its own keys. The answers need not be of one moment.
  private func scatter(_ groups: [[Int]]) {
    var join = ReplyJoin(.gather, .v2, keyCount: request.words.count)
    var (left, failure) = (groups.count, TransactionResult?.none)
    for keys in groups {
      retries.coordinator.run(request.packed(keys.map { request.words[$0] })) { [self] result in
        if case .executed(let reply) = result {
          join.add(reply.rawSpan, keys: keys)
        } else {
          failure = result
        }
        left -= 1
        guard left == 0 else { return }
        var reply = Reply()
        join.finish(into: &reply)
        // These requests change no key.
        if case .failed(.unknown) = failure { failure = .failed(.notDone(.noLeader)) }
        done(failure ?? .executed(reply.bytes))
      }
    }
  }
}
