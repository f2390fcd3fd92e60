internal import CycladesPlanted
internal import CycladesStateMachine
internal import CycladesTransport

/// A shard's side of two-phase commit. Commands see only the locks that it takes.
///
/// At prepare it runs its commands on trial and undoes them, so the coordinator has all replies before
/// the decision. At commit it installs the trial's ``WriteSet``, or else runs the writes again. They
/// have the same effect, because their keys were locked, and time and random numbers are the trial's.
///
/// The home's log has the decision: `decide` commits an attempt, or an earlier `resolve` has aborted
/// it. The home locks its own keys only for calls, and not for a share.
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

  /// The time at which a prepared attempt runs.
  func time(of id: TransactionID) -> UInt64? { state.prepared[id]?.attempt.time }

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
      guard let step = homes(prepared.home)?.state.verdict(on: id)?.commit(of: id, in: group) else {
        continue
      }
      let context = ApplyContext(group: group, slot: slot, time: store.logTime)
      while (try? commit(step, context)) == nil {}
      store.shard.resetScope()
    }
  }

  // MARK: - Steps

  func beginLoggedStep() {
    // The cluster map reaches a version a moment before its shards do.
    store.shard.clusterVersion = max(store.shard.clusterVersion, VersionGate.transactions.version)
    queue.invalidate()
    dropOutdatedTrials()
  }

  /// A commit follows the rules of its own cluster version.
  private func dropOutdatedTrials() {
    if trialVersion == store.clusterVersion { return }
    (trialVersion, writeSets, triedWrites) = (store.clusterVersion, [:], [:])
  }

  func retry(_ retry: Retry, _ context: ApplyContext, mayWrite: Bool) throws(StepError) -> [UInt8] {
    guard store.clusterVersion.has(.transactions) else { throw shares.moved }
    var reply = Reply()
    (store.shard.scope.footprint, store.shard.scope.horizon) = (Footprint(), retry.horizon)
    let command = retry.command
    store.slowLog?.beginStep(of: retry.ticket.id, in: context.group)
    store.performUnwrapping(command.rawSpan, context, mayWrite: mayWrite, &reply)
    if store.shard.deferral == .conflict, let footprint = store.shard.scope.footprint {
      throw mayWrite
        ? state.claim(footprint, retry.ticket, at: context.time)
        : .pendingWrites(horizon: context.slot)
    }
    if mayWrite { state.dropClaim(retry.ticket) }
    guard store.shard.deferral == nil else { throw shares.moved }
    return reply.bytes
  }

  // MARK: - The steps of every participant

  func prepare(_ step: Prepare, _ context: ApplyContext) throws(StepError) -> Vote {
    var prepared = PreparedTransaction(
      attempt: step.attempt, home: step.home, timeout: step.timeout, slot: context.slot,
      preparedAt: context.time, reassignment: step.share.reassignment,
      isInteractive: step.trial != nil)
    prepared.attempt.time = shares.time(of: step.attempt, agreed: step.trial?.agreedTime)
    store.slowLog?.beginStep(of: step.attempt.ticket.id, in: context.group)
    guard let trial = step.trial else { return try prepareShare(step, &prepared, context) }
    return try prepareCalls(trial, in: step.share.slots, &prepared, context)
  }

  /// Checks that a transaction may lock some keys now. Otherwise it claims them.
  private func admit(
    _ keys: Footprint, isLocked: Bool, for prepared: PreparedTransaction, at time: UInt64
  ) throws(StepError) {
    let ticket = prepared.attempt.ticket
    // Locks on patterns are in no footprint.
    let knowsHolders = store.shard.locks.patterns.isEmpty
    let isFree =
      !isLocked || keys.orderedBy != nil && knowsHolders && state.holders(of: keys).isEmpty
    if isFree, !state.isClaimed(keys, before: ticket) { return state.dropClaim(ticket) }
    let mayWait = prepared.isInteractive && knowsHolders && state.mayWait(for: keys, ticket)
    let error = state.claim(keys, ticket, at: time)
    throw error == .conflict && mayWait ? .waiting : error
  }

  private func prepareShare(
    _ step: Prepare, _ prepared: inout PreparedTransaction, _ context: ApplyContext
  ) throws(StepError) -> Vote {
    let share = step.share
    let id = step.attempt.id
    guard state.prepared[id] == nil else { throw .malformed }
    guard let location = shares.survey(share, mayWrite: true), var footprint = location.footprint
    else { throw shares.moved }
    let blindRun = shares.blindRun(share)
    if step.isOrdered, blindRun != nil {
      footprint.orderedBy = planted("sharesAcrossHomes") ? 0 : step.home
    }
    try admit(footprint, isLocked: location.isLocked, for: prepared, at: context.time)
    if share.form == .pipeline { queue.remove(step.attempt.ticket) }
    if let failure = shares.watchFailure(of: share, at: context.time) {
      throw .failed(reply: failure)
    }
    if share.loans.contains(where: { store.shard.needsStaging($0) }) {
      throw .needsCalls(loanBytes: store.shard.byteCount(of: share.loans))
    }
    let values =
      if let reassignment = share.reassignment {
        try reassigner.offer(reassignment, bytesMax: Int(step.loanBytesMax))
      } else {
        try store.shard.lend(share.loans, bytesMax: Int(step.loanBytesMax))
      }
    let run =
      blindRun
      ?? shares.at(prepared.attempt.time, context) { context in
        store.shard.beginTrial()
        // The home counts and lists the lent keys.
        for key in share.loans.map(\.key) where footprint.whole != .unused {
          _ = store.shard.table.remove(key.rawSpan)
        }
        let run = shares.run(share, context, mayWrite: true, seed: id.digest)
        writeSets[id] = store.shard.endTrial(
          keepsWrites: run.isLikeRedo && footprint.whole == .unused)
        return run
      }
    if let failure = run.failure { throw .failed(reply: failure) }
    prepared.validUntil = location.validUntil ?? .max
    prepared.footprint = footprint
    prepared.redo = run.redo.commands.bytes
    lock(prepared)
    return Vote(
      slot: context.slot, logTime: store.logTime, validUntil: prepared.validUntil,
      clock: share.loans.isEmpty ? 0 : store.shard.clockToFollow, replies: run.replies.bytes,
      values: values)
  }

  private func prepareCalls(
    _ trial: Trial, in slots: Range<Int>, _ prepared: inout PreparedTransaction,
    _ context: ApplyContext
  ) throws(StepError) -> Vote {
    guard store.clusterVersion.has(.interactiveTransactions) else { throw shares.moved }
    let id = prepared.attempt.id
    guard trial.isOpen == (state.prepared[id] != nil) else { throw .aborted }
    if store.clusterVersion.has(.extendedLocks) {
      state.extendTimeout(of: id, to: prepared.timeout)
    }
    if trial.isOpen, trial.calls.isEmpty {
      workspaces.update(id)
      return Vote(slot: context.slot)
    }
    // Its own locks must not be in its way.
    var held = unlock(id)
    defer { if let held { lock(held) } }
    if let held { prepared = held }
    if planted("trialDropsLocks") { prepared.footprint = Footprint() }
    let calls = workspaces.expand(trial.calls, of: id)
    let runner = CallRunner(store: store, id: id, slots: slots)
    guard
      let location = shares.at(prepared.attempt.time, context, { _ in runner.survey(calls) }),
      var added = location.footprint?.subtracting(prepared.footprint)
    else { throw shares.moved }
    try admit(added, isLocked: location.isLocked, for: prepared, at: context.time)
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
    workspaces.update(id) { ($0.slots, $0.patterns) = (slots, patterns) }

    if let error = store.enterContext(packed: trial.context) { throw .failed(reply: error) }
    defer { store.leaveContext() }
    let tried = triedWrites[id] ?? TriedWrites()
    triedWrites[id] = tried
    let results = shares.at(prepared.attempt.time, context) { runner.trial(calls, tried, $0) }
    if !planted("dropsRetainedCalls") { workspaces.retain(trial.calls, of: id) }
    return Vote(
      slot: context.slot, logTime: store.logTime, validUntil: validUntil, clock: clock,
      trial: TrialResults(results: results, room: UInt64(clamping: store.room(context))))
  }

  /// Idempotent, and cannot fail: memory limits were checked at prepare.
  func commit(_ commit: Commit, _ context: ApplyContext) throws(StepError) -> LogSlot {
    guard let prepared = unlock(commit.id) else { return context.slot }
    // A predecessor that has yet to write one of its keys still locks it.
    if !commit.predecessors.isEmpty, store.shard.locks.blocks(prepared.footprint),
      !planted("ignoresPredecessors")
    {
      for id in commit.predecessors {
        _ = try self.commit(Commit(id: id, decidedAt: commit.decidedAt), context)
      }
    }
    let workspace = prepared.isInteractive ? workspaces.all[commit.id] : nil
    if let workspace, !workspace.patterns.isEmpty {
      store.replay?.floor = context.slot
      guard
        shares.at(
          prepared.attempt.time, context, { _ in stager.advanceHandover(commit.id, workspace) })
      else {
        lock(prepared)
        throw .unfinished
      }
    }
    defer { workspaces.remove(commit.id) }
    var writes = writeSets.removeValue(forKey: commit.id)
    var tried = workspace == nil ? nil : triedWrites.removeValue(forKey: commit.id)
    // A trial does not record the events of missing and new keys.
    if store.shard.needsLookups { (writes, tried) = (nil, nil) }
    if planted("fallibleCommit"), context.slot % 64 == 0 { return context.slot }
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
    return context.slot
  }

  func release(_ release: Release, _ context: ApplyContext) -> LogSlot {
    let prepared = unlock(release.id)
    workspaces.remove(release.id)
    (writeSets[release.id], triedWrites[release.id]) = (nil, nil)
    if !release.keepsClaim {
      state.dropClaim(release.ticket)
    } else if let prepared {
      state.claim(prepared.footprint, release.ticket, at: context.time)
    }
    return context.slot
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
    guard prepared.isInteractive, !planted("patternsUnlocked"),
      let patterns = workspaces.all[prepared.attempt.id]?.patterns, !patterns.isEmpty
    else { return nil }
    return patterns
  }

  // MARK: - The steps of the home

  func decide(_ step: Decide, _ context: ApplyContext) throws(StepError) -> Verdict {
    let id = step.attempt.id
    let isAborted =
      step.conclusion == nil
      ? !step.participants.isEmpty && state.isAborted(id)
      : (state.prepared[id] == nil || state.isAborted(id)) && !planted("concludesAborted")
    if isAborted { throw .aborted }
    guard let call = step.session else { return try record(step, context) }
    guard call.layout.isValid(shareCount: step.participants.count + 1) else { throw .malformed }
    let number = try admit(call, context)
    func cache(_ replies: [UInt8]) {
      if planted("unrecordedSession") { return }
      let parts = [replies] + step.participants.map(\.replies)
      store.sessions.record(
        number,
        reply: step.conclusion?.reply ?? call.layout.reply(step.share.form, parts, seed: id.digest))
    }
    do throws(StepError) {
      if let failure = call.failure { throw .failed(reply: failure) }
      let verdict = try record(step, context)
      cache(verdict.replies)
      return verdict
    } catch {
      if case .failed(let reply) = error { store.sessions.record(number, reply: reply) }
      if case .undone(let replies) = error { cache(replies) }
      throw error
    }
  }

  /// Checks that a numbered transaction is no duplicate.
  private func admit(_ call: SessionCall, _ context: ApplyContext) throws(StepError)
    -> CommandNumber
  {
    guard call.numbers.count == 3, call.numbers[2] > 0, call.numbers[1] >= call.numbers[2] else {
      throw .malformed
    }
    guard store.shard.ownership.serves(KeySlot(clamping: Int(call.slot))) else {
      throw shares.moved
    }
    // A merge has copied the sessions, and its lock does not stop a share without keys.
    if isReassigning { throw .stalled }
    let number = CommandNumber(
      session: call.numbers[0], sequence: call.numbers[1], floor: call.numbers[2])
    switch store.sessions.admit(number, slot: context.slot) {
    case .perform: return number
    case .replay(let earlier): throw .failed(reply: earlier)
    case .refuse(let error):
      var reply = Reply()
      reply.append(error, store.clusterVersion)
      throw .failed(reply: reply.bytes)
    }
  }

  /// Applies the home's part, and records the decision.
  private func record(_ step: Decide, _ context: ApplyContext) throws(StepError) -> Verdict {
    let id = step.attempt.id
    var verdict = Verdict()
    if let conclusion = step.conclusion {
      guard store.logTime < step.validUntil else { throw .conflict }
      for entry in conclusion.follows { store.replay?.note(context.slot, follows: entry) }
      let own = conclusion.writes.first { $0.shard == context.group } ?? WriteBack()
      verdict.isUnfinished = (try? commit(Commit(id: id, writeBack: own), context)) == nil
    } else {
      verdict = try runHome(step, context)
    }
    decisionCount += 1
    verdict.slot = context.slot
    // For a participant without writes, commit and abort are the same.
    let open = verdict.openWrites(after: step.conclusion, home: context.group)
    if !open.isEmpty, !planted("forgetsEarly") {
      state.record(
        Decision(id: id, slot: context.slot, writeBacks: open), isOrdered: step.isOrdered)
      if step.isOrdered { verdict.predecessors = state.verdict(on: id)!.predecessors }
    }
    return verdict
  }

  private func runHome(_ decide: Decide, _ context: ApplyContext) throws(StepError) -> Verdict {
    let (attempt, share) = (decide.attempt, decide.share)
    store.shard.scope.slots = share.slots
    store.shard.scope.borrowed = Set(decide.participants.lazy.flatMap(\.loans).map(\.key))
    guard let location = shares.survey(share, mayWrite: true), let footprint = location.footprint
    else { throw shares.moved }
    // One of the transaction's keys may have expired here, and another not where it was read.
    if location.isLocked || decide.validUntil <= store.logTime {
      throw state.claim(footprint, attempt.ticket, at: context.time)
    }
    state.dropClaim(attempt.ticket)
    if share.form == .pipeline { queue.remove(attempt.ticket) }
    if let failure = shares.watchFailure(of: share, at: context.time) {
      throw .failed(reply: failure)
    }
    store.shard.scope.footprint = footprint
    store.slowLog?.beginStep(of: attempt.ticket.id, in: context.group)
    let verdict: Verdict
    do throws(StepError) {
      if let reassignment = share.reassignment {
        verdict = try reassigner.adopt(reassignment, from: decide.participants, own: share.slots)
        store.replay?.floor = context.slot
      } else {
        verdict = try shares.at(shares.time(of: attempt), context) { (context) throws(StepError) in
          try shares.runWithLoans(decide, context)
        }
      }
    } catch {
      guard error == .conflict else { throw error }
      throw state.claim(store.shard.scope.footprint ?? footprint, attempt.ticket, at: context.time)
    }
    if footprint.whole == .write { store.shard.restartMigration() }
    for one in decide.participants
    where store.replay != nil && verdict.writeBacks.contains(where: { $0.shard == one.shard }) {
      store.replay?.note(context.slot, follows: LogEntryID(shard: one.shard, slot: one.slot))
    }
    return verdict
  }

  func resolve(_ step: Resolve, _ context: ApplyContext) throws(StepError) -> Verdict {
    guard let verdict = state.verdict(on: step.id) else {
      Coverage.mark(.abortedByParticipant)
      state.abort(step.id)
      throw .aborted
    }
    Coverage.mark(.commitLearnedFromCoordinatorShard)
    return verdict
  }

  func forget(_ forget: Forget, _ context: ApplyContext) -> LogSlot {
    for commit in forget.commits { store.replay?.note(context.slot, follows: commit) }
    for id in forget.ids { state.forget(id) }
    return context.slot
  }
}
