internal import CycladesReplication

/// What names an entry of a stream: `milliseconds-sequence`. Entries are in the order of their names, and a
/// new one comes behind all there ever were.
struct StreamID: Comparable {
  var milliseconds: UInt64 = 0
  var sequence: UInt64 = 0

  static let zero = StreamID()
  static let max = StreamID(milliseconds: .max, sequence: .max)

  static func < (a: Self, b: Self) -> Bool {
    (a.milliseconds, a.sequence) < (b.milliseconds, b.sequence)
  }

  /// The name right behind this one; `nil` when it is the last.
  var next: StreamID? {
    if sequence < .max { return StreamID(milliseconds: milliseconds, sequence: sequence + 1) }
    return milliseconds < .max ? StreamID(milliseconds: milliseconds + 1) : nil
  }

  /// The name right before this one; `nil` when it is the first.
  var previous: StreamID? {
    if sequence > 0 { return StreamID(milliseconds: milliseconds, sequence: sequence - 1) }
    return milliseconds > 0 ? StreamID(milliseconds: milliseconds - 1, sequence: .max) : nil
  }

  var text: String { "\(milliseconds)-\(sequence)" }
}

extension StreamID {
  /// Reads a name; where only milliseconds are given, the sequence is `missing`.
  init?(_ text: RawSpan, missing: UInt64 = 0) {
    let dash = (0..<text.byteCount).first { text.byte($0) == UInt8(ascii: "-") }
    guard let milliseconds = text.extracting(0..<(dash ?? text.byteCount)).plainNumber else {
      return nil
    }
    self.milliseconds = milliseconds
    sequence = missing
    guard let dash else { return }
    guard let sequence = text.extracting(dash + 1..<text.byteCount).plainNumber else { return nil }
    self.sequence = sequence
  }

  /// Reads an argument as a name; answers when it is none.
  init?(_ call: borrowing Invocation, _ index: Int, _ reply: inout Reply) {
    guard let id = StreamID(call[index]) else {
      reply.appendInvalidStreamID()
      return nil
    }
    self = id
  }

  /// Reads an end of a range, with `-` and `+` for the first and the last name, and `(` before one that is not
  /// in it; answers when it is none.
  init?(_ call: borrowing Invocation, _ index: Int, isStart: Bool, _ reply: inout Reply) {
    let text = call[index]
    let isOpen = text.byteCount > 1 && text.byte(0) == UInt8(ascii: "(")
    let missing: UInt64 = isStart ? 0 : .max
    if !isOpen, text.byteCount == 1, text.byte(0) == UInt8(ascii: "-") {
      self = .zero
    } else if !isOpen, text.byteCount == 1, text.byte(0) == UInt8(ascii: "+") {
      self = .max
    } else if let id = StreamID(
      text.extracting((isOpen ? 1 : 0)..<text.byteCount), missing: missing)
    {
      self = id
    } else {
      reply.appendInvalidStreamID()
      return nil
    }
    guard isOpen else { return }
    guard let inner = isStart ? next : previous else {
      reply.appendError("ERR invalid \(isStart ? "start" : "end") ID for the interval")
      return nil
    }
    self = inner
  }
}

extension RawSpan {
  /// The bytes as an unsigned number, leading zeros allowed.
  fileprivate var plainNumber: UInt64? {
    // Redis lets blanks and a plus come before.
    let first = (0..<byteCount).first { !(9...13 ~= byte($0) || byte($0) == 32) } ?? 0
    let start = first < byteCount && byte(first) == UInt8(ascii: "+") ? first + 1 : first
    guard byteCount > start, byteCount < 64 else { return nil }
    var value: UInt64 = 0
    for index in start..<byteCount {
      let digit = byte(index) &- UInt8(ascii: "0")
      let (tens, isLarge) = value.multipliedReportingOverflow(by: 10)
      let (sum, isLarger) = tens.addingReportingOverflow(UInt64(digit))
      guard digit < 10, !isLarge, !isLarger else { return nil }
      value = sum
    }
    return value
  }

  /// The integer whose bytes, most significant first, start at an offset.
  func bigEndian(at offset: Int, byteCount: Int = 8) -> UInt64 {
    (offset..<offset + byteCount).reduce(0) { $0 << 8 | UInt64(byte($1)) }
  }

  /// The name in sixteen bytes from an offset on.
  func streamID(at offset: Int) -> StreamID {
    StreamID(milliseconds: bigEndian(at: offset), sequence: bigEndian(at: offset + 8))
  }
}

extension [UInt8] {
  /// Appends an integer's bytes, most significant first, so that they are in the order of the numbers.
  mutating func append(bigEndian value: UInt64, byteCount: Int = 8) {
    for index in (0..<byteCount).reversed() {
      append(UInt8(truncatingIfNeeded: value >> (8 * UInt64(index))))
    }
  }

  mutating func append(_ id: StreamID) {
    append(bigEndian: id.milliseconds)
    append(bigEndian: id.sequence)
  }
}

extension Reply {
  mutating func append(_ id: StreamID) { appendBulk(id.text) }

  mutating func appendInvalidStreamID() {
    appendError("ERR Invalid stream ID specified as stream command argument")
  }
}
