public import CycladesReplication
internal import CycladesTransport

/// The replicated state of one shard: keys, values and deadlines, changed by packed commands.
///
/// Deterministic as ``CycladesReplication/StateMachine`` demands: relative times count from the log
/// time of the entry that holds the command, and a key ends when log time reaches its deadline,
/// never by a node's clock. Commands follow Redis 7, their texts included. Not thread-safe.
public final class StoreShard: StateMachine, SweepingMachine, SeededMachine {
  private let guardedShard: Guarded<Shard>
  var shard: Shard {
    _read { yield guardedShard.value }
    _modify { yield &guardedShard.value }
  }
  /// How many replies were longer than they may be.
  private var refusedReplies = 0
  let arguments = ArgumentList()
  /// The arguments of a transaction's command.
  let inner = ArgumentList()
  /// The arguments of a command that is to be carried out once.
  let wrapped = ArgumentList()
  /// Of clients that number their commands.
  var sessions = ClientSessions()
  private let memoryBytesMax: Int
  /// What keys and values may come to where this replica leads; 0 is without a bound.
  package internal(set) var stateBytesMax: UInt64 = 0
  /// What `valueBytesMax` may be at most.
  static let largestValueByteCount = 1 << 30
  /// The longest element of a collection: a snapshot's part, and one that moves to another shard, holds at
  /// least one whole.
  package static let elementBytesMax = 32 << 20
  /// What ``restore(_:)`` still expects; `nil` before the first part.
  var restoration: Restoration?
  /// Told of what takes long, where somebody wants to know.
  package var slowLog: SlowLog?
  /// The snapshot that was begun last: the table has one at a time.
  weak var current: ShardSnapshot?

  /// Makes an empty shard.
  ///
  /// - Parameters:
  ///   - seed: of the hash table, until the log or a snapshot brings one that was drawn at random; must be
  ///     the same for all replicas of a shard. Clients who know the seed can choose keys that collide.
  ///   - valueBytesMax: Redis' `proto-max-bulk-len`, at most 1 GiB.
  ///   - memoryBytesMax: what ``usedBytes`` may reach; above it commands that may need more are
  ///     refused. Must be the same for all replicas of a shard, for it decides what they apply.
  ///   - isSpare: whether the shard has no slots until another one is split.
  ///   - isAlone: whether it is the only one with slots, until it is split: then scripts may use any key.
  public init(
    seed: UInt64, valueBytesMax: Int = 512 << 20, memoryBytesMax: Int = .max, isSpare: Bool = false,
    isAlone: Bool = false
  ) {
    precondition(
      valueBytesMax > 0 && valueBytesMax <= Self.largestValueByteCount, "values have at most 1 GiB")
    var shard = Shard(
      table: Table(seed: seed), valueBytesMax: valueBytesMax, isAlone: isAlone && !isSpare)
    shard.custody.isOwner = !isSpare
    guardedShard = Guarded(shard)
    self.memoryBytesMax = memoryBytesMax
  }

  package func begin(seed: UInt64) { shard.table.draw(seed: seed) }

  /// The rules by which the next command is applied; see ``PackedCommand/upgrade(to:)``.
  public var clusterVersion: ClusterVersion { shard.clusterVersion }

  /// The number of keys.
  public var keyCount: Int { Int(shard.table.count) }

  /// The number of keys of each database; none that another shard has as well, while slots move.
  package var keyCounts: [KeyCounts] {
    (0..<KeyName.databaseCount).map { shard.ownCounts(of: $0) }
  }

  /// The bytes that keys and values take with their share of the table, and sessions of clients with
  /// the replies kept for them: a function of the state alone, the same on all replicas.
  ///
  /// - Complexity: O(1).
  public var usedBytes: Int { Int(shard.table.sums.usedBytes) + sessions.byteCount }

  /// Rather more than a snapshot has.
  public var snapshotByteCount: Int? { usedBytes }

  /// As ``usedBytes``, without what another shard has as well, while slots move.
  package var ownBytes: Int {
    guard shard.custody.isOwner else { return 0 }
    return usedBytes - (shard.custody.hasRemains ? shard.table.departingBytes : 0)
  }

  /// The bytes of memory that this replica really has for its state, what values may grow into and
  /// what a snapshot keeps included.
  public var allocatedBytes: Int { Int(shard.table.allocatedBytes) }

  /// A digest of all keys, values and deadlines; equal on replicas that applied the same entries,
  /// and on any shard of the same seed that came to the same state in another way.
  ///
  /// - Complexity: O(1).
  public var digest: UInt64 { shard.table.digest }

  /// The digest, by which replicas are compared.
  public var stateDigest: UInt64? { digest }

  /// The earliest deadline of a key, or the next millisecond of log time while keys that ended wait
  /// to be removed.
  public var nextDeadline: UInt64? { shard.table.nextDeadline }

  /// The time of the shard's log from which slots came here.
  public var timeElsewhere: UInt64 { shard.custody.time }

  /// Lets the keys end whose deadline log time has reached.
  ///
  /// When millions end at one moment, they are gone at once for every command, and a bounded number
  /// of them is removed per call, so that nothing stalls; until then ``keyCount``, ``usedBytes`` and
  /// ``digest`` reckon with them.
  ///
  /// - Complexity: O(log *n*) for *n* keys with a deadline.
  public func advance(to time: UInt64) {
    let count = shard.table.advance(to: time)
    if shard.outbox != nil { shard.keyUse.ended(count) }
  }

  /// Frees some hundred keys, with no word to those who watch them; true while there are more.
  public func dismantle() -> Bool {
    if shard.table.count > 0 { shard.table.removeAll() }
    return shard.table.sweep()
  }

  /// Frees some hundred keys that FLUSHALL has removed.
  package func sweep() -> Bool { shard.table.sweep() }

  /// Applies a packed command and appends its RESP reply.
  public func apply(_ command: RawSpan, _ context: ApplyContext, reply: inout Reply) {
    perform(command, context, mayWrite: true, &reply)
  }

  /// Answers a packed read-only command; any other is refused.
  public func read(_ query: RawSpan, _ context: ApplyContext, reply: inout Reply) {
    perform(query, context, mayWrite: false, &reply)
  }

  private func perform(
    _ bytes: RawSpan, _ context: ApplyContext, mayWrite: Bool, _ reply: inout Reply
  ) {
    // It has the replies to commands of others, too, that came at the same moment.
    let isFilled = reply.byteCount > replyBytesMax && !isStep(bytes)
    shard.keyUse.isCounting = !mayWrite || shard.outbox != nil
    if shard.isMoving, !admits(bytes, context, mayWrite: mayWrite, &reply) { return }
    if !isFilled, performPlain(bytes, mayWrite: mayWrite, isFull: isFull, &reply) { return }
    guard let header = PackedCommand.decode(bytes, into: arguments) else {
      return reply.appendError("ERR malformed command")
    }
    if isFilled, Self.answersAtEnd(header.code) {
      return reply.appendError(
        "ERR the replies to commands sent together are too long: ask for less at a time")
    }
    let given = Arguments(bytes, arguments)
    switch header.code {
    case PackedCommand.sessionCode:
      guard mayWrite else { return reply.appendError("ERR a write was sent as a read") }
      reply.appendInteger(Int64(clamping: sessions.open(slot: context.slot)))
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
      shard.clusterVersion = max(shard.clusterVersion, ClusterVersion(rawValue: number))
      reply.appendOK()
    case PackedCommand.wideCode:
      guard given.count == 2, let header = PackedCommand.decode(given[1], into: wrapped) else {
        return reply.appendError("ERR malformed command")
      }
      perform(header, Arguments(given[1], wrapped), context, mayWrite: mayWrite, &reply)
    case PackedCommand.slotCode:
      appendKeys(given, &reply)
    case PackedCommand.endsCode:
      shard.appendEnds(given, &reply)
    case PackedCommand.evictCode:
      guard mayWrite else { return reply.appendError("ERR a write was sent as a read") }
      shard.evict(given, &reply)
    case PackedCommand.watchCode:
      guard mayWrite else { return reply.appendError("ERR a write was sent as a read") }
      shard.watch(given, at: context.time, &reply)
    default:
      perform(
        header, given, context, mayWrite: mayWrite, room: isFilled ? Self.lastReplyBytesMax : .max,
        &reply)
    }
  }

  /// Whether it is known only when something is done how long its reply is.
  private static func answersAtEnd(_ code: UInt16) -> Bool {
    switch code {
    case PackedCommand.onceCode, PackedCommand.transactionCode, PackedCommand.wideCode,
      PackedCommand.slotCode:
      true
    default: Command.coded(code)?.flags.contains(.script) == true
    }
  }

  /// What a command may answer behind others whose replies are long together.
  private static let lastReplyBytesMax = 4096

  /// Carries out one data command, whose reply may have `room` bytes at the most.
  private func perform(
    _ header: PackedCommand.Header, _ arguments: Arguments, _ context: ApplyContext,
    mayWrite: Bool, room: Int = .max, _ reply: inout Reply
  ) {
    guard let command = Command.coded(header.code), let run = command.run else {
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
      return reply.appendError("ERR a key may have 512 KiB, and this one has more")
    }
    let call = Invocation(
      command: command, arguments: arguments,
      time: Int64(clamping: max(context.time, shard.custody.time)),
      slot: context.slot, version: header.version, isLogged: mayWrite,
      hasWaited: header.hasWaited,
      isShortOfMemory: command.flags.contains(.script) && (header.isShortOfMemory || isFull),
      database: header.database)
    shard.bytesMax = min(
      memoryBytesMax,
      context.stateBytesMax > 0 ? Int(clamping: context.stateBytesMax) : Shard.boundless)
    if command.isReadOnly, shard.keyUse.isCounting { countLookups(command, arguments) }
    let start = reply.limitNext(min(room, replyBytesMax))
    let started = slowLog?.begin(command)
    run(&shard, call, &reply)
    if let started { slowLog?.note(call, since: started) }
    if reply.endLimit(start) { refuseReply(&reply) }
  }

  /// A key and one element have to fit into the largest command when a shard is split, wherever the element
  /// came from.
  static let keyBytesMax = 512 << 10

  private func hasLongKey(_ command: Command, _ arguments: borrowing Arguments) -> Bool {
    for position in command.keyPositions(ofPacked: arguments)
    where arguments[position].byteCount > Self.keyBytesMax { return true }
    return false
  }

  /// What one command may answer, or all of a transaction, in bytes: the longest value and then some. Commands
  /// that are sent together are answered together: when those before it took as much, none is carried out.
  private var replyBytesMax: Int { shard.valueBytesMax + (1 << 20) }

  /// What each command of a transaction may answer, whatever those before it did: enough for a number.
  private static let leastReplyBytesMax = 64

  /// In place of a reply that no memory may be large enough for. What is popped stays where it is.
  private func refuseReply(_ reply: inout Reply) {
    refusedReplies += 1
    reply.appendError(
      "ERR the reply is longer than the longest value may be; ask for less at a time")
  }

  private var isFull: Bool { usedBytes > memoryBytesMax }

  /// Carries a numbered command of a session out, unless it was before; ``ClientSessions`` has why.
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
      sessions.record(number, reply: Array(reply.bytes[start...]))
    case .replay(let earlier):
      reply.append(contentsOf: earlier)
    case .refuse(let text):
      reply.appendError(text)
    }
  }
}

// MARK: - Transactions

extension StoreShard {
  /// Carries out the commands of a transaction (``TransactionBuilder`` has the form) when all watched
  /// keys are as they were; nothing of it when it is malformed, out of memory, too much, or in vain.
  private func performTransaction(
    _ parts: Arguments, _ context: ApplyContext, _ version: RESPVersion, _ reply: inout Reply
  ) {
    guard parts.count > 0, let watched = parts.integer(0), watched >= 0,
      watched <= Int64((parts.count - 1) / 2)
    else { return reply.appendError("ERR malformed transaction") }
    let first = 1 + 2 * Int(watched)
    var (isLarger, isTooMuch) = (false, false)
    var allowance = Allowance()
    for index in first..<parts.count {
      guard let header = PackedCommand.decode(parts[index], into: inner),
        let command = Command.coded(header.code), command.run != nil,
        command.accepts(argumentCount: inner.count + 1)
      else { return reply.appendError("ERR malformed transaction") }
      isLarger = isLarger || command.flags.contains(.denyOOM)
      let cost = cost(of: command, Arguments(parts[index], inner), in: header.database)
      if !allowance.admits(cost) { isTooMuch = true }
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
      return reply.appendError(
        "EXECABORT Transaction discarded: its commands go through more data than those of one may")
    }
    var end = reply.byteCount + replyBytesMax
    reply.appendArray(parts.count - first)
    allowance = Allowance()
    for index in first..<parts.count {
      guard let header = PackedCommand.decode(parts[index], into: inner),
        let command = Command.coded(header.code)
      else { preconditionFailure("a command was decoded before") }
      let arguments = Arguments(parts[index], inner)
      // Those before it may have made it more than it was.
      guard allowance.admits(cost(of: command, arguments, in: header.database)) else {
        reply.appendError(
          "ERR the commands of the transaction go through more data than those of one may")
        continue
      }
      let room = max(end - reply.byteCount, Self.leastReplyBytesMax)
      let before = (shard.scriptBytes, refusedReplies)
      perform(header, arguments, context, mayWrite: true, room: room, &reply)
      allowance.take(script: shard.scriptBytes - before.0)
      // It was put together in vain, which may not happen again and again.
      if refusedReplies != before.1 { end -= room / 4 }
    }
  }

  /// The bytes that a command may have to go through, or to fill with zeros, beyond what it brings, answers and
  /// removes.
  private func cost(of command: Command, _ arguments: Arguments, in database: Int) -> Int {
    guard Shard.mayReachFar(command) || command.growth != nil else { return 0 }
    let call = Invocation(
      command: command, arguments: arguments, time: 0, slot: 0, version: .v2, isLogged: true,
      database: database)
    return shard.reach(of: call) + shard.growth(by: call)
  }
}

/// What the commands of a transaction may go through together, in bytes of keys and values: nobody else is served
/// meanwhile, on any replica, and again whenever one is started.
private struct Allowance {
  private var left = 1 << 30

  /// Takes what a command costs; false when nothing was left for it. A command may cost what it does alone, and
  /// what costs nothing is always admitted.
  mutating func admits(_ cost: Int) -> Bool {
    guard cost == 0 || left > 0 else { return false }
    left -= cost
    return true
  }

  /// Takes what a script turned out to go through. It counts for less: nobody could tell before, and those that follow
  /// are not carried out when nothing is left, which leaves half of a transaction.
  mutating func take(script cost: Int) { left -= cost / 3 }
}

// MARK: - Slots

extension StoreShard {
  /// The keys of one slot, or their number; see ``PackedCommand/keys(in:limit:)``.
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

// MARK: - Events

extension StoreShard {
  /// Has events of some kinds noted for ``takeEvents()`` from now on, and `signal` told whenever there are any, by
  /// the shard's number. Local to this replica, and not part of the state.
  package func noteEvents(
    _ kinds: KeyEvents.Kinds, _ signal: KeyEvents.Signal, of number: UInt32 = 0
  ) {
    if kinds.areNoted, let events = shard.table.events {
      events.kinds = kinds
    } else if kinds.areNoted || shard.table.events != nil {
      shard.table.events = KeyEvents(kinds, signal, of: number)
    }
  }

  /// What was done to keys since the last call, in that order.
  package func takeEvents() -> [KeyEvents.Event] { shard.table.events?.take() ?? [] }
}

// MARK: - Waiting

extension StoreShard {
  /// Says that somebody on this node waits for something to pop from a key. Local to this replica,
  /// and not part of the state.
  public func await(_ key: [UInt8]) { shard.awaited.insert(key) }

  /// Whether a key has a value, as far as this replica knows, from which a blocking command of a group cannot pop.
  package func holdsOther(than group: Command.Group, under key: [UInt8]) -> Bool {
    guard let entry = shard.table.find(key.rawSpan) else { return false }
    let kind = ValueKind(stored: entry.kind)
    return group == .sortedSet ? kind != .sortedSet : group == .list && kind != .list
  }

  /// Ends ``await(_:)``.
  public func forget(_ key: [UInt8]) { shard.awaited.remove(key) }

  /// The awaited keys into which a command has put something since the last call, in that order.
  public func takeReady() -> [[UInt8]] {
    defer { shard.ready.removeAll() }
    return shard.ready
  }
}
