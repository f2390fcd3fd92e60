import CycladesReplication
import CycladesStore

/// The pending replies of one connection, in request order.
///
/// A connection's commands run concurrently in many shards and complete in any order, but clients
/// match replies to commands by position. So each command takes a cell, numbered by its sequence:
///
/// ```
///   head                      tail
///    | waiting | ready | gathering | ready | deferred | waiting |
/// ```
///
/// A reply for the head goes straight to `emit`, followed by the ready cells after it; any other
/// reply is parked. Short ones share a buffer, so an out-of-order reply usually costs no allocation.
struct ReplyQueue {
  /// The kind of reply that a cell awaits.
  enum Expectation {
    case one(PendingCommand)
    case parts(Gather)
    /// Already completed, or not in this queue.
    case nothing
  }

  private enum Cell {
    case waiting(PendingCommand)
    case gathering(Gather)
    /// A command, such as PUBLISH, that runs once all earlier ones have completed.
    case deferred
    /// A range of `shortReplies`.
    case short(Range<Int>)
    case long([UInt8])
  }

  private var cells: [Cell] = []
  private var head: UInt64 = 0
  private var tail: UInt64 = 0
  /// Emptied whenever no cell refers to it.
  private var shortReplies = Reply()
  private var shortCount = 0

  private static let shortBytesMax = 8 << 10

  /// Whether CLIENT REPLY suppresses the reply to the current command.
  var isSilent = false
  /// The pending commands whose replies are suppressed.
  private var silent: Set<UInt64> = []

  /// The sequence of the head cell, if its deferred command can run now.
  var nextDeferred: UInt64? {
    guard head < tail, case .deferred = cells[index(of: head)] else { return nil }
    return head
  }

  /// Bytes of replies that wait for an earlier one.
  private(set) var parkedBytes = 0

  /// The number of commands whose replies have not been emitted.
  var count: Int { Int(tail - head) }

  var isEmpty: Bool { head == tail }

  /// Takes the next cell for a command that one group answers.
  mutating func expect(_ pending: PendingCommand) -> UInt64 { expect(.waiting(pending)) }

  /// Takes the next cell for a command that several groups answer in parts.
  mutating func expect(_ gather: Gather) -> UInt64 { expect(.gathering(gather)) }

  /// Takes the next cell for a deferred command.
  mutating func expectDeferred() { _ = expect(.deferred) }

  private mutating func expect(_ cell: consuming Cell) -> UInt64 {
    if isSilent { silent.insert(tail) }
    return append(cell)
  }

  /// Moves a command that is not in flight to another group.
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

  /// Appends a reply that is known now, after all pending ones.
  mutating func append(_ reply: RawSpan, emit: (RawSpan) -> Void) {
    guard !isEmpty else {
      emit(reply)
      return
    }
    _ = append(park(reply))
  }

  /// Completes a command, and emits all replies that are then in order.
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
    if parkedBytes > 0 || shortCount > 0 { emitReady(emit) }
  }

  private mutating func emitReady(_ emit: (RawSpan) -> Void) {
    while head < tail {
      switch cells[index(of: head)] {
      case .waiting, .gathering, .deferred:
        return
      case .short(let range):
        parkedBytes -= range.count
        do {
          let bytes = shortReplies.bytes
          emit(bytes.rawSpan.extracting(range))
        }
        shortCount -= 1
        if shortCount == 0 { shortReplies.removeAll() }
      case .long(let reply):
        parkedBytes -= reply.count
        cells[index(of: head)] = .short(0..<0)
        emit(reply.rawSpan)
      }
      head += 1
    }
  }

  private mutating func park(_ reply: RawSpan) -> Cell {
    parkedBytes += reply.byteCount
    let range = shortReplies.byteCount..<shortReplies.byteCount + reply.byteCount
    guard range.upperBound <= Self.shortBytesMax else { return .long([UInt8](copying: reply)) }
    shortReplies.append(reply)
    shortCount += 1
    return .short(range)
  }

  private mutating func append(_ cell: consuming Cell) -> UInt64 {
    if count == cells.count { grow() }
    cells[index(of: tail)] = cell
    defer { tail += 1 }
    return tail
  }

  /// Doubles the ring and re-indexes the open cells.
  private mutating func grow() {
    let larger = max(8, cells.count * 2)
    var moved = [Cell](repeating: .short(0..<0), count: larger)
    for sequence in head..<tail {
      moved[Int(truncatingIfNeeded: sequence) & (larger - 1)] = cells[index(of: sequence)]
    }
    cells = moved
  }

  private func index(of sequence: UInt64) -> Int {
    Int(truncatingIfNeeded: sequence) & (cells.count - 1)
  }
}
