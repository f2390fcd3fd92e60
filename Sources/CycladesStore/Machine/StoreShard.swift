internal import CycladesPlanted
public import CycladesStateMachine
internal import CycladesTransport

/// The replicated state machine of one shard: keys, values and expiry times, changed by packed
/// commands.
///
/// It is deterministic, as `StateMachine` requires: a TTL counts from the log
/// time of the entry that sets it, and keys expire by log time, never by a node's clock. Commands
/// follow Redis 7, error messages included. Not thread-safe.
public final class StoreShard: StateMachine, SweepingMachine, SeededMachine {
  private let guardedShard: Guarded<Shard>
  /// An optional chain through it, as in `shard.observers.meter?.end()`, is not inlined and allocates.
  var shard: Shard {
    _read { yield guardedShard.value }
    _modify { yield &guardedShard.value }
  }
  /// The number of replies that exceeded their size limit.
  private(set) var refusedReplies = 0
  let arguments = ArgumentList()
  /// The arguments of a command inside a transaction.
  let inner = ArgumentList()
  /// The arguments of a command inside a session or every-shard wrapper.
  let wrapped = ArgumentList()
  /// Deduplicates the commands of clients that number them.
  var sessions = ClientSessions()
  private let memoryBytesMax: Int
  /// The limit on the size of keys and values while this replica leads; 0 for none.
  package internal(set) var stateBytesMax: UInt64 = 0
  var evictionCounts = (all: 0, led: 0)
  /// The progress of ``restore(_:)``; `nil` before the first part.
  var restorer: SnapshotRestorer?
  /// Records slow commands, if set.
  package var slowLog: SlowLog?
  /// The latest snapshot. The table supports one at a time.
  weak var current: ShardSnapshot?
  /// The copy that another node is reading, if any.
  var download: ShardDownload?
  var replay: LogReplay?
  let participant = TransactionParticipant()

  /// Makes an empty shard.
  ///
  /// - Parameters:
  ///   - seed: seeds the hash table until the log or a snapshot supplies a random seed. It must be
  ///     the same on all replicas of a shard. Clients that know it can choose keys that collide.
  ///   - valueBytesMax: Redis' `proto-max-bulk-len`, at most 1 GiB.
  ///   - memoryBytesMax: the limit on ``usedBytes``, above which commands that may allocate are
  ///     rejected. It must be the same on all replicas of a shard, because it affects what they
  ///     apply.
  ///   - isSpare: whether the shard has no slots until another one is split.
  ///   - isAlone: whether it is the only shard with slots. Until it is split, scripts may then use
  ///     any key.
  public init(
    seed: UInt64, valueBytesMax: Int = 512 << 20, memoryBytesMax: Int = .max, isSpare: Bool = false,
    isAlone: Bool = false
  ) {
    precondition(
      valueBytesMax > 0 && valueBytesMax <= StoreLimits.largestValueByteCount,
      "values have at most 1 GiB")
    var shard = Shard(
      table: Table(seed: seed), valueBytesMax: valueBytesMax, isAlone: isAlone && !isSpare)
    shard.ownership.isOwner = !isSpare
    guardedShard = Guarded(shard)
    self.memoryBytesMax = memoryBytesMax
    participant.attach(to: self)
  }

  package func begin(seed: UInt64) { shard.table.reseed(to: seed) }

  /// The rules by which the next command is applied; see `PackedCommand.upgrade(to:)`.
  public var clusterVersion: ClusterVersion { shard.clusterVersion }

  /// The patterns of `--keep-together` that this shard has committed.
  package var keptPatterns: [[UInt8]] { shard.ownership.assignment.patterns }

  package var decisionCount: Int { participant.decisionCount }

  package var openTransactionCount: Int { participant.openCount }

  /// Says whether any of the transactions that are prepared now is still to be applied; `nil` if there
  /// are none. Those that have stalled do not count.
  package var pendingCommits: (() -> Bool)? {
    let ids = participant.snapshot().activeWriters(at: logTime)
    return ids.isEmpty
      ? nil : { [self] in ids.contains { participant.snapshot().prepared[$0] != nil } }
  }

  /// The number of keys.
  public var keyCount: Int { Int(shard.table.count) }

  /// The number of keys in each database, without the leftovers of migrated slots.
  package var keyCounts: [KeyCounts] {
    (0..<KeyName.databaseCount).map { shard.ownCounts(of: $0) }
  }

  /// The accounted memory of keys, values, their share of the table, and client sessions with their
  /// cached replies. It depends only on the state, so it is the same on all replicas.
  ///
  /// - Complexity: O(1).
  public var usedBytes: Int {
    Int(shard.table.sums.usedBytes) + sessions.byteCount + participant.workspaces.usedBytes
  }

  /// An estimate of a snapshot's size, on the high side.
  public var snapshotByteCount: Int? { usedBytes }

  /// As ``usedBytes``, without the leftovers of migrated slots.
  package var ownBytes: Int {
    guard shard.ownership.isOwner else { return 0 }
    return usedBytes - (shard.ownership.hasLeftoverKeys ? shard.table.departingBytes : 0)
  }

  /// The memory that this replica has actually allocated, including spare capacity and old values
  /// that a snapshot retains.
  package var allocatedBytes: Int { Int(shard.table.allocatedBytes) }

  /// A digest of all keys, values and expiry times. It is equal on replicas that applied the same
  /// entries, and on any shard with the same seed that reached the same state another way.
  ///
  /// - Complexity: O(1).
  public var digest: UInt64 { shard.table.digest }

  /// The digest, by which replicas are compared.
  public var stateDigest: UInt64? { digest ^ participant.digest }

  /// The earliest expiry time of a key, or the next millisecond of log time while expired keys wait
  /// to be removed.
  public var nextDeadline: UInt64? { shard.table.nextDeadline }

  /// The log time of the source shard when slots migrated here.
  public var timeElsewhere: UInt64 { shard.ownership.time }

  /// Advances log time, and expires the keys that are due.
  ///
  /// Expired keys are invisible to commands at once, but each call removes only a bounded number,
  /// so that millions can expire together without a stall. Until they are removed, ``keyCount``,
  /// ``usedBytes`` and ``digest`` include them.
  ///
  /// - Complexity: O(log *n*) for *n* keys with a TTL.
  public func advance(to time: UInt64) {
    if let recent = shard.recentWrites { recent.slot += 1 }
    participant.expire(at: time, from: shard.table.sums.time)
    // A commit needs its keys as they were at prepare, so expired keys are hidden but not removed.
    if participant.holdsExpiredKey(at: max(time, logTime)), !planted("expiryUnderLock") {
      Coverage.mark(.keyExpiredUnderLock)
      return shard.table.takeOver(at: max(time, logTime))
    }
    let count = shard.table.advance(to: time)
    if shard.observers.events.hasInheritedBacklog {
      shard.observers.events.hasInheritedBacklog = hasExpiryBacklog
    }
    if shard.outbox != nil { shard.observers.keyspaceStats.recordExpired(count) }
  }

  /// Frees a few hundred keys, without keyspace events; returns true while more remain.
  public func dismantle() -> Bool {
    dropDownload()
    if shard.table.count > 0 { shard.table.removeAll() }
    return shard.table.sweep()
  }

  /// Frees a few hundred of the keys that FLUSHALL removed.
  package func sweep() -> Bool { shard.table.sweep() || participant.workspaces.sweep() }

  /// Applies a packed command and appends its RESP reply.
  public func apply(_ command: RawSpan, _ context: ApplyContext, reply: inout Reply) {
    if replay?.admits(context.slot) == false { return }
    shard.waiters.beginCommand()
    if let recent = shard.recentWrites { recent.slot = context.slot }
    execute(command, context, mayWrite: true, &reply)
  }

  /// Executes a packed read-only command, and rejects any other.
  public func read(_ query: RawSpan, _ context: ApplyContext, reply: inout Reply) {
    execute(query, context, mayWrite: false, &reply)
  }

  func perform(
    _ bytes: RawSpan, _ context: ApplyContext, mayWrite: Bool, _ reply: inout Reply
  ) {
    // `reply` also holds the replies to earlier commands of the batch, which may be other clients'.
    let isFilled = reply.byteCount > replyBytesMax && !isStep(bytes)
    shard.observers.keyspaceStats.isCounting = !mayWrite || shard.outbox != nil
    if shard.isMoving || !shard.locks.isEmpty,
      !admits(bytes, context, mayWrite: mayWrite, &reply)
    {
      return
    }
    if !isFilled, performPlain(bytes, mayWrite: mayWrite, isFull: isFull, &reply) { return }
    guard let header = PackedCommand.decode(bytes, into: arguments) else {
      return reply.appendError("ERR malformed command")
    }
    if isFilled, Self.isReplySizeUnknown(header.code) {
      return reply.append(.batchRepliesTooLong, clusterVersion)
    }
    shard.table.releaseViews()
    let given = Arguments(bytes, arguments)
    switch header.code {
    case PackedCommand.sessionCode:
      guard mayWrite else { return reply.appendError("ERR a write was sent as a read") }
      let isRange = given.count == 2 && given.integer(0) != given.integer(1)
      let id = sessions.open(
        slot: context.slot, in: clusterVersion.has(.anchoredSessions) ? context.group : nil,
        anchor: isRange ? KeySlot(clamping: Int(clamping: given.integer(0) ?? 0)) : nil)
      reply.appendInteger(Int64(clamping: id))
    case PackedCommand.onceCode:
      guard mayWrite else { return reply.appendError("ERR a write was sent as a read") }
      performOnce(given, context, &reply)
    case PackedCommand.transactionCode:
      guard mayWrite else { return reply.appendError("ERR a write was sent as a read") }
      performTransaction(given, context, header.version, &reply)
    case PackedCommand.moveCode:
      guard mayWrite else { return reply.appendError("ERR a write was sent as a read") }
      performMove(given, context, &reply)
    case PackedCommand.upgradeCode:
      guard mayWrite else { return reply.appendError("ERR a write was sent as a read") }
      guard given.count == 1, let number = given.integer(0).flatMap(UInt32.init(exactly:)) else {
        return reply.appendError("ERR malformed command")
      }
      upgrade(to: ClusterVersion(rawValue: number), &reply)
    case PackedCommand.everyShardCode:
      guard given.count == 2, let header = PackedCommand.decode(given[1], into: wrapped) else {
        return reply.appendError("ERR malformed command")
      }
      perform(header, Arguments(given[1], wrapped), context, mayWrite: mayWrite, &reply)
    case PackedCommand.scriptContextCode:
      performInContext(given, context, mayWrite: mayWrite, &reply)
    case PackedCommand.subscribersCode where mayWrite:
      updateSubscribers(given, context, &reply)
    case PackedCommand.storeScriptCode where mayWrite && given.count == 1:
      reply.appendInteger(shard.scripts.stored.store(given[0], at: context.time) ? 1 : 0)
    case PackedCommand.slotCode:
      appendKeys(given, &reply)
    case PackedCommand.downloadCode where !mayWrite:
      appendDownloadPart(given, &reply)
    case PackedCommand.lastIDsCode:
      shard.appendLastIDs(given, &reply)
    case PackedCommand.evictCode:
      guard mayWrite else { return reply.appendError("ERR a write was sent as a read") }
      evict(given, isConditional: false, &reply)
    case PackedCommand.evictUnchangedCode where mayWrite:
      evict(given, isConditional: true, &reply)
    case PackedCommand.offerCode where !mayWrite:
      appendOffer(given, &reply)
    case PackedCommand.watchCode:
      guard mayWrite else { return reply.appendError("ERR a write was sent as a read") }
      shard.watch(given, at: context.time, &reply)
    default:
      perform(
        header, given, context, mayWrite: mayWrite, room: isFilled ? Self.lastReplyBytesMax : .max,
        &reply)
    }
  }

  /// Whether the size of the reply is only known after the command has taken effect.
  private static func isReplySizeUnknown(_ code: UInt16) -> Bool {
    switch code {
    case PackedCommand.onceCode, PackedCommand.transactionCode, PackedCommand.everyShardCode,
      PackedCommand.slotCode:
      true
    default: Command.coded(code)?.flags.contains(.script) == true
    }
  }

  /// The reply limit of a command once the earlier replies of its batch have used up theirs.
  private static let lastReplyBytesMax = 4096

  /// Executes one data command, whose reply may take at most `room` bytes.
  func perform(
    _ header: PackedCommand.Header, _ arguments: Arguments, _ context: ApplyContext,
    mayWrite: Bool, room: Int = .max, _ reply: inout Reply
  ) {
    guard let command = Command.coded(header.code), command.clusterVersion <= clusterVersion,
      let run = command.run
    else {
      return reply.appendError("ERR command \(header.code) is not known to this version")
    }
    guard command.accepts(argumentCount: arguments.count + 1) else {
      return reply.appendWrongArity(command)
    }
    guard mayWrite || command.isReadOnly else {
      return reply.appendError("ERR a write was sent as a read")
    }
    if command.flags.contains(.denyOOM), isFull {
      return reply.appendOutOfMemory()
    }
    if command.flags.contains(.denyOOM), hasLongKey(command, arguments) {
      return reply.append(.keyTooLong, clusterVersion)
    }
    let call = Invocation(
      command: command, arguments: arguments,
      time: Int64(clamping: max(context.time, shard.ownership.time)),
      slot: context.slot, version: header.version, isLogged: mayWrite,
      hasWaited: header.hasWaited,
      isShortOfMemory: command.flags.contains(.script) && (header.isShortOfMemory || isFull),
      database: header.database)
    let isScript = command.flags.contains(.script)
    // A read has no log entry to state the limit, which also bounds the memory of a script.
    let stated = EntryBound(isScript && !mayWrite ? stateBytesMax : context.stateBytesMax)
    if let limit = stated.commandBytes, outgrows(limit, command, arguments) {
      return reply.appendOutOfMemory()
    }
    shard.bytesMax = min(memoryBytesMax, stated.bytesMax(from: shard.table.sums.usedBytes))
    if command.isReadOnly, shard.observers.keyspaceStats.isCounting {
      countLookups(command, arguments)
    }
    shard.notifyLookups(call)
    let start = reply.limitNext(min(room, replyBytesMax))
    let started = slowLog?.begin(command)
    let hasCheckpoint = isScript && shard.beginCheckpoint()
    run(&shard, call, &reply)
    if reply.endLimit(start) {
      refuseReply(&reply)
      if isScript { shard.checkpoint?.isStopped = true }
    }
    if hasCheckpoint { shard.endCheckpoint() }
    if let started { slowLog?.note(call, since: started, script: shard.scripts.context?.stored) }
  }

  private func hasLongKey(_ command: Command, _ arguments: borrowing Arguments) -> Bool {
    guard arguments.bytes.byteCount > StoreLimits.keyBytesMax else { return false }
    for position in command.keyPositions(ofPacked: arguments)
    where arguments[position].byteCount > StoreLimits.keyBytesMax { return true }
    return false
  }

  /// The reply limit of one command or a whole transaction: the largest value and a margin. A batch
  /// shares one reply buffer; once that holds this much, later commands get only
  /// `lastReplyBytesMax`, or are rejected.
  var replyBytesMax: Int { shard.valueBytesMax + (1 << 20) }

  /// The reply space that each command of a transaction is guaranteed: enough for an integer.
  private static let leastReplyBytesMax = 64

  /// Replaces a reply that exceeded its limit with an error. A pop then leaves its elements in
  /// place.
  private func refuseReply(_ reply: inout Reply) {
    refusedReplies += 1
    reply.append(.replyTooLong, clusterVersion)
  }

  /// The bytes by which the data may grow in a log entry, beyond what is staged.
  func room(_ context: ApplyContext) -> Int {
    let stated = EntryBound(context.stateBytesMax).bytesMax(from: shard.table.sums.usedBytes)
    // The leader's limit follows its memory, which includes staged values.
    return min(memoryBytesMax - usedBytes, stated - Int(shard.table.sums.usedBytes))
  }

  var isFull: Bool {
    memoryBytesMax < .max && usedBytes > memoryBytesMax && !shard.scope.isCommitting
  }

  /// Executes a session's command unless it is a duplicate; see ``ClientSessions``.
  private func performOnce(_ parts: Arguments, _ context: ApplyContext, _ reply: inout Reply) {
    guard parts.count == 4, let number = CommandNumber(parts),
      let header = PackedCommand.decode(parts[3], into: wrapped)
    else { return reply.appendError("ERR malformed command") }
    switch sessions.admit(number, slot: context.slot) {
    case .perform:
      let start = reply.byteCount
      let given = Arguments(parts[3], wrapped)
      if header.code == PackedCommand.transactionCode {
        performTransaction(given, context, header.version, &reply)
      } else {
        perform(header, given, context, mayWrite: true, &reply)
      }
      if shard.deferral == nil { sessions.record(number, reply: Array(reply.bytes[start...])) }
    case .replay(let earlier):
      reply.append(contentsOf: earlier)
    case .refuse(let error):
      reply.append(error, clusterVersion)
    }
  }
}

// MARK: - Transactions

extension StoreShard {
  /// Executes a transaction (`TransactionBuilder` has the format) if no watched key has changed.
  /// Executes none of it if it is malformed, out of memory or over the work budget. From cluster
  /// version 3, it is undone if it reaches that budget, or one of its scripts a limit, on the way.
  private func performTransaction(
    _ parts: Arguments, _ context: ApplyContext, _ version: RESPVersion, _ reply: inout Reply
  ) {
    guard parts.count > 0, let watched = parts.integer(0), watched >= 0,
      watched <= Int64((parts.count - 1) / 2)
    else { return reply.appendError("ERR malformed transaction") }
    let first = 1 + 2 * Int(watched)
    var (isLarger, isTooMuch, mayStop) = (false, false, false)
    var budget = WorkBudget()
    for index in first..<parts.count {
      guard let header = PackedCommand.decode(parts[index], into: inner),
        let command = Command.coded(header.code)?.known(at: clusterVersion), command.run != nil,
        command.accepts(argumentCount: inner.count + 1)
      else { return reply.appendError("ERR malformed transaction") }
      isLarger = isLarger || command.flags.contains(.denyOOM)
      let cost = cost(of: command, Arguments(parts[index], inner), in: header.database)
      if !budget.admits(cost) { isTooMuch = true }
      mayStop = mayStop || Shard.mayBeCostly(command) || command.growth != nil
    }
    if isLarger, isFull {
      return reply.appendError(
        "EXECABORT Transaction discarded because of: "
          + "OOM command not allowed when used memory > 'maxmemory'.")
    }
    for index in stride(from: 1, to: first, by: 2) {
      let now = shard.version(ofWatched: parts[index], at: context.time)
      guard now != nil, now == parts.integer(index + 1) else {
        return reply.appendNullArray(version)
      }
    }
    if isTooMuch {
      return reply.append(.transactionTooCostly, clusterVersion)
    }
    let hasCheckpoint = mayStop && shard.beginCheckpoint()
    defer { if hasCheckpoint { shard.endCheckpoint() } }
    let start = reply.byteCount
    var end = start + replyBytesMax
    reply.appendArray(parts.count - first)
    budget = WorkBudget()
    for index in first..<parts.count {
      guard let header = PackedCommand.decode(parts[index], into: inner),
        let command = Command.coded(header.code)
      else { preconditionFailure("a command was decoded before") }
      let arguments = Arguments(parts[index], inner)
      // Earlier commands of the transaction may have raised its cost.
      guard budget.admits(cost(of: command, arguments, in: header.database)) else {
        if hasCheckpoint {
          shard.checkpoint?.isStopped = true
          reply.keepFirst(start)
          return reply.append(.transactionTooCostly, clusterVersion)
        }
        reply.append(.transactionBudgetSpent, clusterVersion)
        continue
      }
      let room = max(end - reply.byteCount, Self.leastReplyBytesMax)
      let before = (shard.scripts.spentBytes, refusedReplies, reply.byteCount)
      perform(header, arguments, context, mayWrite: true, room: room, &reply)
      if shard.checkpoint?.isStopped == true {
        return reply.abortTransaction(from: start, errorStart: before.2)
      }
      if !hasCheckpoint { budget.take(script: shard.scripts.spentBytes - before.0) }
      // The reply was built and discarded. Charge for that, so that it cannot repeat indefinitely.
      if refusedReplies != before.1 { end -= room / 4 }
    }
  }

  /// The bytes that a command may have to scan or zero-fill; see `CommandCost`.
  func cost(of command: Command, _ arguments: Arguments, in database: Int) -> Int {
    guard Shard.mayBeCostly(command) || command.growth != nil else { return 0 }
    let call = Invocation(
      command: command, arguments: arguments, time: 0, slot: 0, version: .v2, isLogged: true,
      database: database)
    return shard.cost(of: call) + shard.growth(by: call)
  }
}

/// Limits the bytes of keys and values that the commands of one transaction may scan. A transaction
/// blocks its shard on every replica, and again whenever the log is replayed.
struct WorkBudget {
  private var left = 1 << 30

  /// Charges a command's cost; returns false if the budget was already spent. So one command may
  /// cost as much as it would outside a transaction, and a free command is always admitted.
  mutating func admits(_ cost: Int) -> Bool {
    guard cost == 0 || left > 0 else { return false }
    left -= cost
    return true
  }

  /// Before cluster version 3, charges a script after it has run, at a discount: its cost could not
  /// be known beforehand, and exhausting the budget now would leave the transaction half executed.
  mutating func take(script cost: Int) { left -= cost / 3 }
}

// MARK: - Slots

extension StoreShard {
  /// The keys of one slot, or their number; see `PackedCommand.keys(in:limit:)`.
  private func appendKeys(_ parts: Arguments, _ reply: inout Reply) {
    guard parts.count == 2, let number = parts.integer(0), let limit = parts.integer(1),
      let slot = UInt16(exactly: number).flatMap(KeySlot.init(rawValue:))
    else { return reply.appendError("ERR malformed command") }
    var keys = Reply()
    var count: Int64 = 0
    _ = shard.table.scan(from: 0, count: .max) { key, _ in
      guard KeySlot(key) == slot, KeyName.database(of: key) == 0, limit < 0 || count < limit else {
        return
      }
      count += 1
      if limit >= 0 { keys.appendBulk(key) }
    }
    if limit < 0 { return reply.appendInteger(count) }
    reply.appendArray(Int(count))
    reply.append(contentsOf: keys.bytes)
  }
}
