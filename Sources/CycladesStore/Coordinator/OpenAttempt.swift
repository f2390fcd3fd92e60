internal import CycladesStateMachine
internal import CycladesTransport

/// The coordinator's side of two-phase commit, for one attempt at a transaction.
final class OpenAttempt {
  let coordinator: TransactionCoordinator
  let table: SlotTable
  let version: ClusterVersion
  let home: Int
  let header: Attempt
  let startedAt: Instant
  private(set) var isEnded = false

  private let transaction: Transaction
  /// The shards that have granted locks, with the log slot of the last step there.
  private(set) var lastSlots: [Int: LogSlot] = [:]
  private var latestTime: UInt64 = 0
  private var firstExpiry = UInt64.max

  /// After so many retries a key may expire during the transaction, which might never end otherwise.
  private static let expiryRetriesMax = 3
  private static let lockTimeoutMax = 60_000

  var id: TransactionID { header.id }
  var time: UInt64 { header.time }

  /// When the first of its keys expires; 0 if one had expired while others were read.
  var validUntil: UInt64 {
    if transaction.refusedDecisionCount >= Self.expiryRetriesMax { return .max }
    return latestTime < firstExpiry ? firstExpiry : 0
  }

  init(_ transaction: Transaction, home: Int, _ host: any TransactionHost) {
    self.transaction = transaction
    self.home = home
    coordinator = transaction.coordinator
    table = host.table
    version = host.version
    startedAt = host.now
    header = Attempt(
      id: coordinator.nextID(), ticket: transaction.retries.ticket, time: host.time,
      author: transaction.program.author)
  }

  func step(_ share: Share, _ trial: Trial? = nil) -> Prepare {
    Prepare(
      attempt: header, home: UInt32(home), timeout: UInt32(clamping: transaction.lockTimeout),
      share: share, trial: trial)
  }

  func note(_ slot: LogSlot, in shard: Int) { lastSlots[shard] = max(lastSlots[shard] ?? 0, slot) }

  /// Collects the votes of some shards, in the same order.
  func prepare(
    _ steps: [(shard: Int, step: Prepare)], abandons: ((Set<Int>) -> Bool)?,
    _ next: @escaping ([Result<Vote, StepError>]) -> Void
  ) {
    transaction.visited.reserveCapacity(steps.count)
    transaction.visited.formUnion(steps.lazy.map(\.shard))
    lastSlots.reserveCapacity(steps.count)
    coordinator.send(steps, abandons: abandons, each: count, next)
  }

  private func count(_ shard: Int, _ vote: Vote) {
    note(vote.slot, in: shard)
    latestTime = max(latestTime, vote.logTime)
    firstExpiry = min(firstExpiry, vote.validUntil)
  }

  /// Asks the home to commit, and ends the transaction unless another attempt may succeed.
  ///
  /// - Parameter reply: the reply to the client, given those to the home's share.
  func decide(
    _ step: Decide, reply: @escaping ([UInt8]) -> [UInt8], refused: @escaping (StepError) -> Void
  ) {
    let conclusion = step.conclusion
    coordinator.send(step, to: home) { [self] late in
      let verdict = try? late?.get()
      // Without a reply it may still have committed, so the participants must ask the home.
      if let verdict {
        commit(verdict, conclusion, isHeld: false)
      } else if late != nil {
        release()
      }
      transaction.finishLate(verdict.map { reply($0.replies) })
    } _: { [self] result in
      switch result {
      case .success(let verdict):
        coordinator.lastDecision = coordinator.host.map { (home, $0.now) }
        commit(verdict, conclusion, isHeld: coordinator.scheduler.holdsCommit(of: transaction))
        transaction.finish(.executed(reply(verdict.replies)), hasCommitted: true)
      case .failure(.unanswered(.unknown)):
        isEnded = true
        transaction.finish(.failed(.unknown))
      case .failure(.unanswered(let outcome)): abort(.failed(outcome))
      case .failure(.undone(let replies)): abort(.executed(reply(replies)))
      case .failure(.failed(let error)): abort(.rejected(error))
      case .failure(let error):
        if error == .conflict {
          transaction.refusedDecisionCount += 1
          transaction.visited.insert(home)
        }
        refused(error)
      }
    }
  }

  /// - Parameter isHeld: whether the commit may wait for the next step or `flush`.
  private func commit(_ verdict: Verdict, _ conclusion: Conclusion?, isHeld: Bool) {
    var verdict = verdict
    verdict.writeBacks = verdict.openWrites(after: conclusion, home: UInt32(home))
    if !lastSlots.isEmpty { coordinator.counters.committed += 1 }
    coordinator.heldCommits.append((id, verdict, home))
    if !isHeld { coordinator.sendHeldCommits() }
    for writes in verdict.writeBacks { transaction.visited.remove(Int(writes.shard)) }
    // Only a cut leaves locks in its home.
    if transaction.program.form != .cut { transaction.visited.remove(home) }
    release()
  }

  /// Gives up its locks, and makes another attempt when its turn has come.
  func retry(after error: StepError, waitingFor needs: @escaping () -> [Int: LockNeed]) {
    var failure = TransactionResult.timedOut
    switch error {
    case .unanswered(.notDone(let reason)) where reason != .noLeader:
      return abort(.failed(.notDone(reason)))
    case .unanswered: failure = .failed(.notDone(.noLeader))
    case .aborted: transaction.lockTimeout = min(2 * transaction.lockTimeout, Self.lockTimeoutMax)
    // The shard of a hint may have been merged away.
    case .moved: transaction.hints = .init(discovered: transaction.hints.discovered)
    default: break
    }
    coordinator.scheduler.retry(transaction, after: error, waitingFor: needs, release: release) {
      [self, failure] in
      abort(failure)
    }
  }

  /// Ends the transaction without a commit.
  func abort(_ result: TransactionResult) {
    release()
    transaction.finish(result)
  }

  /// Gives up its locks in some shards and claims those keys, in order to prepare there again.
  ///
  /// - Parameter done: gets false if a release may still arrive, and so undo that prepare.
  func yield(_ shards: [Int], _ done: @escaping (Bool) -> Void) {
    let step = Release(id: id, ticket: header.ticket, keepsClaim: true)
    coordinator.send(shards.map { ($0, step) }, abandons: nil) { [self] shard, _ in
      lastSlots[shard] = nil
    } _: {
      done(StepError.gravest(in: $0) == nil)
    }
  }

  func release(keepingClaims: Bool = false) {
    isEnded = true
    let step = Release(id: id, ticket: header.ticket, keepsClaim: keepingClaims)
    let shards =
      keepingClaims ? lastSlots.keys.sorted() : exchange(&transaction.visited, with: []).sorted()
    for shard in shards { coordinator.send(step, to: shard) }
  }
}
