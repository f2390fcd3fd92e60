/// JSON that is written from left to right.
struct JSONText {
  var bytes: [UInt8] = []

  mutating func append(_ text: String) { bytes += text.utf8 }

  mutating func append(quoting string: String) {
    append("\"")
    for byte in string.utf8 {
      switch byte {
      case UInt8(ascii: "\""), UInt8(ascii: "\\"): bytes += [UInt8(ascii: "\\"), byte]
      case ..<0x20: append("\\u00\(byte >> 4)\(String(byte & 15, radix: 16))")
      default: bytes.append(byte)
      }
    }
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
