import CycladesReplication
import CycladesState
import CycladesTransport
import Synchronization

/// The current run of a worker, which is a task that runs one method after another.
///
/// Unchecked: the first group of properties belongs to that task, and the second changes only under
/// the lock of `MethodWorkers`.
final class MethodRun: @unchecked Sendable {
  enum Visit { case plain, reclaiming }

  var kind: ActorKind?
  var rules = Activation.Rules()
  var instance: (any AnyObject & Sendable)?
  var storedState: StoredState?
  /// Why the state could not be read.
  var damage: RunError?
  let handler = ActorResultHandler()
  /// `nil` if it is unchanged.
  var state: StateChange?
  var effects: TurnEffects?
  /// What the indexes have of the actor before this run.
  var indexEntries = IndexEntries()
  /// What they are to have of the state that it stores.
  var newIndexEntries: IndexEntries?
  /// Set if the run only brings those up to date.
  var visit: Visit?
  /// The indexes for which that has not been possible.
  var indexFailures: [IndexFailure] = []
  /// Set while the run stores a state in its new form.
  var migrates = false
  /// Set while durable collections are decoded, which may take longer than `methodTimeout`.
  let isLoading = Atomic(false)

  var turn = Turn()
  var work: Work!
  var activation: Activation?
  /// Unique within its reactor.
  var number: UInt64 = 0
  var task: Task<Void, Never>?
  var isAbandoned = false
  /// Set by a tick, so that a slow job gives way to its actor's messages and to timeouts.
  var endsJob = false
  var jobByteCount = 0
  /// When a tick first saw this run, and when it was last searched for a deadlock.
  var seenAt: Instant?
  var probedAt: Instant?
  /// Its position among the busy workers.
  var busyIndex: Int?

  var result: CallResult {
    get { handler.result }
    set { handler.result = newValue }
  }

  var trace: [String: String] { work.trace }

  /// What the call's idempotency key and result leave of `storedBytesMax`.
  var room: Int { rules.room - (work.key.map { $0.byteCount + result.encoded.count } ?? 0) }

  var retryKey: OverdueRuns.Key {
    .init(actor: turn.actor, method: work.method, message: work.message?.number)
  }

  func begin(_ work: Work, of activation: Activation, number: UInt64) {
    // A task that has outlived its method keeps that turn.
    if !isKnownUniquelyReferenced(&turn) { turn = Turn() }
    turn.begin(activation.actor, callers: work.callers)
    turn.appVersion = rules.appVersion
    turn.attemptNumber = work.call == nil ? 1 + (work.message?.attemptCount ?? 0) : 1
    turn.usesLatestFormats = rules.usesLatestFormats
    work.activation = activation
    self.work = work
    self.number = number
    seenAt = nil
  }

  /// Moves the outcome to the work, and returns whether the job may go on.
  func end() -> Bool {
    let (result, work) = (exchange(&result, with: .value(.empty)), work!)
    work.blame = turn.blame
    work.state = state.take()
    work.effects = effects.take()
    let newEntries = newIndexEntries.take()
    guard case .value(let value) = result else {
      turn.end()
      work.fail(result)
      work.isExcused = exchange(&handler.isExcused, with: false)
      return rules.runsCalls && instance != nil
    }
    work.result = value
    work.byteCount = value.count + (work.state?.bytes.count ?? 0) + (work.effects?.byteCount ?? 0)
    if let newEntries, !newEntries.isSame(as: indexEntries) {
      work.indexChange = IndexChange(
        old: exchange(&indexEntries, with: newEntries), new: newEntries)
      work.byteCount += work.indexChange!.byteCount + activation!.name.count
      activation!.indexEntries = newEntries
    }
    return instance != nil && (rules.runsAhead || !work.hasChanges)
  }
}

/// A run as the reactor sees it. It may have ended since.
struct RunningMethod {
  let number: UInt64
  let turn: Turn
  let work: Work
  let activation: Activation
  let isAbandoned: Bool

  init(_ run: MethodRun) {
    number = run.number
    turn = run.turn
    work = run.work
    activation = run.activation!
    isAbandoned = run.isAbandoned
  }
}
