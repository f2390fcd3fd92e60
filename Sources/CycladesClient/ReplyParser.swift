/// An incremental RESP parser for replies. It keeps its state between reads, so it scans each byte
/// once however the input is split.
///
/// Unfinished aggregates are kept on a stack, so nesting needs no recursion:
///
/// ```
///  *2  :1  *2  $1 a   ->  open: array(2, [1])  array(2, [a])        one element is still to come
/// ```
///
/// Bulk lengths, nesting depth and line lengths are limited. A violation closes the connection.
package struct ReplyParser {
  /// A parsed value. Pushes are kept apart because they answer no request.
  package enum Item: Equatable {
    case reply(StoreReply)
    case failure(StoreServerError)
    case push(StoreReply)
  }

  package struct Violation: Error, Equatable, CustomStringConvertible {
    package let description: String
  }

  private enum Kind { case array, map, push, attribute }

  private struct Open {
    let kind: Kind
    let count: Int
    var elements: [StoreReply] = []
  }

  static let bulkBytesMax = 1 << 30
  static let elementsMax = 1 << 26
  /// The nesting depth that a script's reply can reach.
  static let depthMax = 1000
  static let lineBytesMax = 64 << 10

  private var pending: [UInt8] = []
  private var position = 0
  /// Parsing resumes when this many bytes are pending.
  private var needed = 0
  /// The number of bytes after `position` already searched for a line ending.
  private var searched = 1
  private var open: [Open] = []
  /// The reply that the last step completed.
  private var parsed: Item?

  package init() {}

  /// Consumes bytes and returns the replies that they complete.
  package mutating func take(_ bytes: RawSpan) throws(Violation) -> [Item] {
    feed(bytes)
    var items: [Item] = []
    while let item = try next() { items.append(item) }
    return items
  }

  /// Adds bytes, whose replies `next` then returns.
  mutating func feed(_ bytes: RawSpan) { pending.append(span: bytes) }

  /// The next reply; `nil` if it is incomplete.
  mutating func next() throws(Violation) -> Item? {
    while pending.count - position >= max(needed, 3) {
      needed = 0
      guard try step() else { break }
      if let item = parsed.take() { return item }
    }
    if position == pending.count {
      pending.removeAll(keepingCapacity: pending.capacity <= 1 << 20)
      position = 0
    } else if position > 1 << 16 {
      pending.removeSubrange(..<position)
      position = 0
    }
    return nil
  }

  /// If the next reply is a whole string of under 1,000 bytes, appends it to `strings` and returns
  /// where it is. This saves its allocation. Anything else is left to `next`.
  mutating func nextShortString(appendingTo strings: inout [UInt8]) -> Range<Int>? {
    guard open.isEmpty, pending.count - position >= 6, pending[position] == UInt8(ascii: "$") else {
      return nil
    }
    var (index, length) = (position + 1, 0)
    while index < position + 4, case let digit = pending[index] &- UInt8(ascii: "0"), digit < 10 {
      length = length * 10 + Int(digit)
      index += 1
    }
    let end = index + 2 + length
    guard index > position + 1, end + 2 <= pending.count, pending[index] == 13,
      pending[index + 1] == 10, pending[end] == 13, pending[end + 1] == 10
    else { return nil }
    strings.append(index + 2..<end, of: pending)
    advance(to: end + 2)
    needed = 0
    return strings.count - length..<strings.count
  }

  /// Parses one value or the header of an aggregate. Returns false if it is incomplete.
  private mutating func step() throws(Violation) -> Bool {
    guard let end = try lineEnd() else { return false }
    let mark = pending[position]
    let line = position + 1..<end
    switch mark {
    case UInt8(ascii: "+"):
      advance(to: end + 2)
      let isOK = line.count == 2 && pending[end - 2] == 0x4f && pending[end - 1] == 0x4b
      try add(.status(isOK ? "OK" : text(line)))
    case UInt8(ascii: "-"):
      advance(to: end + 2)
      try add(.error(StoreServerError(text(line))))
    case UInt8(ascii: ":"):
      guard let number = integer(line) else { throw Violation(description: "invalid integer") }
      advance(to: end + 2)
      try add(.integer(Int64(number)))
    case UInt8(ascii: ","):
      guard let number = Double(text(line)) else { throw Violation(description: "invalid double") }
      advance(to: end + 2)
      try add(.double(number))
    case UInt8(ascii: "("):
      advance(to: end + 2)
      try add(.bytes(Array(text(line).utf8)))
    case UInt8(ascii: "#"):
      let value = text(line)
      guard value == "t" || value == "f" else { throw Violation(description: "invalid boolean") }
      advance(to: end + 2)
      try add(.boolean(value == "t"))
    case UInt8(ascii: "_"):
      advance(to: end + 2)
      try add(.null)
    case UInt8(ascii: "$"), UInt8(ascii: "="), UInt8(ascii: "!"):
      return try bulk(mark, line)
    case UInt8(ascii: "*"), UInt8(ascii: "~"), UInt8(ascii: "%"), UInt8(ascii: ">"),
      UInt8(ascii: "|"):
      try begin(mark, line)
    default: throw Violation(description: "unknown type byte \(mark)")
    }
    return true
  }

  private mutating func bulk(
    _ mark: UInt8, _ line: Range<Int>
  ) throws(Violation) -> Bool {
    guard let length = integer(line), (-1...Self.bulkBytesMax).contains(length) else {
      throw Violation(description: "invalid string length")
    }
    let start = line.upperBound + 2
    guard length >= 0 else {
      advance(to: start)
      try add(.null)
      return true
    }
    guard pending.count - start >= length + 2 else {
      needed = start - position + length + 2
      return false
    }
    guard pending[start + length] == 13, pending[start + length + 1] == 10 else {
      throw Violation(description: "string is longer than its declared length")
    }
    var bytes = Array(pending[start..<start + length])
    advance(to: start + length + 2)
    if mark == UInt8(ascii: "!") {
      try add(.error(StoreServerError(String(decoding: bytes, as: UTF8.self))))
    } else {
      // A verbatim string begins with its format, such as "txt:".
      if mark == UInt8(ascii: "="), bytes.count >= 4 { bytes.removeFirst(4) }
      try add(.bytes(bytes))
    }
    return true
  }

  private mutating func begin(
    _ mark: UInt8, _ line: Range<Int>
  ) throws(Violation) {
    guard let count = integer(line), (-1...Self.elementsMax).contains(count) else {
      throw Violation(description: "invalid array length")
    }
    advance(to: line.upperBound + 2)
    guard count >= 0 else { return try add(.null) }
    guard open.count < Self.depthMax else { throw Violation(description: "nesting is too deep") }
    let kind: Kind =
      switch mark {
      case UInt8(ascii: "%"): .map
      case UInt8(ascii: ">"): .push
      case UInt8(ascii: "|"): .attribute
      default: .array
      }
    let isPaired = kind == .map || kind == .attribute
    open.append(Open(kind: kind, count: isPaired ? 2 * count : count))
    open[open.count - 1].elements.reserveCapacity(min(count, 64))
    if count == 0 { try close() }
  }

  /// Adds a value to the innermost unfinished aggregate, or emits it as a reply if there is none.
  private mutating func add(_ value: StoreReply) throws(Violation) {
    guard !open.isEmpty else {
      if case .error(let error) = value {
        parsed = .failure(error)
      } else {
        parsed = .reply(value)
      }
      return
    }
    open[open.count - 1].elements.append(value)
    if open[open.count - 1].elements.count == open[open.count - 1].count { try close() }
  }

  private mutating func close() throws(Violation) {
    let ended = open.removeLast()
    switch ended.kind {
    case .array: try add(.array(ended.elements))
    case .map:
      let pairs = stride(from: 0, to: ended.elements.count, by: 2).map {
        StoreReply.Pair(key: ended.elements[$0], value: ended.elements[$0 + 1])
      }
      try add(.map(pairs))
    case .push:
      guard open.isEmpty else { throw Violation(description: "push message inside a reply") }
      parsed = .push(.array(ended.elements))
    // Attributes annotate the next value, and are dropped.
    case .attribute: return
    }
  }

  private mutating func advance(to end: Int) {
    position = end
    searched = 1
  }

  /// The end of the line at `position`; `nil` if the line is incomplete.
  private mutating func lineEnd() throws(Violation) -> Int? {
    var index = position + searched
    while index + 1 < pending.count {
      if pending[index] == 13 {
        guard pending[index + 1] == 10 else { throw Violation(description: "CR without LF") }
        return index
      }
      index += 1
      if index - position > Self.lineBytesMax { throw Violation(description: "line is too long") }
    }
    searched = index - position
    needed = pending.count - position + 1
    return nil
  }

  private func integer(_ range: Range<Int>) -> Int? {
    // Most are a few digits, which cannot overflow and need no string.
    guard (1...18).contains(range.count) else { return Int(text(range)) }
    var number = 0
    for index in range {
      let digit = pending[index] &- UInt8(ascii: "0")
      guard digit < 10 else { return Int(text(range)) }
      number = number * 10 + Int(digit)
    }
    return number
  }

  private func text(_ range: Range<Int>) -> String {
    String(decoding: pending[range], as: UTF8.self)
  }
}
