internal import CycladesPlanted
internal import CycladesStateMachine

/// Runs the calls of an interactive transaction in one shard, on trial or for good.
struct CallRunner {
  let store: StoreShard
  let id: TransactionID
  let slots: Range<Int>

  /// A trial ends early once its replies have this size.
  private static let replyBytesTarget = 4 << 20

  private var workspaces: Workspaces { store.participant.workspaces }

  /// Finds the keys of some calls; `nil` if this shard does not own them all.
  func survey(_ calls: [Call]) -> KeyLocation? {
    var location = KeyLocation(
      footprint: Footprint(), validUntil: store.shard.table.nextDeadline != nil ? .max : nil)
    let ownership = store.shard.ownership
    for call in calls {
      switch call.kind {
      case .builtIn, .clock, .retained: break
      case .keepTogether:
        guard ownership.departing == nil else { return nil }
        store.locateWhole(isWrite: true, &location)
      case .watch, .lend, .install:
        for loan in call.loans {
          let key = loan.key
          store.locate(key.rawSpan, mayWrite: loan.isWritable, &location)
        }
      case .command, .scan, .combine:
        let bytes = call.bytes
        guard let header = PackedCommand.decode(bytes.rawSpan, into: store.inner),
          let command = Command.coded(header.code)
        else { break }
        // Replicas count leftover keys at their own pace.
        if ownership.hasLeftoverKeys, command.name == "dbsize" { return nil }
        store.shard.scope.borrowed = Set(call.loans.map(\.key))
        store.locateKeys(
          of: command, Arguments(bytes.rawSpan, store.inner), mayWrite: true, &location)
        store.shard.scope.borrowed = []
        if !command.hasKeySpec
          || call.kind == .combine && UnpackedCommand(bytes, store.inner)?.hasKeyPatterns == true
        {
          store.locateWhole(isWrite: !command.isReadOnly, &location)
        }
      }
    }
    guard location.elsewhere == nil, ownership.isOwner,
      location.footprint?.whole == .unused || ownership.mayBe(slots)
    else { return nil }
    return location
  }

  /// Runs calls and undoes them. `tried` keeps their writes.
  func trial(_ calls: [Call], _ tried: TriedWrites, _ context: ApplyContext) -> [CallResult] {
    store.shard.beginTrial()
    var keepsWrites = store.shard.journal != nil
    defer { tried.endTrial(store.shard.endTrial(keepsWrites: keepsWrites)?.values) }
    let shortcuts = (keepsWrites ? tried : TriedWrites()).shortcuts(for: calls)
    var (results, budget, replyBytes) = ([CallResult](), WorkBudget(), 0)
    for (call, shortcut) in zip(calls, shortcuts) {
      store.shard.scope.isCommitting = call.isReplay
      guard call.isReplay || budget.admits(cost(of: call)), replyBytes < Self.replyBytesTarget
      else { break }
      let journal = store.shard.journal.map { _ in EventJournal() }
      store.shard.journal = journal
      if let shortcut {
        take(shortcut, of: call, tried)
        continue
      }
      let result = run(call, context)
      if keepsWrites, let journal {
        switch effect(of: call) {
        case .none: break
        case .writes(let keys, let isExact):
          tried.note(call.number, keys: keys, journal, isExact: isExact && !result.isError)
          keepsWrites = !store.shard.table.hasExpiredKeys
        case .unknown: keepsWrites = false
        }
      }
      if call.isReplay { continue }
      results.append(result)
      replyBytes += result.reply.count + (result.value?.records.count ?? 0)
    }
    return results
  }

  /// Applies the writes of a committed transaction.
  func commit(_ calls: [Call], _ tried: TriedWrites, _ context: ApplyContext) {
    // A migration may have sent these keys since they were locked.
    if store.shard.changes != nil { _ = survey(calls) }
    for (call, shortcut) in zip(calls, tried.shortcuts(for: calls)) {
      if let shortcut { take(shortcut, of: call, tried) } else { _ = run(call, context) }
    }
  }

  /// What a call does to the keys of this shard.
  private enum Effect {
    case none
    case writes([[UInt8]], isExact: Bool)
    case unknown
  }

  private func effect(of call: Call) -> Effect {
    switch call.kind {
    case .builtIn, .scan, .watch, .lend, .clock: return .none
    case .keepTogether, .retained: return .unknown
    case .install: return .writes(call.loans.map(\.key), isExact: true)
    case .command, .combine:
      guard let request = UnpackedCommand(call.bytes, store.inner), let command = request.command,
        !command.isReadOnly
      else { return .none }
      // A borrowed key replaces the leftover of a migration that has its name.
      guard command.hasKeySpec, !command.crossesDatabases, !request.hasKeyPatterns,
        call.loans.isEmpty || !store.shard.ownership.hasLeftoverKeys
      else { return .unknown }
      let borrowed = Set(call.loans.map(\.key))
      return .writes(
        request.keys.filter { !borrowed.contains($0) }, isExact: !command.deliversToConsumers)
    }
  }

  /// Has the effects of a write without running it.
  private func take(_ shortcut: TriedWrites.Shortcut, of call: Call, _ tried: TriedWrites) {
    for key in shortcut.keys {
      if let value = tried.takeValue(of: key) { store.shard.install(value) }
    }
    let wasAnnouncing = store.shard.observers.isAnnouncing
    if call.kind == .install { store.shard.observers.isAnnouncing = false }
    if call.kind == .combine {
      store.shard.scope.borrowed = Set(call.loans.map(\.key))
      _ = store.shard.beginBorrowing()
    }
    store.shard.replay(shortcut.journal)
    store.shard.stopBorrowing(removingKeys: false)
    (store.shard.scope.borrowed, store.shard.observers.isAnnouncing) = ([], wasAnnouncing)
  }

  private func cost(of call: Call) -> Int {
    let bytes = call.bytes
    guard call.kind == .command || call.kind == .combine,
      let header = PackedCommand.decode(bytes.rawSpan, into: store.inner),
      let command = Command.coded(header.code),
      command.accepts(argumentCount: store.inner.count + 1)
    else { return 0 }
    return store.cost(of: command, Arguments(bytes.rawSpan, store.inner), in: header.database)
  }

  private func run(_ call: Call, _ context: ApplyContext) -> CallResult {
    store.shard.scope.seed = id.digest &+ UInt64(call.number)
    store.shard.scope.slots = slots
    store.shard.table.releaseViews()
    switch (call.kind, call.loans.first) {
    case (.command, _): return CallResult(reply: perform(call.bytes, context))
    case (.builtIn, _): return CallResult(reply: builtIn(call.bytes, context))
    case (.clock, _):
      let time = call.bytes
      store.shard.advanceClock(to: time.rawSpan)
      return CallResult(
        reply: Array(String(store.shard.scripts.clock.next(atLeast: 0, isLogged: true)).utf8))
    case (.scan, _): return scan(call, context)
    case (.combine, _): return combine(call, context)
    case (.watch, let loan?):
      let share = Share(watched: [loan.key, call.bytes])
      return CallResult(
        reply: ShareRunner(store: store).watchFailure(of: share, at: context.time) ?? [])
    case (.lend, let loan?):
      return CallResult(value: lend(loan, as: call.bytes, call.number, isChanged: call.count > 0))
    case (.install, let loan?):
      // The shard of the command has announced the events.
      let wasAnnouncing = exchange(&store.shard.observers.isAnnouncing, with: false)
      defer { store.shard.observers.isAnnouncing = wasAnnouncing }
      guard let value = call.values.first else {
        return CallResult(reply: perform(call.bytes, context))
      }
      let key = loan.key
      put(value, at: key)
      store.shard.noteReplaced(key.rawSpan)
      return CallResult()
    default: return CallResult()
    }
  }

  private func perform(_ packed: [UInt8], _ context: ApplyContext) -> [UInt8] {
    guard let header = PackedCommand.decode(packed.rawSpan, into: store.inner) else {
      return StepError.malformedReply
    }
    var reply = Reply()
    store.perform(header, Arguments(packed.rawSpan, store.inner), context, mayWrite: true, &reply)
    return reply.bytes
  }

  private func builtIn(_ packed: [UInt8], _ context: ApplyContext) -> [UInt8] {
    guard let header = PackedCommand.decode(packed.rawSpan, into: store.inner),
      let command = Command.coded(header.code),
      command.accepts(argumentCount: store.inner.count)
    else { return StepError.malformedReply }
    let arguments = Arguments(packed.rawSpan, store.inner)
    var reply = Reply()
    if command.name == "time" {
      let call = Invocation(
        command: command, arguments: arguments, time: Int64(clamping: context.time),
        slot: context.slot, version: .v2, isLogged: true)
      let start = store.shard.scripts.clock.start(
        of: call, sentAt: store.shard.scripts.context?.sentAt ?? 0)
      return Array(String(store.shard.scripts.clock.next(atLeast: start, isLogged: true)).utf8)
    } else if command.name.hasSuffix("publish") {
      let message = Outbox.Message(
        isSharded: command.name == "spublish", channel: arguments[1].array,
        payload: arguments[2].array)
      store.shard.outbox?.append(message)
      reply.appendInteger(Int64(store.shard.receiverCount(of: message) { _ in true }))
    } else if !store.shard.introspect(
      command, arguments, header.version, &reply, pay: { _ in true })
    {
      reply.appendError("ERR This Redis command is not allowed from script")
    }
    return reply.bytes
  }

  private func scan(_ call: Call, _ context: ApplyContext) -> CallResult {
    guard let request = UnpackedCommand(call.bytes, store.inner) else { return CallResult() }
    var (words, result, byteCount) = (request.words, CallResult(), 0)
    while result.items.count < call.count, byteCount < Self.replyBytesTarget {
      let reply = perform(request.packed(words), context)
      result.items.append(reply)
      byteCount += reply.count
      guard let page = ScanPage(reply), !page.endsShard else { break }
      words[0] = Array(String(page.cursor).utf8)
    }
    return result
  }

  // MARK: - Values of other shards

  private func lend(_ loan: Loan, as name: [UInt8], _ number: UInt32, isChanged: Bool)
    -> TransferredValue
  {
    let key = loan.key
    guard store.shard.needsStaging(loan) else {
      var records = Reply()
      loan.extent == .whole
        ? store.shard.appendRecords(of: key, as: name, to: &records)
        : store.shard.append(loan, to: &records)
      return TransferredValue(records: records.bytes, byteCount: UInt64(records.byteCount))
    }
    // The end of the trial undoes the change.
    if isChanged, !planted("fetchesStaleValue") {
      _ = workspaces.values(number, of: id).shard.table.copy(key.rawSpan, from: store.shard.table)
    }
    return TransferredValue(number: number, byteCount: store.shard.table.usedBytes(of: key.rawSpan))
  }

  private func put(_ value: TransferredValue, at key: [UInt8]) {
    guard let staged = workspaces.all[id]?.staged[value.number] else {
      return _ = store.shard.install(value.records)
    }
    if store.shard.checkpoint == nil {
      store.shard.table.move(key.rawSpan, from: &staged.shard.table)
    } else {
      _ = store.shard.table.copy(key.rawSpan, from: staged.shard.table)
    }
  }

  private func combine(_ call: Call, _ context: ApplyContext) -> CallResult {
    for (loan, value) in zip(call.loans, call.values) { put(value, at: loan.key) }
    (store.shard.scope.borrowed, store.shard.scope.missing) = (Set(call.loans.map(\.key)), [])
    let before = store.shard.beginBorrowing()
    defer {
      store.shard.stopBorrowing(removingKeys: true)
      store.shard.scope.borrowed = []
    }
    var result = CallResult(reply: perform(call.bytes, context))
    guard store.shard.scope.missing.isEmpty else {
      return CallResult(
        reply: Array("-ERR keys are missing\r\n".utf8), items: store.shard.scope.missing)
    }
    if store.shard.scope.isCommitting { return result }
    for loan in call.loans where loan.isWritable && store.shard.hasChanged(loan.key, since: before)
    {
      if loan.extent.kind == nil {
        let value = lend(Loan(key: loan.key), as: loan.key, call.number, isChanged: true)
        result.changes.append(Call(kind: .install, loans: [loan], values: [value]))
      } else if let edit = store.shard.edit(of: loan, since: before) {
        result.changes.append(Call(kind: .install, bytes: edit, loans: [loan]))
      }
    }
    return result
  }
}
