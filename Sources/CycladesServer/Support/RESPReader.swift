import CycladesReplication

/// Reads replies from this server's own shards, which are trusted to be well-formed.
enum RESPReader {
  /// Whether a reply is an error.
  static func isError(_ reply: RawSpan) -> Bool {
    reply.byteCount > 0 && reply.byte(at: 0) == UInt8(ascii: "-")
  }

  /// Whether a reply is a null of either protocol version.
  static func isNull(_ reply: RawSpan) -> Bool {
    guard reply.byteCount >= 2 else { return false }
    let (mark, next) = (reply.byte(at: 0), reply.byte(at: 1))
    return mark == UInt8(ascii: "_")
      || ((mark == UInt8(ascii: "$") || mark == UInt8(ascii: "*")) && next == UInt8(ascii: "-"))
  }

  /// The offset of an array's first element; `nil` for a null or another type.
  static func arrayStart(_ reply: RawSpan) -> Int? {
    guard reply.byteCount > 0, reply.byte(at: 0) == UInt8(ascii: "*") else { return nil }
    let (count, end) = head(of: reply, at: 0)
    return count >= 0 ? end : nil
  }

  /// The value of an integer reply; `nil` for another type.
  static func integer(_ reply: RawSpan) -> Int64? {
    guard reply.byteCount > 0, reply.byte(at: 0) == UInt8(ascii: ":") else { return nil }
    return Int64(head(of: reply, at: 0).0)
  }

  /// The elements of an array of integers; `nil` when it is something else.
  static func integers(_ reply: RawSpan) -> [Int64]? {
    guard var position = arrayStart(reply) else { return nil }
    var integers: [Int64] = []
    while position < reply.byteCount {
      guard reply.byte(at: position) == UInt8(ascii: ":") else { return nil }
      let (number, end) = head(of: reply, at: position)
      integers.append(Int64(number))
      position = end
    }
    return integers
  }

  /// The bulk strings and doubles of a value, in order, however they are nested.
  static func strings(_ reply: RawSpan) -> [[UInt8]] {
    var strings: [[UInt8]] = []
    var position = 0
    while position < reply.byteCount {
      let mark = reply.byte(at: position)
      let start = position + 1
      let (number, end) = head(of: reply, at: position)
      position = end
      if mark == UInt8(ascii: "$"), number >= 0 {
        strings.append([UInt8](copying: reply.extracting(end..<end + number)))
        position += number + 2
      } else if mark == UInt8(ascii: ",") {
        strings.append([UInt8](copying: reply.extracting(start..<end - 2)))
      }
    }
    return strings
  }

  /// The offset after the value that begins at `start`.
  static func end(of reply: RawSpan, at start: Int) -> Int {
    var position = start
    var open = 1
    while open > 0 {
      open -= 1
      let mark = reply.byte(at: position)
      let (number, end) = head(of: reply, at: position)
      position = end
      switch mark {
      case UInt8(ascii: "$"), UInt8(ascii: "="):
        if number >= 0 { position += number + 2 }
      case UInt8(ascii: "*"), UInt8(ascii: "~"), UInt8(ascii: ">"): open += max(number, 0)
      case UInt8(ascii: "%"): open += 2 * max(number, 0)
      default: break
      }
    }
    return position
  }

  /// The number on the line that begins at `start`, if it has one, and the offset after the line.
  private static func head(of reply: RawSpan, at start: Int) -> (number: Int, end: Int) {
    var position = start + 1
    var number = 0
    var isNegative = false
    while reply.byte(at: position) != UInt8(ascii: "\r") {
      let byte = reply.byte(at: position)
      if byte == UInt8(ascii: "-") {
        isNegative = true
      } else {
        number = number &* 10 &+ Int(byte) &- 48
      }
      position += 1
    }
    return (isNegative ? 0 &- number : number, position + 2)
  }
}
