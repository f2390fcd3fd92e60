internal import CycladesStateMachine

/// A pattern of Redis' glob language: `*`, `?`, `[abc]`, `[^a]`, `[a-z]`, and `\` before a literal
/// byte. Matches bytes, not characters.
package struct GlobPattern: Sendable {
  let pattern: [UInt8]

  /// Makes a pattern. Every string is a valid one.
  package init(_ pattern: String) { self.pattern = Array(pattern.utf8) }

  /// Makes a pattern from bytes, which need not be UTF-8.
  package init(_ pattern: [UInt8]) { self.pattern = pattern }

  /// Whether a pattern is so long that matching could take minutes. No legitimate pattern is.
  package static func isTooLong(_ pattern: RawSpan) -> Bool {
    pattern.byteCount > 1024 && pattern.hasStar
  }

  /// Whether the pattern matches a whole string.
  ///
  /// - Complexity: O(*n* · *m*) in the lengths of string and pattern. Matching backtracks only to
  ///   the last `*`, so no pattern makes it exponential.
  package func matches(_ text: String) -> Bool { matches(Array(text.utf8)) }

  /// Whether the pattern matches the whole of some bytes.
  package func matches(_ text: [UInt8]) -> Bool {
    var backtrackBudget = Int.max
    return matches(text, backtrackBudget: &backtrackBudget)
  }

  /// Whether the pattern matches the whole of some bytes.
  ///
  /// - Parameter backtrackBudget: the bytes that backtracking may re-examine. It is negative
  ///   afterwards if matching was abandoned.
  func matches(_ text: [UInt8], backtrackBudget: inout Int) -> Bool {
    matches(text.rawSpan, backtrackBudget: &backtrackBudget)
  }

  func matches(_ text: RawSpan, backtrackBudget: inout Int) -> Bool {
    var (p, t) = (0, 0)
    var star: (pattern: Int, text: Int)?
    while t < text.byteCount {
      if p < pattern.count, pattern[p] == UInt8(ascii: "*") {
        star = (p + 1, t)
        p += 1
      } else if let next = matchOne(text.byte(t), at: p) {
        p = next
        t += 1
      } else if let last = star {
        backtrackBudget -= t - last.text
        if backtrackBudget < 0 { return false }
        star = (last.pattern, last.text + 1)
        (p, t) = (last.pattern, last.text + 1)
      } else {
        return false
      }
    }
    return pattern[p...].allSatisfy { $0 == UInt8(ascii: "*") }
  }

  /// The position after the pattern element at `start`, if that element matches the byte.
  private func matchOne(_ byte: UInt8, at start: Int) -> Int? {
    guard start < pattern.count else { return nil }
    switch pattern[start] {
    case UInt8(ascii: "?"):
      return start + 1
    case UInt8(ascii: "["):
      let (end, contains) = readClass(at: start + 1, byte)
      return contains ? end : nil
    case UInt8(ascii: "\\") where start + 1 < pattern.count:
      return pattern[start + 1] == byte ? start + 2 : nil
    default:
      return pattern[start] == byte ? start + 1 : nil
    }
  }

  /// Reads a class up to its `]`, or to the pattern's end.
  private func readClass(at start: Int, _ byte: UInt8) -> (end: Int, contains: Bool) {
    var at = start
    let isNegated = at < pattern.count && pattern[at] == UInt8(ascii: "^")
    if isNegated { at += 1 }
    var contains = false
    while at < pattern.count, pattern[at] != UInt8(ascii: "]") {
      if pattern[at] == UInt8(ascii: "\\"), at + 1 < pattern.count {
        contains = contains || pattern[at + 1] == byte
        at += 2
      } else if at + 2 < pattern.count, pattern[at + 1] == UInt8(ascii: "-") {
        let (low, high) = (min(pattern[at], pattern[at + 2]), max(pattern[at], pattern[at + 2]))
        contains = contains || (low...high).contains(byte)
        at += 3
      } else {
        contains = contains || pattern[at] == byte
        at += 1
      }
    }
    return (min(at + 1, pattern.count), contains != isNegated)
  }
}

extension RawSpan {
  /// Whether the bytes contain `*`. Bytes are compared, because a combining mark would merge with
  /// the star into one `Character`.
  var hasStar: Bool { (0..<byteCount).contains { byte($0) == UInt8(ascii: "*") } }
}
