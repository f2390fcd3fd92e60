/// Moves slots from one shard to another, step by step; ``Custody`` has the steps, and why they are safe
/// whoever takes them, and however often.
///
/// A value without a clock or a network: it says what to submit next, and is told the answer. Nothing of
/// it has to survive: a successor asks both shards how far they are.
package struct SlotMove {
  /// What comes next.
  package enum Action {
    /// Submit a write to the source, or the target, and tell the answer.
    case source([UInt8])
    case target([UInt8])
    /// Ask again: at once, or after a while.
    case goOn
    case wait
    /// The target has its slots.
    case done
    /// The source has them still, and the target nothing.
    case undone
  }

  private enum Step: Equatable {
    case leave, receive, copy, freeze, finish, done
    /// With where the source's slots ended before the move.
    case refuse(end: Int), resume(end: Int)
    case undone
  }

  /// The first slot that moves.
  private let firstSlot: Int
  private let round: UInt32
  private var step = Step.leave
  /// What the target has, if anything, is of no use.
  private var isWhole = false
  private var attempt: UInt64 = 0
  private var isFrozen = false
  private var keys: DepartingKeys
  private var stream: UInt64 = 0
  /// The number of the part that is under way, or comes next.
  private var part: UInt64 = 0
  private var isLastPart = false

  private static let partBytes = 128 << 10
  /// While slots are frozen their clients wait, and larger parts take less time in all.
  private static let lastPartBytes = 256 << 10
  /// When slots are frozen, no more keys are left to be sent again. Where clients change more than that during
  /// each pass, there may be twice as many after every four.
  private var lastKeysMax: Int { 256 << (keys.passCount / 4) }

  package init(from firstSlot: Int, round: UInt32) {
    self.firstSlot = firstSlot
    self.round = round
    keys = DepartingKeys(firstSlot: firstSlot, isWhole: true)
  }

  /// Whether nothing was agreed with the source yet.
  package var isBeginning: Bool { step == .leave }

  /// Whether the slots are being refused by the source, or are about to be.
  package var isFreezing: Bool { step == .freeze || step == .finish }

  /// Takes the move back from now on, unless the target has the slots by then; while nothing is under way.
  ///
  /// - Parameter end: where an earlier move cut the source's slots off, or behind the last of all.
  package mutating func cancel(end: Int) {
    switch step {
    case .leave, .receive, .copy, .freeze, .finish: step = .refuse(end: end)
    case .done, .refuse, .resume, .undone: break
    }
  }

  /// What to do next, while nothing is under way.
  ///
  /// - Parameters:
  ///   - store: a copy of the source, which may be behind its leader's.
  ///   - mayFreeze: whether the slots may be frozen already.
  package mutating func next(_ store: StoreShard, mayFreeze: Bool) -> Action {
    switch step {
    case .leave:
      return .source(packed(.leave(firstSlot: firstSlot, isWhole: isWhole)))
    case .receive:
      if isFrozen, !isWhole {
        guard store.knowsChanges(since: attempt) else { return beginAnew() }
        keys = DepartingKeys(firstSlot: firstSlot, isWhole: false)
      }
      return .target(packed(.receive(attempt: attempt, seed: store.drawnSeed)))
    case .copy:
      guard store.notesChanges(for: attempt) else { return beginAnew() }
      if !mayFreeze, keys.isNearEnd(of: store, count: .max) { return .wait }
      if keys.isNearEnd(of: store, count: lastKeysMax) {
        step = .freeze
        return .goOn
      }
      let bytes = keys.next(of: store, byteCountTarget: Self.partBytes)
      return bytes.isEmpty
        ? .goOn
        : .target(packed(.take(stream: stream, part: part, bytes, time: nil)))
    case .freeze:
      return .source(packed(.freeze(firstSlot: firstSlot, attempt: attempt)))
    case .finish:
      guard store.isFrozen(from: firstSlot) else { return .wait }
      let (bytes, isLast) = keys.nextOfLast(of: store, byteCountTarget: Self.lastPartBytes)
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

  /// Takes in the answer to what was submitted: its integers, or `nil` when it was refused. What was not
  /// answered is to be submitted again as it was.
  package mutating func answered(_ numbers: [Int64]?) {
    guard let first = numbers?.first else {
      _ = beginAnew()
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
    case .freeze: step = .finish
    case .refuse(let end): step = first == 0 ? .done : .resume(end: end)
    case .resume: step = .undone
    case .done, .undone: break
    }
  }

  private mutating func beginAnew() -> Action {
    self = SlotMove(from: firstSlot, round: round)
    isWhole = true
    return .wait
  }
}
