import CycladesReplication
import CycladesStore

/// Why a server command is invalid.
enum CommandError: Error {
  case syntax
  case notAnInteger
  case badClientName
  /// There is no such subcommand, or not with that number of arguments.
  case badSubcommand
  /// Anything else, in Redis' words.
  case other(String)
}

extension Reply {
  /// Appends the error for an invalid command.
  mutating func append(_ error: CommandError, _ command: Command, _ arguments: borrowing Arguments)
  {
    switch error {
    case .syntax: appendError("ERR syntax error")
    case .notAnInteger: appendError("ERR value is not an integer or out of range")
    case .badClientName:
      appendError("ERR Client names cannot contain spaces, newlines or special characters.")
    case .badSubcommand:
      let name = String(arguments.string(1).prefix(32)).lowercased()
      if command.subcommands.contains(name) {
        appendWrongArity(command, name)
      } else {
        appendUnknownSubcommand(command, arguments[1])
      }
    case .other(let text): appendError(text)
    }
  }

  /// Appends lines of help, as Redis lays them out.
  mutating func appendHelp(_ lines: [String]) {
    appendArray(lines.count)
    for line in lines {
      append(UInt8(ascii: "+"))
      append(contentsOf: line.utf8)
      append("\r\n")
    }
  }
}
