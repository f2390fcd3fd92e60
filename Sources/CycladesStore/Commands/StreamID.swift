internal import CycladesStateMachine

/// The ID of a stream entry: `milliseconds-sequence`. Entries are sorted by ID, and a new ID is
/// greater than all earlier ones.
struct StreamID: Comparable {
  var milliseconds: UInt64 = 0
  var sequence: UInt64 = 0

  static let zero = StreamID()
  static let max = StreamID(milliseconds: .max, sequence: .max)

  static func < (a: Self, b: Self) -> Bool {
    (a.milliseconds, a.sequence) < (b.milliseconds, b.sequence)
  }

  /// The next ID; `nil` after the greatest.
  var next: StreamID? {
    if sequence < .max { return StreamID(milliseconds: milliseconds, sequence: sequence + 1) }
    return milliseconds < .max ? StreamID(milliseconds: milliseconds + 1) : nil
  }

  /// The previous ID; `nil` before the least.
  var previous: StreamID? {
    if sequence > 0 { return StreamID(milliseconds: milliseconds, sequence: sequence - 1) }
    return milliseconds > 0 ? StreamID(milliseconds: milliseconds - 1, sequence: .max) : nil
  }

  var string: String { "\(milliseconds)-\(sequence)" }
}

extension StreamID {
  /// Parses an ID. If only milliseconds are given, the sequence is `missing`.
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

  /// Parses an argument as an ID; replies with an error if it is invalid.
  init?(_ call: borrowing Invocation, _ index: Int, _ reply: inout Reply) {
    guard let id = StreamID(call[index]) else {
      reply.appendInvalidStreamID()
      return nil
    }
    self = id
  }

  /// Parses a bound of a range: an ID, `-` or `+` for the least or greatest, or `(` and an
  /// exclusive ID. Replies with an error if it is invalid.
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
    // Redis accepts leading whitespace and a plus sign.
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
    if byteCount == 8 { return littleEndianInteger(at: offset, as: UInt64.self)!.byteSwapped }
    return (offset..<offset + byteCount).reduce(0) { $0 << 8 | UInt64(byte($1)) }
  }

  /// The ID in the sixteen bytes at an offset.
  func streamID(at offset: Int) -> StreamID {
    StreamID(milliseconds: bigEndian(at: offset), sequence: bigEndian(at: offset + 8))
  }
}

extension Reply {
  mutating func appendInvalidStreamID() {
    appendError("ERR Invalid stream ID specified as stream command argument")
  }
}
