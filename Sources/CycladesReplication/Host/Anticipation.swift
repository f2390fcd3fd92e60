/// Whether an idle log had better wait a moment for the clients that it just served.
///
/// Most clients send a command when they have the answer to the last one. Where the log writes as soon as
/// it can, they fall into groups that take turns, and each write carries one of them. To wait until
/// all are back makes fewer and larger entries, but the log stands still meanwhile. Which is better
/// depends on how long clients take against how long a write takes, and on who else needs the disk and
/// the processors; none of that is known here. So both ways take turns for some hundredths of a second, the one
/// in which more commands leave is kept, and after a while they are compared again.
///
/// When all go in step, the clients wait while the replicas work and the other way round, and each moment that
/// somebody takes to wake up is lost to all. So a reactor that waits for a crowd does not sleep, and the crowd's
/// vanguard is answered before the rest is applied. Both are parts of the one way, and are dropped with it where
/// the processor is needed for something else.
///
/// After Iyer and Druschel, *Anticipatory scheduling* (2001), where a disk waits for the next request of
/// the process that it has just served.
struct Anticipation {
  /// Nobody is waited for any longer than this after a write, in nanoseconds.
  private static let patience: UInt64 = 2_000_000
  /// The ways take turns of this length, in nanoseconds: some ten writes of a common disk.
  private static let turn: UInt64 = 20_000_000
  /// So many turns make a comparison, half of them for each way: the fewer, when one is better by `clearAdvantage`.
  private static let comparison = 6...16
  private static let clearAdvantage = 1.12
  /// For so many turns at least and at most, the better way is kept.
  private static let keeping = 32...256
  /// Fewer commands in a turn tell nothing.
  private static let commandsMin = 32
  /// To wait has to be so much better: it costs those who are there already some time.
  private static let advantage = 1.03
  /// Fewer commands at a time are not worth a processor.
  private static let crowdMin = 16
  /// How long a reactor that `isAlert` stays awake when nothing comes, in nanoseconds: a fast disk's write and a
  /// round trip.
  static let alertness: UInt64 = 400_000

  /// Whether the log waits for clients at present.
  private(set) var isPatient = false
  /// Commands that came and have not left.
  private var gathered = 0
  /// Commands that left whose clients have not come back with another one.
  private var away = 0
  /// What `away` was when commands left last.
  private var crowd = 0
  private var leftAt: UInt64 = 0
  /// When what has gathered leaves at the latest, once it has begun to wait.
  private var waitsUntil: UInt64?

  private var turnBegan: UInt64 = 0
  private var leftInTurn = 0
  /// Turns of the comparison under way, and what left in those of each way, in commands a nanosecond.
  private var turns = 0
  private var eagerRate = 0.0
  private var patientRate = 0.0
  /// What the last comparison said, how many turns that is kept, and how many of them are left.
  private var prefersPatience = false
  private var keeps = 0
  private var kept = 0
  /// The rate of the eager way in that comparison: by it the load is known again after a pause.
  private var knownRate = 0.0
  private var hasPaused = false

  /// A client came with a command.
  mutating func came() {
    gathered += 1
    if away > 0 { away -= 1 }
  }

  /// Until when to wait, in nanoseconds of the clock that `now` is of; `nil` when what is there had better
  /// leave.
  ///
  /// - Parameter idleSince: when the log's last write ended. Later ones do not put the end off: a node writes
  ///   all the time for the groups that others lead.
  mutating func waits(at now: UInt64, idleSince: UInt64) -> UInt64? {
    guard isPatient && gathered > 0 && isCrowdAway else { return nil }
    let due = waitsUntil ?? idleSince &+ Self.patience
    waitsUntil = due
    return now < due ? due : nil
  }

  /// Whether a crowd is under way, whose commands or whose decision may come at any moment.
  func isAlert(at now: UInt64) -> Bool {
    isPatient && crowd >= Self.crowdMin && now &- leftAt < Self.patience
  }

  /// Whether the command that came last is the last of the vanguard: of a sixth of the crowd, which keeps clients
  /// busy for about as long as the rest takes to apply.
  var hasVanguard: Bool { isPatient && crowd >= Self.crowdMin && gathered == crowd / 6 }

  /// The last sixteenth may be slow, or gone.
  private var isCrowdAway: Bool { away * 16 > crowd }

  /// What has gathered leaves.
  mutating func leave(at now: UInt64) {
    if gathered == 0 { return }
    // Whoever was waited for in vain is not to be waited for again.
    if isPatient && isCrowdAway { away = 0 }
    away += gathered
    crowd = away
    leftAt = now
    leftInTurn += gathered
    gathered = 0
    waitsUntil = nil
    let lasted = now &- turnBegan
    if lasted < Self.turn { return }
    if lasted < 2 * Self.turn && leftInTurn >= Self.commandsMin {
      endTurn(rate: Double(leftInTurn) / Double(lasted))
    } else {
      // There was a pause, or hardly anybody: that tells nothing, and nobody is to wait.
      (isPatient, hasPaused) = (false, true)
      (turns, eagerRate, patientRate) = (0, 0, 0)
    }
    turnBegan = now
    leftInTurn = 0
  }

  private mutating func endTurn(rate: Double) {
    if hasPaused && !(knownRate / 2...knownRate * 2).contains(rate) { (keeps, kept) = (0, 0) }
    hasPaused = false
    if kept > 0 {
      kept -= 1
      isPatient = prefersPatience
      return
    }
    if isPatient { patientRate += rate } else { eagerRate += rate }
    isPatient.toggle()
    turns += 1
    let isClear = max(patientRate, eagerRate) > Self.clearAdvantage * min(patientRate, eagerRate)
    let needed = isClear ? Self.comparison.lowerBound : Self.comparison.upperBound
    if turns < needed || !turns.isMultiple(of: 2) { return }
    isPatient = patientRate > Self.advantage * eagerRate
    let isConfirmed = keeps > 0 && isPatient == prefersPatience
    keeps = isConfirmed ? min(2 * keeps, Self.keeping.upperBound) : Self.keeping.lowerBound
    kept = keeps
    prefersPatience = isPatient
    knownRate = eagerRate / Double(turns / 2)
    (turns, eagerRate, patientRate) = (0, 0, 0)
  }
}
