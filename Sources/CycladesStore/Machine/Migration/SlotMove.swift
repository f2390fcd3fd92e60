internal import CycladesStateMachine

/// Drives a slot migration from one shard to another. ``SlotOwnership`` describes the steps, and
/// why they are safe for any node to take, and to repeat.
///
/// It has no clock and no network: it says what to submit next, and is given the reply. None of its
/// state needs to survive a failover, because a successor asks both shards how far they are.
package struct SlotMove {
  /// What the caller must do next.
  package enum Action {
    /// Submit a write to the source, or to the target, and pass the reply to `answered`.
    case source([UInt8])
    case target([UInt8])
    /// Call `next` again: at once, or after a delay.
    case goOn
    case wait
    /// The target has its slots.
    case done
    /// The move was cancelled: the source still has the slots, and the target has nothing.
    case undone
  }

  private enum Step: Equatable {
    case leave, receive, copy, freeze, finish, done
    /// Transactions hold locks, so the freeze must wait.
    case drain
    /// `end` is where the source's slots ended before the move.
    case refuse(end: Int), resume(end: Int)
    case undone
  }

  /// The first slot that moves.
  private let firstSlot: Int
  /// The end of the slots that move.
  private let endSlot: Int?
  private let round: UInt32
  private var step = Step.leave
  /// Whether the copy must start over, discarding whatever the target has.
  private var isWhole = false
  private var attempt: UInt64 = 0
  private var isFrozen = false
  private var keys: DepartingKeys
  private var stream: UInt64 = 0
  /// The number of the part that is in flight, or next.
  private var part: UInt64 = 0
  private var isLastPart = false

  private static var partBytes: Int { Knobs.current.migrationPartBytes }
  /// Clients wait while slots are frozen, and larger parts finish sooner.
  private static var lastPartBytes: Int { 2 * partBytes }
  /// The most changed keys that may be left to send when the slots are frozen. It doubles after
  /// every four passes, in case clients change more than that during each.
  private var lastKeysMax: Int { 256 << (keys.passCount / 4) }

  package init(from firstSlot: Int, to endSlot: Int? = nil, round: UInt32) {
    self.endSlot = endSlot
    self.firstSlot = firstSlot
    self.round = round
    keys = DepartingKeys(firstSlot: firstSlot, isWhole: true)
  }

  /// Whether the source has not accepted the first step yet.
  package var isBeginning: Bool { step == .leave }

  /// Whether the slots are frozen at the source, or about to be.
  package var isFreezing: Bool { step == .freeze || step == .finish }

  /// Rolls the move back, unless the target has the slots by then. Call it only while no step is in
  /// flight.
  ///
  /// - Parameter end: the end of the source's slots after an earlier move, or the number of slots.
  package mutating func cancel(end: Int) {
    switch step {
    case .leave, .receive, .copy, .freeze, .drain, .finish: step = .refuse(end: end)
    case .done, .refuse, .resume, .undone: break
    }
  }

  /// The next action. Call it only while no step is in flight.
  ///
  /// - Parameters:
  ///   - store: a replica of the source, which may lag its leader.
  ///   - mayFreeze: whether the slots may be frozen yet.
  package mutating func next(_ store: StoreShard, mayFreeze: Bool) -> Action {
    switch step {
    case .leave:
      return .source(packed(.leave(firstSlot: firstSlot, isWhole: isWhole)))
    case .receive:
      if isFrozen, !isWhole {
        guard store.knowsChanges(since: attempt) else { return restart() }
        keys = DepartingKeys(firstSlot: firstSlot, isWhole: false)
      }
      return .target(packed(.receive(attempt: attempt, seed: store.randomSeed)))
    case .copy:
      guard store.notesChanges(for: attempt) else { return restart() }
      if !mayFreeze, keys.isNearEnd(of: store, count: .max) { return .wait }
      if keys.isNearEnd(of: store, count: lastKeysMax) {
        step = .freeze
        return .goOn
      }
      let bytes = keys.next(of: store, byteCountTarget: Self.partBytes)
      return bytes.isEmpty
        ? .goOn
        : .target(packed(.take(stream: stream, part: part, bytes, time: nil)))
    case .drain:
      step = .copy
      return .wait
    case .freeze:
      return .source(packed(.freeze(firstSlot: firstSlot, attempt: attempt)))
    case .finish:
      guard store.isFrozen(from: firstSlot) else { return .wait }
      let (bytes, isLast) = keys.nextOfLast(
        of: store, byteCountTarget: Self.lastPartBytes, end: endSlot)
      isLastPart = isLast
      let time = isLast ? store.logTime : nil
      return .target(packed(.take(stream: stream, part: part, bytes, time: time)))
    case .refuse: return .target(packed(.refuse))
    case .resume(let end): return .source(packed(.resume(firstSlot: firstSlot, end: end)))
    case .done: return .done
    case .undone: return .undone
    }
  }

  private func packed(_ step: PackedCommand.Move) -> [UInt8] {
    PackedCommand.move(step, round: round)
  }

  /// Handles the reply to the submitted step: its integers, or `nil` for an error. A step that got
  /// no reply must be resubmitted unchanged.
  package mutating func answered(_ numbers: [Int64]?) {
    guard let first = numbers?.first else {
      _ = restart()
      return
    }
    switch step {
    case .leave:
      attempt = UInt64(clamping: first)
      isFrozen = numbers?.last == 1
      step = .receive
    case .receive:
      stream = UInt64(clamping: first)
      step = first == 0 ? .done : isFrozen ? .finish : .copy
    case .copy, .finish:
      part += 1
      if first == 0 || isLastPart { step = .done }
    case .freeze: step = first == 0 ? .drain : .finish
    case .refuse(let end): step = first == 0 ? .done : .resume(end: end)
    case .resume: step = .undone
    case .drain, .done, .undone: break
    }
  }

  private mutating func restart() -> Action {
    self = SlotMove(from: firstSlot, to: endSlot, round: round)
    isWhole = true
    return .wait
  }
}
