/// Adaptive group commit: decides whether an idle log waits briefly for the clients it just served.
///
/// Most clients send a command when they get the reply to the last one. If the log writes as soon
/// as it can, they split into groups that alternate, and each write carries one group. Waiting
/// until all are back gives fewer and larger entries, but leaves the log idle meanwhile. The better
/// mode depends on client latency, write latency, and other users of the disk and the processors,
/// none of which is known here. So the eager and the delaying mode alternate in short trials, the
/// one with the higher throughput is kept, and after a while they are compared again.
///
/// When all clients move in one wave, they wait while the replicas work and vice versa, so every
/// wake-up delays everyone. In the delaying mode the reactor therefore busy-polls, and the first
/// part of the wave is completed before the rest is applied. Both are turned off with that mode
/// when the processor is needed elsewhere.
///
/// After Iyer and Druschel, *Anticipatory scheduling* (2001), where a disk waits for the next
/// request of the process that it has just served.
struct AdaptiveBatching {
  /// The longest delay after a write, in nanoseconds.
  private static let delayMax: UInt64 = 2_000_000
  /// How long to wait for each command of a wave, in nanoseconds. Clients that react to their replies return
  /// about twice as fast. Without this bound, a trial would hold independent clients for all of `delayMax`.
  private static let delayPerCommand: UInt64 = 20_000
  /// The length of a trial, in nanoseconds: about ten writes of a common disk.
  private static let trialLength: UInt64 = 20_000_000
  /// Trials in a comparison, half for each mode. The lower bound applies when one mode wins by
  /// `clearAdvantage`.
  private static let comparison = 6...16
  private static let clearAdvantage = 1.12
  /// For how many trial lengths the winning mode is kept.
  private static let holdRange = 32...256
  /// A trial with fewer commands is discarded.
  private static let commandsMin = 32
  /// Delaying must win by this factor, because it adds latency for the commands that are waiting.
  private static let advantage = 1.03
  /// A smaller wave is not worth busy-polling.
  private static let waveMin = 16
  /// How long the reactor polls without input, in nanoseconds: a fast disk's write plus a round
  /// trip.
  static let pollTime: UInt64 = 400_000

  /// Whether the delaying mode is on.
  private(set) var isDelaying = false
  /// Commands that have arrived and are not dispatched yet.
  private var batched = 0
  /// Dispatched commands whose clients have not sent another one.
  private var outstanding = 0
  /// The value of `outstanding` at the last dispatch.
  private var wave = 0
  private var dispatchedAt: UInt64 = 0
  /// The latest time to dispatch the current batch, once it has begun to wait.
  private var batchDeadline: UInt64?
  /// The latest deadline that the host has set a timer for.
  private var timerAt: UInt64 = 0
  private var trialBegan: UInt64 = 0
  private var dispatchedInTrial = 0
  /// Trials of the current comparison, and each mode's summed rates in commands per nanosecond.
  private var trials = 0
  private var eagerRate = 0.0
  private var delayingRate = 0.0
  /// The result of the last comparison, for how many trials it is kept, and how many remain.
  private var prefersDelaying = false
  private var holdTrials = 0
  private var holdRemaining = 0
  /// The eager rate in that comparison, which identifies the same load after a pause.
  private var knownRate = 0.0
  private var hasPaused = false

  /// Counts a submitted command.
  mutating func noteCommand() {
    batched += 1
    if outstanding > 0 { outstanding -= 1 }
  }

  /// The time until which to hold the batch, on the clock of `now`; `nil` to dispatch it now.
  ///
  /// - Parameter idleSince: When the log's last write ended. Later writes do not extend the
  ///   deadline, because a node writes constantly for groups that others lead.
  mutating func deadline(at now: UInt64, idleSince: UInt64) -> UInt64? {
    guard isDelaying && batched > 0 && isWaveOutstanding else { return nil }
    // Behind a slow disk, even a few clients are worth a part of a write.
    let lastWrite = idleSince > dispatchedAt ? idleSince - dispatchedAt : 0
    let delay = UInt64(wave) * Self.delayPerCommand + lastWrite / 4
    let due = batchDeadline ?? min(now &+ delay, idleSince &+ Self.delayMax)
    batchDeadline = due
    return now < due ? due : nil
  }

  /// Whether the host must set a timer for `deadline`, because none wakes the event loop then.
  mutating func needsTimer(for deadline: UInt64) -> Bool {
    guard timerAt < deadline else { return false }
    timerAt = deadline
    return true
  }

  /// Whether to busy-poll, because a wave's commands or their decision may arrive at any moment.
  func shouldPoll(at now: UInt64) -> Bool {
    isDelaying && wave >= Self.waveMin && now &- dispatchedAt < Self.delayMax
  }

  /// Whether the last command completed the first sixth of the wave. Its replies keep clients busy
  /// for about as long as the rest takes to apply.
  var isFirstBatchFull: Bool { isDelaying && wave >= Self.waveMin && batched == wave / 6 }

  /// The last sixteenth of a wave is not awaited: those clients may be slow or gone.
  private var isWaveOutstanding: Bool { outstanding * 16 > wave }

  /// Records that the batch was dispatched.
  mutating func noteDispatch(at now: UInt64) {
    if batched == 0 { return }
    // Clients that missed the deadline are not awaited again.
    if isDelaying && isWaveOutstanding { outstanding = 0 }
    outstanding += batched
    wave = outstanding
    dispatchedAt = now
    dispatchedInTrial += batched
    batched = 0
    batchDeadline = nil
    let lasted = now &- trialBegan
    if lasted < Self.trialLength { return }
    if lasted < 2 * Self.trialLength && dispatchedInTrial >= Self.commandsMin {
      endTrial(rate: Double(dispatchedInTrial) / Double(lasted))
    } else {
      // A pause or very little load: discard the comparison and do not delay.
      (isDelaying, hasPaused) = (false, true)
      (trials, eagerRate, delayingRate) = (0, 0, 0)
    }
    trialBegan = now
    dispatchedInTrial = 0
  }

  private mutating func endTrial(rate: Double) {
    if hasPaused && !(knownRate / 2...knownRate * 2).contains(rate) {
      (holdTrials, holdRemaining) = (0, 0)
    }
    hasPaused = false
    if holdRemaining > 0 {
      holdRemaining -= 1
      isDelaying = prefersDelaying
      return
    }
    if isDelaying { delayingRate += rate } else { eagerRate += rate }
    isDelaying.toggle()
    trials += 1
    let isClear = max(delayingRate, eagerRate) > Self.clearAdvantage * min(delayingRate, eagerRate)
    let needed = isClear ? Self.comparison.lowerBound : Self.comparison.upperBound
    if trials < needed || !trials.isMultiple(of: 2) { return }
    isDelaying = delayingRate > Self.advantage * eagerRate
    let isConfirmed = holdTrials > 0 && isDelaying == prefersDelaying
    holdTrials =
      isConfirmed ? min(2 * holdTrials, Self.holdRange.upperBound) : Self.holdRange.lowerBound
    holdRemaining = holdTrials
    prefersDelaying = isDelaying
    knownRate = eagerRate / Double(trials / 2)
    (trials, eagerRate, delayingRate) = (0, 0, 0)
  }
}
