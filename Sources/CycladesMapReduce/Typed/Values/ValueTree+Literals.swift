internal import CycladesReplication

// Lists and dictionaries as Python, NumPy and DuckDB print them into CSV: `['a', None]`, `[1 2]`, `{'k': v}`.
extension ValueTree {
  /// Adds a value, and returns its root. Nil if the text is none.
  func add(literal text: [UInt8]) -> Int32? {
    var rest = text[...]
    let root = add()
    guard let first = text.first, "[{(".utf8.contains(first), parse(&rest, at: root, depth: 0)
    else {
      return nil
    }
    return rest.allSatisfy(\.isBlank) ? root : nil
  }

  private func parse(_ rest: inout ArraySlice<UInt8>, at node: Int32, depth: Int) -> Bool {
    rest = rest.drop { $0 <= .space }
    guard let first = rest.first, depth < 256 else { return false }
    guard let kind = Array("[({".utf8).firstIndex(of: first) else {
      return parseLeaf(&rest, at: node)
    }
    let closing = Array("])}".utf8)[kind]
    self[node].kind = .list
    rest.removeFirst()
    while true {
      rest = rest.drop { $0 <= .space || $0 == .comma }
      if rest.first == closing {
        rest.removeFirst()
        return true
      }
      let child = add(to: node)
      guard parse(&rest, at: child, depth: depth + 1) else { return false }
      // Braces without colons are a set.
      guard kind == 2, rest.first == UInt8(ascii: ":") else { continue }
      rest.removeFirst()
      self[node].kind = .record
      self[child].name = store(text(child) ?? excerpt(of: child))
      self[child].isUntyped = false
      guard parse(&rest, at: child, depth: depth + 1) else { return false }
    }
  }

  private func parseLeaf(_ rest: inout ArraySlice<UInt8>, at node: Int32) -> Bool {
    if rest.first == .quote || rest.first == UInt8(ascii: "'") {
      guard let text = Self.unquoted(&rest) else { return false }
      set(node, .text, bytes: text.rawSpan)
      return true
    }
    var word = rest.prefix { !",:[]{}()".utf8.contains($0) }
    // NumPy has no commas.
    let parts = word.split { $0 <= .space }
    if parts.allSatisfy({ Double($0.text) != nil || ["True", "False"].contains($0.text) }) {
      word = parts.first ?? word
    }
    rest = rest[word.endIndex...]
    // A call such as Decimal('1'), and the dots for what NumPy has left out, are no values.
    guard !parts.isEmpty, rest.first != UInt8(ascii: "("),
      !parts.contains(where: { $0.text == "..." })
    else { return false }
    guard !["None", "NULL", "nan"].contains(word.text.trimmed) else {
      self[node].kind = .null
      return true
    }
    set(node, text: word.text.trimmed)
    self[node].isUntyped = true
    return true
  }

  private static func unquoted(_ rest: inout ArraySlice<UInt8>) -> [UInt8]? {
    let quote = rest.removeFirst()
    var text: [UInt8] = []
    while let byte = rest.popFirst() {
      if byte == quote { return text }
      guard byte == UInt8(ascii: "\\"), let escape = rest.popFirst() else {
        text.append(byte)
        continue
      }
      if let width = zip("xuU".utf8, [2, 4, 8]).first(where: { $0.0 == escape })?.1 {
        guard let scalar = UInt32(rest.prefix(width).text, radix: 16).flatMap(Unicode.Scalar.init)
        else {
          return nil
        }
        text += String(scalar).utf8
        rest = rest.dropFirst(width)
      } else {
        text.append(zip("nrt".utf8, "\n\r\t".utf8).first { $0.0 == escape }?.1 ?? escape)
      }
    }
    return nil
  }
}
