internal import CycladesStateMachine
internal import CycladesTransport

/// A shard's side of two-phase commit. Commands see only the locks that it takes.
///
/// At prepare it runs its commands on trial and undoes them, so the coordinator has all replies before
/// the decision. At commit it installs the trial's ``WriteSet``, or else runs the writes again. They
/// have the same effect, because their keys were locked, and time and random numbers are the trial's.
///
/// The home's log has the decision: `decide` commits an attempt, or an earlier `resolve` has aborted
/// it. The home's own keys are never locked.
final class TransactionParticipant {
  let workspaces = Workspaces()
  private(set) lazy var queue = LockQueue(store)
  /// The transactions that have committed with this shard as their home, since this replica began.
  private(set) var decisionCount = 0
  private unowned var store: StoreShard!
  private let guardedState = Guarded(TransactionState())
  /// Reads are not logged, so their fences are this replica's own.
  private let readFences = Guarded(Fences())

  /// What trials have left for their commits, and the cluster version that they ran by.
  private var writeSets: [TransactionID: (values: WriteSet, journal: EventJournal)] = [:]
  private var triedWrites: [TransactionID: TriedWrites] = [:]
  private var trialVersion = ClusterVersion.v1
  private var state: TransactionState {
    _read { yield guardedState.value }
    _modify { yield &guardedState.value }
  }
  private var shares: ShareRunner { ShareRunner(store: store) }
  private var stager: ValueStager { ValueStager(store: store) }
  private var reassigner: KeyReassigner { KeyReassigner(store: store) }

  /// Called once, by the shard that owns this participant.
  func attach(to store: StoreShard) { self.store = store }

  // MARK: - For the rest of the shard

  var digest: UInt64 { state.digest &+ workspaces.digest }

  /// The number of transactions that hold or await locks here, and of decisions that others may still need.
  var openCount: Int {
    state.prepared.count + state.decisions.count + queue.count
      + workspaces.all.keys.count { state.prepared[$0] == nil }
  }

  /// Whether a prepared transaction moves keys of this shard for good.
  var isReassigning: Bool { state.prepared.values.contains { $0.reassignment != nil } }

  func hasWriters(upTo slot: UInt64) -> Bool { state.hasWriters(upTo: slot) }

  func holdsExpiredKey(at time: UInt64) -> Bool { state.holdsExpiredKey(at: time) }

  /// Keeps new transactions from locking any key, so that a split can freeze its slots.
  func claimWholeShard() { state.claim(Footprint(whole: .write), Ticket(), at: store.logTime) }

  func dropWholeShardClaim() { state.dropClaim(Ticket()) }

  /// Whether a command must be deferred, because an earlier one of its connection was.
  @inline(__always)
  func defers(_ tag: ConnectionTag, mayWrite: Bool) -> Bool {
    mayWrite ? state.fences.defers(tag) : readFences.value.defers(tag)
  }

  func fence(_ tag: ConnectionTag, at time: UInt64, mayWrite: Bool) {
    if mayWrite {
      state.fences.connections[tag.connection] = time
    } else {
      readFences.value.connections[tag.connection] = time
    }
  }

  /// Expires claims, fences and the record of recent writes, as log time advances from `previous`.
  func expire(at time: UInt64, from previous: UInt64) {
    state.expireClaims(at: time)
    let lifetime = TransactionState.fenceLifetime
    guard time / lifetime > previous / lifetime else { return }
    state.fences.remove(before: time - lifetime)
    readFences.value.remove(before: time - lifetime)
    if let recent = store.shard.recentWrites, recent.lastReadAt + lifetime < time {
      store.shard.recentWrites = nil
    }
  }

  // MARK: - Snapshots, upgrades and recovery

  /// A copy of the replicated state.
  func snapshot() -> TransactionState { state }

  func restore(_ snapshot: TransactionState) {
    (state, writeSets, triedWrites) = (snapshot, [:], [:])
    store.shard.locks = LockTable()
    for prepared in snapshot.prepared.values { store.shard.locks.add(prepared.footprint) }
    for id in workspaces.all.keys {
      guard var prepared = unlock(id) else { continue }
      prepared.isInteractive = true
      lock(prepared)
    }
  }

  func rewriteDecisions(_ rewrite: (WriteBack) -> WriteBack) {
    for var decision in state.decisions.values {
      Coverage.mark(.upgradeWithOpenDecision)
      decision.writeBacks = decision.writeBacks.map(rewrite)
      state.record(decision)
    }
  }

  /// Commits, outside the log, the prepared transactions that their homes have decided.
  func commitDecided(group: UInt32, slot: UInt64, homes: (UInt32) -> TransactionParticipant?) {
    dropOutdatedTrials()
    for (id, prepared) in state.prepared {
      let decision = homes(prepared.home)?.state.decisions[id]
      guard let writeBack = decision?.writeBacks.first(where: { $0.shard == group }) else {
        continue
      }
      let context = ApplyContext(group: group, slot: slot, time: store.logTime)
      while commit(Commit(id: id, writeBack: writeBack), context).status == .unfinished {}
      store.shard.resetScope()
    }
  }

  // MARK: - Steps

  @inline(never)
  func perform(
    _ bytes: RawSpan, _ context: ApplyContext, mayWrite: Bool, _ reply: inout Reply
  ) {
    let offset = TransactionStep.headerBytes
    guard bytes.byteCount >= offset, let step = TransactionStep(rawValue: bytes.byte(offset - 1)),
      step == .retry || mayWrite != step.isRead
    else { return StepResult.malformed.encode(to: &reply) }
    // The cluster map reaches a version a moment before its shards do.
    if mayWrite {
      store.shard.clusterVersion = max(store.shard.clusterVersion, VersionGate.transactions.version)
    }
    if step == .queue, let request = LockRequest(decoding: bytes, at: offset) {
      return queue.perform(request).encode(to: &reply)
    }
    if mayWrite { queue.invalidate() }
    dropOutdatedTrials()
    store.shard.observers.keyspaceStats.isCounting = !mayWrite || store.shard.outbox != nil
    defer {
      store.shard.resetScope()
      store.slowLog?.endStep()
    }
    if step == .upload, let upload = Upload(decoding: bytes, at: offset) {
      return stager.apply(upload, context, &reply)
    }
    var result: StepResult? =
      switch step {
      case .prepare: Prepare(decoding: bytes, at: offset).map { prepare($0, context) }
      case .decide: Decide(decoding: bytes, at: offset).map { decide($0, context) }
      case .commit: Commit(decoding: bytes, at: offset).map { commit($0, context) }
      case .release: Release(decoding: bytes, at: offset).map { release($0, context) }
      case .resolve: TransactionID(decoding: bytes, at: offset).map(resolve)
      case .forget: Forget(decoding: bytes, at: offset).map { forget($0, context) }
      case .measure:
        StepResult(
          status: store.shard.observers.meter?.isCold == true ? .ok : .conflict,
          number: UInt64(store.usedBytes))
      case .retry: Retry(decoding: bytes, at: offset).map { retry($0, context, mayWrite: mayWrite) }
      case .read: ShareRead(decoding: bytes, at: offset).map { shares.read($0, context) }
      case .lend: LoanRead(decoding: bytes, at: offset).map { shares.lend($0, context) }
      case .combine: LoanRead(decoding: bytes, at: offset).map { shares.combine($0, context) }
      case .trial: Trial(decoding: bytes, at: offset).map { trial($0, context) }
      case .fetch: Fetch(decoding: bytes, at: offset).map { fetch($0, context) }
      case .stage:
        Stage(decoding: bytes, at: offset).map {
          stager.stage($0, isBounded: state.prepared[$0.id] != nil, context)
        }
      case .conclude: Conclude(decoding: bytes, at: offset).map { conclude($0, context) }
      case .upload, .queue: nil
      }
    result?.slot = context.slot
    (result ?? .malformed).encode(to: &reply)
  }

  /// A commit follows the rules of its own cluster version.
  private func dropOutdatedTrials() {
    if trialVersion == store.clusterVersion { return }
    (trialVersion, writeSets, triedWrites) = (store.clusterVersion, [:], [:])
  }

  private func retry(_ retry: Retry, _ context: ApplyContext, mayWrite: Bool) -> StepResult {
    guard store.clusterVersion.has(.transactions) else { return shares.moved }
    var reply = Reply()
    (store.shard.scope.footprint, store.shard.scope.horizon) = (Footprint(), retry.horizon)
    let command = retry.command
    store.slowLog?.beginStep(of: retry.ticket.id, in: context.group)
    store.performUnwrapping(command.rawSpan, context, mayWrite: mayWrite, &reply)
    if store.shard.deferral == .conflict, let footprint = store.shard.scope.footprint {
      let status =
        mayWrite ? state.claim(footprint, retry.ticket, at: context.time) : .conflict
      return StepResult(status: status)
    }
    if mayWrite { state.dropClaim(retry.ticket) }
    return store.shard.deferral == nil ? StepResult(replies: reply.bytes) : shares.moved
  }

  // MARK: - The steps of every participant

  private func prepare(_ prepare: Prepare, _ context: ApplyContext) -> StepResult {
    var attempt = prepare.attempt
    let share = prepare.share
    guard state.prepared[attempt.id] == nil else { return .malformed }
    guard let location = shares.survey(share, mayWrite: true), let footprint = location.footprint
    else {
      return shares.moved
    }
    if location.isLocked || state.isClaimed(footprint, before: attempt.ticket) {
      return StepResult(
        status: state.claim(footprint, attempt.ticket, at: context.time))
    }
    state.dropClaim(attempt.ticket)
    if let failure = shares.watchFailure(of: share, at: context.time) { return .failed(failure) }
    if share.loans.contains(where: { store.shard.needsStaging($0) }) {
      return StepResult(
        status: .needsCalls, number: store.shard.lend(share.loans, bytesMax: 0).number)
    }
    let limit = Int(prepare.loanBytesMax)
    var vote =
      share.reassignment.map { reassigner.offer($0, bytesMax: limit) }
      ?? store.shard.lend(share.loans, bytesMax: limit)
    guard vote.status == .ok else { return vote }
    if !share.loans.isEmpty { vote.clock = store.shard.clockToFollow }
    attempt.time = shares.time(of: attempt)
    store.slowLog?.beginStep(of: attempt.ticket.id, in: context.group)
    let trial =
      shares.blindRun(share)
      ?? shares.at(attempt.time, context) { context in
        store.shard.beginTrial()
        // The home counts and lists the lent keys.
        for key in share.loans.map(\.key) where footprint.whole != .unused {
          _ = store.shard.table.remove(key.rawSpan)
        }
        let run = shares.run(share, context, mayWrite: true, seed: attempt.id.digest)
        writeSets[attempt.id] = store.shard.endTrial(
          keepsWrites: run.isLikeRedo && footprint.whole == .unused)
        return run
      }
    if let failure = trial.failure { return .failed(failure) }
    (vote.replies, vote.number, vote.validUntil) = (
      trial.replies.bytes, store.logTime, location.validUntil ?? .max
    )
    lock(
      PreparedTransaction(
        attempt: attempt, home: prepare.home, timeout: prepare.timeout, slot: context.slot,
        preparedAt: context.time, validUntil: vote.validUntil, footprint: footprint,
        redo: trial.redo.commands.bytes, reassignment: share.reassignment))
    return vote
  }

  private func trial(_ trial: Trial, _ context: ApplyContext) -> StepResult {
    guard store.clusterVersion.has(.interactiveTransactions) else { return shares.moved }
    let (id, ticket) = (trial.attempt.id, trial.attempt.ticket)
    guard trial.isOpen == (state.prepared[id] != nil) else { return StepResult(status: .aborted) }
    if trial.isOpen, trial.calls.isEmpty {
      workspaces.update(id)
      return StepResult()
    }
    // Its own locks must not be in its way.
    var held = unlock(id)
    defer { if let held { lock(held) } }
    var prepared =
      held
      ?? PreparedTransaction(
        attempt: trial.attempt, home: trial.home, timeout: trial.timeout, slot: context.slot,
        preparedAt: context.time, isInteractive: true)
    if held == nil {
      prepared.attempt.time = shares.time(of: trial.attempt, agreed: trial.agreedTime)
    }
    if store.plantedBug == .trialDropsLocks { prepared.footprint = Footprint() }
    let calls = workspaces.expand(trial.calls, of: id)
    let runner = CallRunner(store: store, id: id, slots: trial.slots)
    guard
      let location = shares.at(prepared.attempt.time, context, { _ in runner.survey(calls) }),
      var added = location.footprint?.subtracting(prepared.footprint)
    else { return shares.moved }
    if location.isLocked || state.isClaimed(added, before: ticket) {
      let mayWait = store.shard.locks.patterns.isEmpty && state.mayWait(for: added, ticket)
      let status = state.claim(added, ticket, at: context.time)
      return StepResult(status: status == .conflict && mayWait ? .waiting : status)
    }
    state.dropClaim(ticket)
    let validUntil = location.validUntil ?? .max
    let isWhole = added.whole != .unused
    let clock = isWhole || added.isWrite || !added.reads.isEmpty ? store.shard.clockToFollow : 0
    prepared.validUntil = min(
      prepared.validUntil, validUntil, isWhole ? store.shard.table.nextDeadline ?? .max : .max)
    let patterns = trial.calls.first { $0.kind == .keepTogether }?.loans.map(\.key) ?? []
    // The whole shard had to be free, but other keys need not stay locked.
    if !patterns.isEmpty { added = Footprint(writes: [id.digest]) }
    prepared.footprint.formUnion(added)
    held = prepared
    workspaces.update(id) { ($0.slots, $0.patterns) = (trial.slots, patterns) }

    if let error = store.enterContext(packed: trial.context) { return .failed(error) }
    defer { store.leaveContext() }
    let tried = triedWrites[id] ?? TriedWrites()
    triedWrites[id] = tried
    store.slowLog?.beginStep(of: ticket.id, in: context.group)
    let results = shares.at(prepared.attempt.time, context) { runner.trial(calls, tried, $0) }
    if store.plantedBug != .dropsRetainedCalls { workspaces.retain(trial.calls, of: id) }
    return StepResult(
      replies: TrialResults(results: results, room: UInt64(clamping: store.room(context))).encoded,
      number: store.logTime, validUntil: validUntil, clock: clock)
  }

  private func fetch(_ fetch: Fetch, _ context: ApplyContext) -> StepResult {
    guard let time = state.prepared[fetch.id]?.attempt.time else {
      return StepResult(status: .aborted)
    }
    return shares.at(time, context) { _ in stager.fetch(fetch) }
  }

  /// Idempotent, and cannot fail: memory limits were checked at prepare.
  private func commit(_ commit: Commit, _ context: ApplyContext) -> StepResult {
    guard let prepared = unlock(commit.id) else { return StepResult() }
    let workspace = prepared.isInteractive ? workspaces.all[commit.id] : nil
    if let workspace, !workspace.patterns.isEmpty {
      store.replay?.floor = context.slot
      guard
        shares.at(
          prepared.attempt.time, context, { _ in stager.advanceHandover(commit.id, workspace) })
      else {
        lock(prepared)
        return StepResult(status: .unfinished)
      }
    }
    defer { workspaces.remove(commit.id) }
    var writes = writeSets.removeValue(forKey: commit.id)
    var tried = workspace == nil ? nil : triedWrites.removeValue(forKey: commit.id)
    // A trial does not record the events of missing and new keys.
    if store.shard.needsLookups { (writes, tried) = (nil, nil) }
    if store.plantedBug == .fallibleCommit, context.slot % 64 == 0 { return StepResult() }
    store.replay?.note(
      context.slot, follows: LogEntryID(shard: prepared.home, slot: commit.decidedAt))
    let author = prepared.attempt.author
    store.shard.observers.events.author = CommandAuthor(author.rawSpan)
    store.shard.scope.isCommitting = true
    store.slowLog?.beginStep(of: prepared.attempt.ticket.id, in: context.group)
    store.shard.observers.keyspaceStats.isCounting = false
    if prepared.footprint.whole == .write { store.shard.restartMigration() }
    var context = context
    context.stateBytesMax = 0
    shares.at(prepared.attempt.time, context) { context in
      if let workspace {
        let calls = commit.writeBack.commands
        return CallRunner(store: store, id: commit.id, slots: workspace.slots).commit(
          workspaces.expand([Call](decoding: calls.rawSpan) ?? [], of: commit.id),
          tried ?? TriedWrites(), context)
      }
      if let writes {
        shares.install(writes.values, writes.journal, inPlaceOf: prepared.redo)
      } else {
        shares.redo(prepared.redo, context, seed: commit.id.digest)
      }
      // The home has announced the events of the lent keys.
      let wasAnnouncing = store.shard.observers.isAnnouncing
      store.shard.observers.isAnnouncing = false
      store.shard.takeBack(commit.writeBack)
      shares.redo(commit.writeBack.commands, context, seed: 0)
      store.shard.observers.isAnnouncing = wasAnnouncing
    }
    if let reassignment = prepared.reassignment { reassigner.surrender(reassignment) }
    return StepResult()
  }

  private func release(_ release: Release, _ context: ApplyContext) -> StepResult {
    let prepared = unlock(release.id)
    workspaces.remove(release.id)
    (writeSets[release.id], triedWrites[release.id]) = (nil, nil)
    if !release.keepsClaim {
      state.dropClaim(release.ticket)
    } else if let prepared {
      state.claim(prepared.footprint, release.ticket, at: context.time)
    }
    return StepResult()
  }

  private func lock(_ prepared: PreparedTransaction) {
    state.add(prepared)
    if let patterns = patterns(of: prepared) { store.shard.locks.patterns = patterns }
    store.shard.locks.add(prepared.footprint)
  }

  private func unlock(_ id: TransactionID) -> PreparedTransaction? {
    guard let prepared = state.remove(id) else { return nil }
    store.shard.locks.remove(prepared.footprint)
    if patterns(of: prepared) != nil { store.shard.locks.patterns = [] }
    return prepared
  }

  /// The patterns that a transaction locks, if any.
  private func patterns(of prepared: PreparedTransaction) -> [[UInt8]]? {
    guard prepared.isInteractive, store.plantedBug != .patternsUnlocked,
      let patterns = workspaces.all[prepared.attempt.id]?.patterns, !patterns.isEmpty
    else { return nil }
    return patterns
  }

  // MARK: - The steps of the home

  private func decide(_ decide: Decide, _ context: ApplyContext) -> StepResult {
    if !decide.participants.isEmpty, state.isAborted(decide.attempt.id) {
      return StepResult(status: .aborted)
    }
    guard let call = decide.session else { return runHome(decide, context) }
    guard call.layout.isValid(shareCount: decide.participants.count + 1) else { return .malformed }
    return once(call, context) {
      runHome(decide, context)
    } reply: {
      call.layout.reply(
        decide.share.form, [$0.replies] + decide.participants.map(\.replies),
        seed: decide.attempt.id.digest)
    }
  }

  /// `number` is 1 if the home's own commit is unfinished.
  private func conclude(_ conclude: Conclude, _ context: ApplyContext) -> StepResult {
    let id = conclude.id
    guard state.prepared[id] != nil && !state.isAborted(id) || store.plantedBug == .concludesAborted
    else {
      return StepResult(status: .aborted)
    }
    func decide() -> StepResult {
      guard store.logTime < conclude.validUntil else { return StepResult(status: .conflict) }
      decisionCount += 1
      for entry in conclude.follows { store.replay?.note(context.slot, follows: entry) }
      let own = conclude.writes.first { $0.shard == context.group } ?? WriteBack()
      let isDone = commit(Commit(id: id, writeBack: own), context).status == .ok
      let open = conclude.writes.filter { $0.shard != context.group || !isDone }
      if !open.isEmpty { state.record(Decision(id: id, slot: context.slot, writeBacks: open)) }
      return StepResult(number: isDone ? 0 : 1)
    }
    return conclude.session.map { once($0, context, decide) { _ in conclude.reply } } ?? decide()
  }

  /// Decides a numbered transaction unless it is a duplicate, and caches its reply.
  private func once(
    _ call: SessionCall, _ context: ApplyContext, _ decide: () -> StepResult,
    reply: (StepResult) -> [UInt8]
  ) -> StepResult {
    guard call.numbers.count == 3, call.numbers[2] > 0, call.numbers[1] >= call.numbers[2] else {
      return .malformed
    }
    guard store.shard.ownership.serves(KeySlot(clamping: Int(call.slot))) else {
      return shares.moved
    }
    // A merge has copied the sessions, and its lock does not stop a share without keys.
    if isReassigning {
      return StepResult(status: .stalled)
    }
    let number = CommandNumber(
      session: call.numbers[0], sequence: call.numbers[1], floor: call.numbers[2])
    switch store.sessions.admit(number, slot: context.slot) {
    case .replay(let earlier): return .failed(earlier)
    case .refuse(let error):
      var reply = Reply()
      reply.append(error, store.clusterVersion)
      return .failed(reply.bytes)
    case .perform:
      let result = call.failure.map(StepResult.failed) ?? decide()
      if result.status == .failed {
        store.sessions.record(number, reply: result.replies)
      } else if result.status == .ok || result.status == .undone,
        store.plantedBug != .unrecordedSession
      {
        store.sessions.record(number, reply: reply(result))
      }
      return result
    }
  }

  private func runHome(_ decide: Decide, _ context: ApplyContext) -> StepResult {
    let (attempt, share) = (decide.attempt, decide.share)
    store.shard.scope.slots = share.slots
    store.shard.scope.borrowed = Set(decide.participants.lazy.flatMap(\.loans).map(\.key))
    guard let location = shares.survey(share, mayWrite: true), let footprint = location.footprint
    else {
      return shares.moved
    }
    // One of the transaction's keys may have expired here, and another not where it was read.
    if location.isLocked || decide.validUntil <= store.logTime {
      return StepResult(
        status: state.claim(footprint, attempt.ticket, at: context.time))
    }
    state.dropClaim(attempt.ticket)
    if let failure = shares.watchFailure(of: share, at: context.time) { return .failed(failure) }
    store.shard.scope.footprint = footprint
    store.slowLog?.beginStep(of: attempt.ticket.id, in: context.group)
    var result: StepResult
    if let reassignment = share.reassignment {
      result = reassigner.adopt(reassignment, from: decide.participants, own: share.slots)
    } else {
      result = shares.at(shares.time(of: attempt), context) { shares.runWithLoans(decide, $0) }
    }
    if result.status == .conflict, let footprint = store.shard.scope.footprint {
      result.status = state.claim(footprint, attempt.ticket, at: context.time)
    }
    guard result.status == .ok else { return result }
    decisionCount += 1
    if footprint.whole == .write { store.shard.restartMigration() }
    for one in decide.participants
    where store.replay != nil && result.writeBacks.contains(where: { $0.shard == one.shard }) {
      store.replay?.note(context.slot, follows: LogEntryID(shard: one.shard, slot: one.slot))
    }
    if share.reassignment != nil { store.replay?.floor = context.slot }
    // For a participant without writes, commit and abort are the same.
    if !result.writeBacks.isEmpty, store.plantedBug != .forgetsEarly {
      state.record(
        Decision(id: attempt.id, slot: context.slot, writeBacks: result.writeBacks))
    }
    return result
  }

  func resolve(_ id: TransactionID) -> StepResult {
    if let decision = state.decisions[id] {
      Coverage.mark(.commitLearnedFromCoordinatorShard)
      return StepResult(writeBacks: decision.writeBacks)
    }
    Coverage.mark(.abortedByParticipant)
    state.abort(id)
    return StepResult(status: .aborted)
  }

  private func forget(_ forget: Forget, _ context: ApplyContext) -> StepResult {
    for commit in forget.commits { store.replay?.note(context.slot, follows: commit) }
    for id in forget.ids { state.forget(id) }
    return StepResult()
  }
}
