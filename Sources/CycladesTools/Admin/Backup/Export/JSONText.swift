import CycladesMapReduce
import CycladesStateMachine

/// A row of an export, which is written from left to right.
struct JSONText {
  var bytes: [UInt8] = []

  mutating func append(_ text: String) { bytes += text.utf8 }

  mutating func append(quoting string: String) {
    append("\"")
    let text = Array(string.utf8)
    bytes += text.rawSpan.escapedForJSON() ?? text
    append("\"")
  }

  /// Adds a comma after a value.
  mutating func separate() {
    if let last = bytes.last, !"[{:,".utf8.contains(last) { append(",") }
  }

  mutating func beginField(_ name: String) {
    separate()
    append(quoting: name)
    append(":")
  }

  mutating func add(_ name: String, _ string: String?) {
    beginField(name)
    if let string { append(quoting: string) } else { append("null") }
  }

  mutating func add(_ name: String, _ number: Int) {
    beginField(name)
    append(String(number))
  }

  /// With a line for each field and item.
  var indentedLines: [String] {
    var (lines, line): ([String], [UInt8]) = ([], [])
    var (depth, isInString, isEscaped) = (0, false, false)
    func endLine() {
      lines.append(String(decoding: line, as: UTF8.self))
      line = Array(repeating: UInt8(ascii: " "), count: 2 * depth)
    }
    for (index, byte) in bytes.enumerated() {
      let isSyntax = !isInString
      if byte == UInt8(ascii: "\""), !isEscaped { isInString.toggle() }
      isEscaped = !isEscaped && byte == UInt8(ascii: "\\")
      if isSyntax, "]}".utf8.contains(byte), !"[{".utf8.contains(bytes[index - 1]) {
        depth -= 1
        endLine()
      }
      line.append(byte)
      guard isSyntax else { continue }
      if byte == UInt8(ascii: ":") { line.append(UInt8(ascii: " ")) }
      let opens = "[{".utf8.contains(byte) && !"]}".utf8.contains(bytes[index + 1])
      if opens { depth += 1 }
      if opens || byte == UInt8(ascii: ",") { endLine() }
    }
    endLine()
    return lines
  }
}
