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
}
