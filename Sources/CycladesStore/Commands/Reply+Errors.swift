public import CycladesStateMachine

/// Errors that do not depend on the data, with the texts of Redis 7.
extension Reply {
  /// Appends the error for an unknown command, which quotes the start of the request.
  public mutating func appendUnknownCommand(_ arguments: borrowing Arguments) {
    var quoted: [UInt8] = []
    for index in 1..<max(arguments.count, 1) {
      guard quoted.count < 128 else { break }
      let limit = 128 - quoted.count
      quoted.append(UInt8(ascii: "'"))
      quoted.append(text: arguments[index], limit: limit)
      quoted.append(contentsOf: "' ".utf8)
    }
    var text = Array("ERR unknown command '".utf8)
    if arguments.count > 0 { text.append(text: arguments[0], limit: 128) }
    text.append(contentsOf: "', with args beginning with: ".utf8)
    appendError(bytes: text + quoted)
  }

  /// Appends the error for a wrong number of arguments to a command or subcommand.
  public mutating func appendWrongArity(_ command: Command, _ subcommand: String? = nil) {
    let name = subcommand.map { "\(command.name)|\($0.lowercased())" } ?? command.name
    appendError("ERR wrong number of arguments for '\(name)' command")
  }

  /// Appends the error for an unknown subcommand, or one with a wrong number of arguments.
  public mutating func appendUnknownSubcommand(_ command: Command, _ name: RawSpan) {
    var text = Array("ERR unknown subcommand '".utf8)
    text.append(text: name, limit: 128)
    text.append(contentsOf: "'. Try \(command.name.uppercased()) HELP.".utf8)
    appendError(bytes: text)
  }

  /// Appends the error for an unknown option of the EXPIRE family.
  mutating func appendUnsupportedOption(_ option: RawSpan) {
    var text = Array("ERR Unsupported option ".utf8)
    text.append(text: option, limit: option.byteCount)
    appendError(bytes: text)
  }

  /// Appends an error that may contain any bytes. CR and LF become spaces; trailing ones are
  /// dropped.
  mutating func appendError(bytes: [UInt8]) {
    func isLineEnd(_ byte: UInt8) -> Bool { byte == 13 || byte == 10 }
    let end = bytes.lastIndex { !isLineEnd($0) }.map { $0 + 1 } ?? 0
    append(UInt8(ascii: "-"))
    append(contentsOf: bytes[..<end].lazy.map { isLineEnd($0) ? 32 : $0 })
    append("\r\n")
  }

  mutating func appendSyntaxError() { appendError("ERR syntax error") }
}

extension [UInt8] {
  /// Appends at most `limit` bytes of `text`, stopping at a zero byte.
  mutating func append(text: RawSpan, limit: Int = .max) {
    for i in 0..<Swift.min(text.byteCount, limit) {
      let byte = text.byte(i)
      if byte == 0 { return }
      append(byte)
    }
  }
}
