internal import CycladesStateMachine
internal import CycladesTransport

/// Decides when the transactions of one coordinator make their attempts. It is the only way into this
/// folder, besides the deadline in ``Retries`` and the members of a ``TransactionGroup``.
///
/// None of its parts can change a result: the locks decide what an attempt may do. A transaction
/// passes them in this order:
///
/// | Part | Makes it wait |
/// |---|---|
/// | ``ScriptAdmission`` | For other scripts, whose keys are still unknown |
/// | ``OpenGroups`` | For a like transaction, whose attempt it then shares |
/// | ``HotKeys`` | In the shards' queues before its first attempt |
/// | ``LockWait`` | In the shards' queues after it has met a lock |
///
/// A batch of pipelines waits for its clients by a ``ClientWave``, and for locks by a ``BatchWait``.
final class TransactionScheduler {
  /// What the scheduler keeps for one transaction.
  struct Place {
    var membership = OpenGroups.Membership()
    fileprivate var batchWait: BatchWait?
  }

  private let admission = ScriptAdmission()
  private let groups = OpenGroups()
  private let hotKeys = HotKeys()
  private let lockWaits = LockWaits()
  private var waves = (reads: ClientWave(), writes: ClientWave())

  /// Abandons all transactions.
  func removeAll() {
    admission.removeAll()
    groups.removeAll()
    lockWaits.removeAll()
  }

  // MARK: - The first attempt

  /// Calls a transaction's `start`, at once unless it has scripts.
  func admit(_ transaction: Transaction) {
    transaction.program.hasScripts
      ? admission.enter(transaction) : transaction.start()
  }

  /// Whether calls of its script with other declared keys are waiting for each other.
  func hasContendedScript(_ transaction: Transaction) -> Bool {
    transaction.program.hasScripts
      && hotKeys.containsAny(of: [OpenGroups.scriptSignature(of: transaction)].compactMap { $0 })
  }

  /// Has a transaction make an attempt when its turn has come, or share that of another.
  func schedule(_ transaction: Transaction, _ plan: TransactionPlan) {
    transaction.retries.hotKeyCandidates = plan.hotKeyCandidates
    transaction.place.membership.shardCount = plan.parts.count
    if join(transaction) { return }
    // The calls of a script may all use keys that they do not declare.
    if transaction.mode.usesCalls, groups.admits(transaction),
      let signature = OpenGroups.scriptSignature(of: transaction)
    {
      transaction.retries.hotKeyCandidates.append(signature)
    }
    guard hotKeys.containsAny(of: transaction.retries.hotKeyCandidates) else {
      return transaction.attempt(plan)
    }
    groups.open(transaction)
    let needs = plan.lockNeeds(
      locksHome: transaction.mode.usesCalls || transaction.group != nil,
      transaction.coordinator.list)
    wait(transaction.retries, for: needs) {
      transaction.attempt(plan)
    } timedOut: {
      transaction.finish(.timedOut)
    }
  }

  func attemptBegins(_ transaction: Transaction) {
    groups.close(transaction)
    transaction.place.batchWait = nil
  }

  // MARK: - Further attempts

  /// Schedules the next attempt after a failed one.
  ///
  /// - Parameter release: gives up the locks of the failed attempt, and perhaps claims their keys.
  func retry(
    _ transaction: Transaction, after error: StepError,
    waitingFor needs: @escaping () -> [Int: LockNeed], release: (_ keepsClaims: Bool) -> Void,
    timedOut: @escaping () -> Void
  ) {
    switch error {
    case .unanswered, .stalled:
      admission.leave(transaction)
      if groups.hasBystanders(transaction) {
        release(false)
        return groups.split(transaction)
      }
      fallthrough
    case .conflict:
      if join(transaction) { return release(false) }
      groups.open(transaction)
    default: break
    }
    let watched = error == .conflict ? wholeShardsToWatch(transaction, needs) : nil
    release(error == .conflict && watched == nil)
    retry(
      transaction.retries, after: error, waitingFor: { watched ?? needs() },
      { transaction.attempt() }, timedOut: timedOut)
  }

  /// Repeats a step after a pause. If it has met a lock, it first waits for its turn.
  func retry(
    _ retries: Retries, after error: StepError, waitingFor needs: @escaping () -> [Int: LockNeed],
    _ attempt: @escaping () -> Void, timedOut: @escaping () -> Void
  ) {
    let isQueued = error == .conflict || error == .stalled
    if isQueued {
      hotKeys.note(retries.hotKeyCandidates, change: retries.isBatch ? HotKeys.scoreMax : 2)
    }
    let isScheduled = retry(retries, after: error) { [self] in
      guard isQueued else { return attempt() }
      wait(retries, for: needs(), expectsStall: error == .stalled, attempt, timedOut: timedOut)
    }
    if !isScheduled { timedOut() }
  }

  /// Repeats a step after a pause; false if it is too late for that.
  func retry(_ retries: Retries, after error: StepError, _ attempt: @escaping () -> Void) -> Bool {
    guard let delay = retries.nextDelay(after: error) else { return false }
    if error != .conflict { leaveQueues(retries) }
    retries.coordinator.host?.schedule(after: delay, attempt)
    return true
  }

  /// A place in line for whole shards would stall all their keys for as long as the longest queue takes.
  /// So such a transaction first only watches the queues, until it is the oldest.
  private func wholeShardsToWatch(_ transaction: Transaction, _ needs: () -> [Int: LockNeed])
    -> [Int: LockNeed]?
  {
    let retries = transaction.retries
    guard !retries.isBatch, !retries.hasWatched else { return nil }
    let needs = needs()
    guard needs.values.contains(where: { $0.footprint.whole != .unused }) else { return nil }
    retries.hasWatched = true
    return needs.mapValues { LockNeed(mode: .watch, footprint: $0.footprint) }
  }

  // MARK: - Groups

  private func join(_ transaction: Transaction) -> Bool {
    guard groups.join(transaction) else { return false }
    admission.leave(transaction)
    leaveQueues(transaction.retries)
    return true
  }

  /// Has each transaction of a group go on alone.
  func dissolveGroup(of leader: Transaction) { groups.dissolve(leader) }

  // MARK: - Lock queues

  /// Takes a leader's announcement, unless it is for another coordinator.
  func receive(_ grant: LockGrant) { lockWaits.receive(grant) }

  /// Waits for a turn at some keys, and keeps the places until ``leaveQueues(_:)``.
  private func wait(
    _ retries: Retries, for needs: [Int: LockNeed], expectsStall: Bool = false,
    _ attempt: @escaping () -> Void, timedOut: @escaping () -> Void
  ) {
    lockWaits.wait(retries, for: needs, expectsStall: expectsStall) { [self] ending in
      switch ending {
      case .skipped: attempt()
      case .ready(let contendedCount):
        // A batch can wait in a few shards at less cost than it can queue in all.
        let isHot = contendedCount > (retries.isBatch ? needs.count / 2 : 0)
        hotKeys.note(retries.hotKeyCandidates, change: isHot ? 1 : -1)
        attempt()
      case .stalled: retries.mayWait ? attempt() : timedOut()
      case .timedOut:
        if retries.mayWait { retries.coordinator.counters.timeouts += 1 }
        timedOut()
      }
    }
  }

  func leaveQueues(_ retries: Retries) {
    for shard in exchange(&retries.queues, with: []).sorted() {
      retries.coordinator.send(LockRequest(action: .leave, ticket: retries.ticket), to: shard)
    }
  }

  // MARK: - Batches of pipelines

  /// Whether a batch with so many pipelines waits for more.
  func delaysBatch(ofReads isRead: Bool, having count: Int, at now: Instant) -> Bool {
    isRead
      ? waves.reads.shouldWait(having: count, at: now)
      : waves.writes.shouldWait(having: count, at: now)
  }

  /// Accounts for a batch that has ended. Returns for how long the next one may wait, if at all.
  func batchEnded(
    ofReads isRead: Bool, count: Int, waiting: Int, took duration: Duration, at now: Instant
  ) -> Duration? {
    isRead
      ? waves.reads.served(count, waiting: waiting, took: duration, at: now)
      : waves.writes.served(count, waiting: waiting, took: duration, at: now)
  }

  /// Whether a commit may wait for the next batch, and share its log entries. That would hold up other
  /// batches that wait for its locks.
  func holdsCommit(of transaction: Transaction) -> Bool {
    transaction.retries.isBatch && !hotKeys.containsAny(of: [HotKeys.pipelines])
  }

  /// Has a batch keep its locks, and wait in those of its shards where it has met one.
  func wait(
    _ batch: Transaction, _ attempt: OpenAttempt, in shards: Set<Int>, of shardCount: Int,
    _ done: @escaping BatchWait.Completion
  ) {
    guard let now = batch.coordinator.host?.now else { return }
    if 2 * shards.count > shardCount { hotKeys.note([HotKeys.pipelines], change: 2) }
    let wait =
      batch.place.batchWait
      ?? BatchWait(batch.retries, lockWaits, roundTrip: now - attempt.startedAt, at: now)
    batch.place.batchWait = wait
    wait.wait(attempt, in: shards, done)
  }

  // MARK: - Ending

  func remove(_ transaction: Transaction, hasCommitted: Bool) {
    admission.leave(transaction, hasCommitted: hasCommitted)
    groups.close(transaction)
    // The shares of a batch have removed it from the queues.
    if hasCommitted, transaction.retries.isBatch, !transaction.mode.usesCalls { return }
    leaveQueues(transaction.retries)
  }
}
