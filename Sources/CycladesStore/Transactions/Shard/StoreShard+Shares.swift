internal import CycladesReplication

/// The result of running the commands of a share.
struct ShareRun {
  var replies = Reply()
  /// The commands that have written.
  var redo = Reply()
  var hasError = false
  /// The reply to the client if a limit has stopped the share.
  var failure: [UInt8]?
}

// What participants, the home and reads do with a share.
extension StoreShard {
  /// How far before log time a transaction may run, in milliseconds.
  private static let lagMax: UInt64 = 250
  /// A pipeline with more replies than this from one shard runs in smaller pieces.
  private static let pipelineReplyBytesMax = 4 << 20

  /// Finds the keys of a share; `nil` if this shard does not own them all.
  func survey(_ share: Share, mayWrite: Bool) -> KeyLocation? {
    var location = KeyLocation(
      footprint: Footprint(), validUntil: mayWrite && shard.table.nextDeadline != nil ? .max : nil)
    var readsWhole = false
    let commands = share.commands
    _ = SizedItems.forEach(commands.rawSpan) { bytes in
      guard let header = PackedCommand.decode(bytes, into: inner),
        let command = Command.coded(header.code)
      else { return }
      guard command.hasKeySpec else {
        readsWhole = readsWhole || command.isReadOnly
        return locateWhole(isWrite: !command.isReadOnly, &location)
      }
      locateKeys(of: command, Arguments(bytes, inner), mayWrite: mayWrite, &location)
    }
    for (index, key) in share.watched.enumerated() where index % 2 == 0 {
      locate(key.rawSpan, mayWrite: false, &location)
    }
    for loan in share.loans {
      let key = loan.key
      locate(key.rawSpan, mayWrite: loan.isWritable, &location)
    }
    if share.form == .cut, plantedBug != .cutIgnoresLocks { locateWhole(isWrite: false, &location) }
    if share.handover != nil {
      guard shard.ownership.departing == nil else { return nil }
      locateWhole(isWrite: true, &location)
    }
    guard location.elsewhere == nil, shard.ownership.isOwner,
      location.footprint?.whole == .unused || shard.ownership.mayBe(share.slots),
      // Replicas count leftover keys at their own pace.
      !(readsWhole && mayWrite && shard.ownership.hasLeftoverKeys)
    else { return nil }
    return location
  }

  /// The reply to EXEC if a watched key has changed.
  func watchFailure(of share: Share, at time: UInt64) -> [UInt8]? {
    for index in stride(from: 1, to: share.watched.count, by: 2) {
      let (key, version) = (share.watched[index - 1], share.watched[index])
      if let now = shard.version(ofWatched: key.rawSpan, at: time), now == version.rawSpan.integer {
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
  func time(of attempt: Attempt) -> UInt64 {
    let now = logTime
    let mayLag =
      attempt.time < now && now - attempt.time <= Self.lagMax && !shard.table.hasExpiredKeys
    return mayLag ? max(attempt.time, shard.ownership.time) : now
  }

  /// Runs `body` with the table's time set back.
  func at<Result>(_ time: UInt64, _ context: ApplyContext, _ body: (ApplyContext) -> Result)
    -> Result
  {
    let now = logTime
    shard.table.takeOver(at: time)
    defer { shard.table.takeOver(at: now) }
    var context = context
    context.time = time
    return body(context)
  }

  /// Runs the commands of a share, within the limits of a transaction.
  ///
  /// - Parameter seed: set for a trial run.
  func run(_ share: Share, _ context: ApplyContext, mayWrite: Bool, seed: UInt64? = nil) -> ShareRun
  {
    var (run, budget, reply) = (ShareRun(), WorkBudget(), Reply())
    let limit = share.form == .pipeline ? Self.pipelineReplyBytesMax : replyBytesMax
    let commands = share.commands
    warm(commands.rawSpan)
    _ = SizedItems.forEach(commands.rawSpan) { bytes in
      guard run.failure == nil else { return }
      guard let header = PackedCommand.decode(bytes, into: inner),
        let command = Command.coded(header.code),
        command.accepts(argumentCount: inner.count + 1)
      else { return run.failure = StepResult.malformed.replies }
      let arguments = Arguments(bytes, inner)
      reply.removeAll()
      guard budget.admits(cost(of: command, arguments, in: header.database)) else {
        reply.append(.transactionTooCostly, clusterVersion)
        return run.failure = reply.bytes
      }
      let refusedBefore = refusedReplies
      if let seed {
        shard.scope.seed = command.isReadOnly ? nil : seed &+ UInt64(run.redo.byteCount)
      }
      shard.table.releaseViews()
      if seed == nil, let meter = shard.meter { _ = meter.begin(bytes) }
      perform(
        header, arguments, context, mayWrite: mayWrite, room: max(0, limit - run.replies.byteCount),
        &reply)
      guard refusedReplies == refusedBefore, !shard.isScriptStopped else {
        return run.failure = share.failure(reply.bytes)
      }
      run.replies.append(sized: reply.bytes)
      if reply.bytes.first == UInt8(ascii: "-") {
        run.hasError = true
      } else if seed != nil, !command.isReadOnly {
        run.redo.append(littleEndian: UInt32(bytes.byteCount))
        run.redo.append(bytes)
      }
    }
    return run
  }

  /// Applies the writes of a committed transaction.
  func redo(_ commands: [UInt8], _ context: ApplyContext, seed: UInt64) {
    var (offset, reply) = (0, Reply())
    warm(commands.rawSpan)
    _ = SizedItems.forEach(commands.rawSpan) { bytes in
      defer { offset += 4 + bytes.byteCount }
      reply.removeAll()
      if let meter = shard.meter { _ = meter.begin(bytes) }
      if shard.changes == nil, performPlain(bytes, mayWrite: true, isFull: false, &reply) { return }
      guard let header = PackedCommand.decode(bytes, into: inner),
        let command = Command.coded(header.code)
      else { return }
      let arguments = Arguments(bytes, inner)
      // A migration may have sent these keys since they were locked.
      for position in command.keyPositions(ofPacked: arguments) {
        shard.noteChange(of: arguments[position])
      }
      shard.scope.seed = seed &+ UInt64(offset)
      perform(header, arguments, context, mayWrite: true, &reply)
    }
  }
}

extension Shard {
  fileprivate var isScriptStopped: Bool { checkpoint?.isStopped == true }
}
