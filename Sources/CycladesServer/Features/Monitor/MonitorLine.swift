import CycladesStore

/// Formats a command as MONITOR shows it.
enum MonitorLine {
  /// Arguments and lines are truncated at these lengths, in bytes.
  private static let shownWordMax = 1024
  private static let shownLineMax = 64 << 10

  /// `+1766471493.000412 [0 127.0.0.1:40234] "set" "k" "a\nb"`
  static func make(_ arguments: borrowing Arguments, from client: ClientConnection) -> [UInt8] {
    let (seconds, rest) = microsecondsSinceEpoch().quotientAndRemainder(dividingBy: 1_000_000)
    let fraction = String(rest + 1_000_000).dropFirst()
    var line = Array("+\(seconds).\(fraction) [\(client.session.database) \(client.address)]".utf8)
    for index in 0..<arguments.count {
      guard line.count < shownLineMax else {
        line += Array(" ... (\(arguments.count - index) more arguments)".utf8)
        break
      }
      line += Array(" \"".utf8)
      for byte in arguments.shortened(index, to: shownWordMax) { line += shownBytes[Int(byte)] }
      line.append(UInt8(ascii: "\""))
    }
    return line + [0x0d, 0x0a]
  }

  /// How each byte is written, so that the line can be read and stays one.
  private static let shownBytes = (0...255).map { byte in
    switch UInt8(byte) {
    case 0x07: Array("\\a".utf8)
    case 0x08: Array("\\b".utf8)
    case UInt8(ascii: "\t"): Array("\\t".utf8)
    case UInt8(ascii: "\n"): Array("\\n".utf8)
    case UInt8(ascii: "\r"): Array("\\r".utf8)
    case UInt8(ascii: "\""): Array("\\\"".utf8)
    case UInt8(ascii: "\\"): Array("\\\\".utf8)
    case 0x20..<0x7f: [UInt8(byte)]
    default: Array("\\x\(String(byte + 256, radix: 16).dropFirst())".utf8)
    }
  }
}
