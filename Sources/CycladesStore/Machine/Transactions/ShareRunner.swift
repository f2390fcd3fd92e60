internal import CycladesPlanted
internal import CycladesStateMachine

/// The result of running the commands of a share.
struct ShareRun {
  var replies = Reply()
  var redo = RedoLog()
  var hasError = false
  /// The reply to the client if a limit has stopped the share.
  var failure: [UInt8]?

  /// Whether it has writes, and its values may stand in for their redo.
  var isLikeRedo: Bool { failure == nil && redo.isExact && redo.commands.byteCount > 0 }
}

/// Runs a shard's part of a transaction: on trial, for good, or as a read.
struct ShareRunner {
  let store: StoreShard

  /// A pipeline with more replies than this from one shard runs in smaller pieces.
  private static let pipelineReplyBytesMax = 4 << 20

  /// A long script runs on its own, so it should not take long to find that out.
  private static let pipelineStepsMax: UInt64 = 20_000_000

  var moved: StepError { .moved(patterns: store.shard.ownership.assignment.patterns) }

  /// Finds the keys of a share; `nil` if this shard does not own them all.
  func survey(_ share: Share, mayWrite: Bool) -> KeyLocation? {
    var location = KeyLocation(
      footprint: Footprint(),
      validUntil: mayWrite && store.shard.table.nextDeadline != nil ? .max : nil)
    var readsWhole = false
    let commands = share.commands
    // Each key is then looked up for its expiry time.
    if location.validUntil != nil { store.warm(commands.rawSpan) }
    _ = SizedItems.forEach(commands.rawSpan) { item in
      let bytes = PackedCommand.unwrapped(item)
      guard let header = PackedCommand.decode(bytes, into: store.inner),
        let command = Command.coded(header.code)
      else { return }
      guard command.hasKeySpec else {
        readsWhole = readsWhole || command.isReadOnly
        return store.locateWhole(isWrite: !command.isReadOnly, &location)
      }
      store.locateKeys(of: command, Arguments(bytes, store.inner), mayWrite: mayWrite, &location)
    }
    for (index, key) in share.watched.enumerated() where index % 2 == 0 {
      store.locate(key.rawSpan, mayWrite: false, &location)
    }
    for loan in share.loans {
      let key = loan.key
      store.locate(key.rawSpan, mayWrite: loan.isWritable, &location)
    }
    if share.form == .cut, !planted("cutIgnoresLocks") {
      store.locateWhole(isWrite: false, &location)
    }
    if share.reassignment != nil {
      guard store.shard.ownership.departing == nil else { return nil }
      store.locateWhole(isWrite: true, &location)
    }
    guard location.elsewhere == nil, store.shard.ownership.isOwner,
      location.footprint?.whole == .unused || store.shard.ownership.mayBe(share.slots),
      // Replicas count leftover keys at their own pace.
      !(readsWhole && mayWrite && store.shard.ownership.hasLeftoverKeys)
    else { return nil }
    return location
  }

  /// The reply to EXEC if a watched key has changed.
  func watchFailure(of share: Share, at time: UInt64) -> [UInt8]? {
    for index in stride(from: 1, to: share.watched.count, by: 2) {
      let (key, version) = (share.watched[index - 1], share.watched[index])
      if let now = store.shard.version(ofWatched: key.rawSpan, at: time),
        now == version.rawSpan.integer
      {
        continue
      }
      var reply = Reply()
      reply.appendNullArray(share.version)
      return reply.bytes
    }
    return nil
  }

  /// The time at which an attempt runs here. Normally it is the same in all shards, so that keys
  /// with the same TTL expire together. An earlier time would revive keys that wait to be removed.
  ///
  /// - Parameter agreed: a time that its home has confirmed, which may lie further back.
  func time(of attempt: Attempt, agreed: UInt64? = nil) -> UInt64 {
    let now = store.logTime
    let time = agreed ?? attempt.plausibleTime(at: now)
    return time < now && !store.shard.table.hasExpiredKeys
      ? max(time, store.shard.ownership.time) : now
  }

  /// Runs `body` with the table's time set back.
  func at<Result, Failure>(
    _ time: UInt64, _ context: ApplyContext, _ body: (ApplyContext) throws(Failure) -> Result
  ) throws(Failure) -> Result {
    let now = store.logTime
    store.shard.table.takeOver(at: time)
    defer { store.shard.table.takeOver(at: now) }
    var context = context
    context.time = time
    return try body(context)
  }

  /// Runs the commands of a share, within the limits of a transaction.
  ///
  /// - Parameter seed: set for a trial run.
  func run(_ share: Share, _ context: ApplyContext, mayWrite: Bool, seed: UInt64? = nil) -> ShareRun
  {
    var (run, budget, reply) = (ShareRun(redo: RedoLog(seed: seed)), WorkBudget(), Reply())
    let limit = share.form == .pipeline ? Self.pipelineReplyBytesMax : store.replyBytesMax
    if share.form == .pipeline { store.shard.checkpoint?.budget.steps = Self.pipelineStepsMax }
    let (commands, meter) = (share.commands, store.shard.observers.meter)
    run.replies.reserve(commands.count)
    store.warm(commands.rawSpan)
    _ = SizedItems.forEach(commands.rawSpan) { item in
      guard run.failure == nil else { return }
      let isSampled = meter?.begin(item) == true
      defer { if isSampled { meter?.end() } }
      if !mayWrite, readPlain(item, limit: limit, &run.replies) { return }
      let bytes = PackedCommand.unwrapped(item)
      guard let header = PackedCommand.decode(bytes, into: store.inner),
        let command = Command.coded(header.code),
        command.accepts(argumentCount: store.inner.count + 1)
      else { return run.failure = StepError.malformedReply }
      let arguments = Arguments(bytes, store.inner)
      reply.removeAll()
      guard budget.admits(store.cost(of: command, arguments, in: header.database)) else {
        reply.append(.transactionTooCostly, store.clusterVersion)
        return run.failure = reply.bytes
      }
      let (refusedBefore, room) = (store.refusedReplies, max(0, limit - run.replies.byteCount))
      store.shard.table.releaseViews()
      if bytes.byteCount < item.byteCount {
        withScript(item, command, arguments, &run) {
          store.perform(header, arguments, context, mayWrite: mayWrite, room: room, &reply)
        }
      } else {
        if seed != nil { store.shard.scope.seed = run.redo.nextSeed(for: command) }
        store.perform(header, arguments, context, mayWrite: mayWrite, room: room, &reply)
        if run.redo.needs(command, reply: reply) { run.redo.commands.append(sized: bytes) }
      }
      guard store.refusedReplies == refusedBefore, !store.shard.isScriptStopped else {
        return run.failure = share.failure(reply.bytes)
      }
      run.replies.append(sized: reply.bytes)
      if reply.bytes.first == UInt8(ascii: "-") { run.hasError = true }
    }
    return run
  }

  /// Appends the reply to a GET, if that is the command and the reply fits.
  private func readPlain(_ bytes: RawSpan, limit: Int, _ replies: inout Reply) -> Bool {
    let start = replies.beginSized()
    let isDone =
      store.performPlain(bytes, mayWrite: false, isFull: false, &replies)
      && replies.byteCount <= limit
    isDone ? replies.endSized(at: start) : replies.keepFirst(start)
    return isDone
  }

  /// Runs a script of a pipeline in its own ``ScriptContext``.
  private func withScript(
    _ wrapper: RawSpan, _ command: Command, _ arguments: Arguments, _ run: inout ShareRun,
    _ body: () -> Void
  ) {
    var error = Reply()
    guard PackedCommand.decode(wrapper, into: store.wrapped) != nil,
      store.enterContext(Arguments(wrapper, store.wrapped), &error)
    else { return run.failure = error.bytes }
    let scope = store.shard.scope
    let script = scope.pipelined ?? PipelinedScript()
    scope.pipelined = script
    script.declare(keysOf: command, arguments)
    // Each script needs its own `math.random`, even if those before it wrote nothing.
    scope.seed = run.redo.seed.map { ~$0 &+ UInt64(run.replies.byteCount) }
    swap(&script.redo, &run.redo)
    body()
    swap(&script.redo, &run.redo)
    store.leaveContext()
  }

  /// The result of a share of small SETs and MSETs, which needs no trial; `nil` for any other.
  func blindRun(_ share: Share) -> ShareRun? {
    var (run, isBlind) = (ShareRun(), !store.isFull)
    let (commands, limit) = (
      share.commands, min(StoreLimits.keyBytesMax, store.shard.valueBytesMax)
    )
    _ = SizedItems.forEach(commands.rawSpan) { bytes in
      guard isBlind, bytes.byteCount <= limit,
        let code = PackedCommand.decode(bytes, into: store.inner)?.code,
        code == StoreShard.setCode && store.inner.count == 2 || code == StoreShard.setManyCode
      else { return isBlind = false }
      run.replies.append("\u{5}\0\0\0+OK\r\n")
    }
    guard isBlind else { return nil }
    run.redo.commands.append(contentsOf: commands)
    return run
  }

  /// Runs the home's share with the borrowed keys in the table, and undoes it unless it succeeds.
  func runWithLoans(_ decide: Decide, _ context: ApplyContext) throws(StepError) -> Verdict {
    if decide.share.form == .pipeline, store.shard.scope.borrowed.isEmpty,
      let run = blindRun(decide.share)
    {
      // These cannot fail, so they need no undo log.
      redo(decide.share.commands, context, seed: 0)
      return Verdict(
        replies: run.replies.bytes,
        writeBacks: store.shard.writeBacks(to: decide.participants, since: [:]) ?? [])
    }
    let author = decide.attempt.author
    if let error = store.enterContext(packed: decide.context) { throw .failed(reply: error) }
    defer { store.leaveContext() }
    store.shard.observers.events.author = CommandAuthor(author.rawSpan)
    _ = store.shard.beginCheckpoint()
    var isCommitted = false
    defer { isCommitted ? store.shard.endCheckpoint() : store.shard.rollBack() }
    guard let borrowed = store.shard.borrow(from: decide.participants) else { throw .malformed }
    defer { store.shard.stopBorrowing(removingKeys: !planted("keepsBorrowedKeys")) }
    store.shard.scripts.clock.advance(to: decide.clock ?? 0)
    let clockBefore = store.shard.scripts.clock.lastLogged
    let run = run(decide.share, context, mayWrite: true)
    let hasCalls = store.clusterVersion.has(.interactiveTransactions)
    let missing = store.shard.scope.missing
    if store.shard.scope.hasMetLock { throw .conflict }
    if hasCalls, store.shard.deferral == .needsKeys, !decide.mayRelocate || missing.isEmpty {
      throw .needsCalls(loanBytes: 0)
    }
    if !missing.isEmpty, run.failure == nil || decide.mayRelocate {
      Coverage.mark(.scriptMissedKeys)
      throw .needsKeys(missing)
    }
    if let failure = run.failure { throw .failed(reply: failure) }
    if decide.undo == .always || decide.undo == .onError && run.hasError {
      throw .undone(replies: run.replies.bytes)
    }
    guard var writeBacks = store.shard.writeBacks(to: decide.participants, since: borrowed) else {
      throw hasCalls
        ? .needsCalls(loanBytes: 0) : .failed(reply: decide.share.failure(Loan.tooLarge))
    }
    let clock = store.shard.scripts.clock.lastLogged
    for index in writeBacks.indices where decide.clock != nil && clock > clockBefore {
      writeBacks[index].append(clock: clock)
    }
    isCommitted = true
    return Verdict(replies: run.replies.bytes, writeBacks: writeBacks)
  }

  /// Commits a share by the values of its trial, in place of its redo `commands`.
  func install(_ values: WriteSet, _ journal: EventJournal, inPlaceOf commands: [UInt8]) {
    if store.shard.changes != nil {
      _ = SizedItems.forEach(commands.rawSpan) { bytes in
        guard let header = PackedCommand.decode(bytes, into: store.inner),
          let command = Command.coded(header.code)
        else { return }
        noteChanges(command, Arguments(bytes, store.inner))
      }
    }
    store.shard.install(values)
    store.shard.replay(journal)
  }

  /// A migration may have sent these keys since they were locked.
  private func noteChanges(_ command: Command, _ arguments: borrowing Arguments) {
    for position in command.keyPositions(ofPacked: arguments) {
      store.shard.noteChange(of: arguments[position])
    }
  }

  /// Applies the writes of a committed transaction.
  func redo(_ commands: [UInt8], _ context: ApplyContext, seed: UInt64) {
    if commands.isEmpty { return }
    var (offset, reply) = (0, Reply())
    store.warm(commands.rawSpan)
    _ = SizedItems.forEach(commands.rawSpan) { bytes in
      defer { offset += 4 + bytes.byteCount }
      reply.removeAll()
      if let meter = store.shard.observers.meter { _ = meter.begin(bytes) }
      if store.shard.changes == nil,
        store.performPlain(bytes, mayWrite: true, isFull: false, &reply)
      {
        return
      }
      guard let header = PackedCommand.decode(bytes, into: store.inner) else { return }
      let arguments = Arguments(bytes, store.inner)
      if header.code == WriteBack.clockCode, arguments.count == 1 {
        return store.shard.advanceClock(to: arguments[0])
      }
      guard let command = Command.coded(header.code) else { return }
      noteChanges(command, arguments)
      store.shard.scope.seed = seed &+ UInt64(offset)
      store.perform(header, arguments, context, mayWrite: true, &reply)
    }
  }
}

extension Shard {
  mutating func advanceClock(to time: RawSpan) {
    if planted("clockStaysBehind"), scope.isCommitting { return }
    scripts.clock.advance(to: UInt64(decoding: time) ?? 0)
  }

  /// The time that a script must follow if it locks keys here now.
  var clockToFollow: UInt64 {
    clusterVersion.has(.sharedScriptTime) && !planted("ignoresClocks")
      ? scripts.clock.lastLogged : 0
  }

  var isScriptStopped: Bool { checkpoint?.isStopped == true }
}
