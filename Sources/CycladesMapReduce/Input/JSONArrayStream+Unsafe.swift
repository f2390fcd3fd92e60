/// An array of JSON objects as JSON Lines, in which the nth line is the nth object.
final class JSONArrayStream: InputStream {
  private let source: any InputStream
  private let name: String
  private var depth = 0
  private var isInString = false
  private var isEscaped = false

  init(_ source: any InputStream, name: String) {
    self.source = source
    self.name = name
  }

  static func begins(_ head: [UInt8]) -> Bool {
    let opening = head.trimmingPrefix([0xEF, 0xBB, 0xBF]).lazy.filter { $0 > .space }.prefix(3).text
    return ["[{\"", "[{}", "[]"].contains(opening)
  }

  func read(into start: UnsafeMutableRawPointer, count: Int, at offset: Int) throws -> Int {
    let found = try unsafe source.read(into: start, count: count, at: offset)
    guard found > 0 || depth == 0 else {
      throw MapReduceError(.input, "input '\(name)' ends inside its JSON array; it is cut off")
    }
    let bytes = unsafe start.assumingMemoryBound(to: UInt8.self)
    for index in 0..<found { unsafe bytes[index] = translate(bytes[index]) }
    return found
  }

  private func translate(_ byte: UInt8) -> UInt8 {
    if isInString {
      isInString = isEscaped || byte != .quote
      isEscaped = !isEscaped && byte == UInt8(ascii: "\\")
      return byte
    }
    switch Unicode.Scalar(byte) {
    case "\"": isInString = true
    case "\n", "\r": return .space
    case "," where depth == 1: return .lineFeed
    case "[", "{":
      depth += 1
      if depth == 1, byte == UInt8(ascii: "[") { return .space }
    case "]", "}":
      depth -= 1
      if depth == 0, byte == UInt8(ascii: "]") { return .lineFeed }
    default: break
    }
    return byte
  }

  func finish() throws { try source.finish() }
}
