import CycladesReplication
import CycladesStore

/// The replies one connection still owes, in the order of its commands.
///
/// Commands of one connection run concurrently in many shards and finish in any order; clients match
/// replies to commands by position. Each command therefore takes a cell, numbered by its sequence:
///
/// ```
///   head                      tail
///    | waiting | ready | gathering | ready | deferred | waiting |
/// ```
///
/// A reply for the head goes straight to `emit`, followed by every ready cell behind it; any other
/// reply is parked in its cell. Most replies (`+OK`, counters, short values) fit inside the cell, so
/// an out-of-order reply costs no allocation.
struct ReplyQueue {
  /// What becomes of a cell when a reply for it arrives.
  enum Expectation {
    case one(PendingCommand)
    case parts(Gather)
    /// Already answered, or not a command of this queue.
    case nothing
  }

  private enum Cell {
    case waiting(PendingCommand)
    case gathering(Gather)
    /// A command, such as PUBLISH, that runs once all earlier ones have completed.
    case deferred
    case short(ShortReply)
    case long([UInt8])
  }

  private var cells: [Cell] = []
  private var head: UInt64 = 0
  private var tail: UInt64 = 0

  /// Whether the command at hand is not to be answered.
  var isSilent = false
  /// Commands that are under way, and are not to be answered.
  private var silent: Set<UInt64> = []

  /// The sequence of the head cell, if its deferred command can run now.
  var nextDeferred: UInt64? {
    guard head < tail, case .deferred = cells[index(of: head)] else { return nil }
    return head
  }

  /// Bytes of replies that wait for an earlier one.
  private(set) var parkedBytes = 0

  /// The number of commands that are not answered to the client yet.
  var count: Int { Int(tail - head) }

  var isEmpty: Bool { head == tail }

  /// Takes the next cell for a command that one group answers.
  mutating func expect(_ pending: PendingCommand) -> UInt64 { expect(.waiting(pending)) }

  /// Takes the next cell for a command that several groups answer in parts.
  mutating func expect(_ gather: Gather) -> UInt64 { expect(.gathering(gather)) }

  /// Takes the next cell for a deferred command.
  mutating func expectDeferred() { _ = expect(.deferred) }

  private mutating func expect(_ cell: Cell) -> UInt64 {
    if isSilent { silent.insert(tail) }
    return append(cell)
  }

  /// Has a command that nobody carries out just now wait for another group.
  mutating func redirect(_ sequence: UInt64, _ pending: PendingCommand) {
    guard case .one = expectation(of: sequence) else {
      preconditionFailure("a command of one group is redirected")
    }
    cells[index(of: sequence)] = .waiting(pending)
  }

  /// What the cell of `sequence` waits for.
  func expectation(of sequence: UInt64) -> Expectation {
    guard sequence >= head, sequence < tail else { return .nothing }
    switch cells[index(of: sequence)] {
    case .waiting(let pending): return .one(pending)
    case .gathering(let gather): return .parts(gather)
    case .deferred, .short, .long: return .nothing
    }
  }

  /// The code of the client's command for which the cell of `sequence` waits.
  func command(of sequence: UInt64) -> UInt16? {
    switch expectation(of: sequence) {
    case .one(let pending): pending.command
    case .parts(let gather): gather.parts.first?.pending.command
    case .nothing: nil
    }
  }

  /// Appends a reply that is known at once, behind everything still owed.
  mutating func append(_ reply: RawSpan, emit: (RawSpan) -> Void) {
    guard !isEmpty else {
      emit(reply)
      return
    }
    _ = append(park(reply))
  }

  /// Hands over the reply of a command, and every later one that waited for it.
  ///
  /// - Complexity: O(replies emitted); a reply that must wait is copied once.
  mutating func complete(_ sequence: UInt64, _ reply: RawSpan, emit: (RawSpan) -> Void) {
    precondition(sequence >= head && sequence < tail, "a reply belongs to an open cell")
    if !silent.isEmpty, silent.remove(sequence) != nil {
      let nothing: [UInt8] = []
      return complete(sequence, nothing.rawSpan, emit: emit)
    }
    guard sequence == head else {
      cells[index(of: sequence)] = park(reply)
      return
    }
    emit(reply)
    head += 1
    emitReady(emit)
  }

  private mutating func emitReady(_ emit: (RawSpan) -> Void) {
    while head < tail {
      switch cells[index(of: head)] {
      case .waiting, .gathering, .deferred:
        return
      case .short(let reply):
        parkedBytes -= reply.byteCount
        emit(reply.span)
      case .long(let reply):
        parkedBytes -= reply.count
        cells[index(of: head)] = .short(ShortReply())
        emit(reply.rawSpan)
      }
      head += 1
    }
  }

  private mutating func park(_ reply: RawSpan) -> Cell {
    parkedBytes += reply.byteCount
    if let short = ShortReply(reply) { return .short(short) }
    return .long([UInt8](copying: reply))
  }

  private mutating func append(_ cell: Cell) -> UInt64 {
    if count == cells.count { grow() }
    cells[index(of: tail)] = cell
    defer { tail += 1 }
    return tail
  }

  /// Doubles the ring and lays the open cells out for the new mask.
  private mutating func grow() {
    let larger = max(8, cells.count * 2)
    var moved = [Cell](repeating: .short(ShortReply()), count: larger)
    for sequence in head..<tail {
      moved[Int(truncatingIfNeeded: sequence) & (larger - 1)] = cells[index(of: sequence)]
    }
    cells = moved
  }

  private func index(of sequence: UInt64) -> Int {
    Int(truncatingIfNeeded: sequence) & (cells.count - 1)
  }
}
