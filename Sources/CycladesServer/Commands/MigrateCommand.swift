import CycladesReplication
import CycladesStore
import CycladesTransport

extension ServerCommands {
  /// MIGRATE host port key db timeout [COPY] [REPLACE] [AUTH password | AUTH2 user password]
  /// [KEYS key ...]
  static func migrate(_ client: ClientConnection, _ arguments: borrowing Arguments) -> Bool {
    if let isStarted = afterPendingReplies(client, arguments) { return isStarted }
    do throws(CommandError) {
      KeyMigration.start(try MigrateRequest(arguments), for: client)
    } catch {
      client.respond { $0.append(error, Command.named(arguments[0])!, arguments) }
    }
    return true
  }
}

extension MigrateRequest {
  fileprivate init(_ arguments: borrowing Arguments) throws(CommandError) {
    let words = (0..<arguments.count).map { [UInt8](copying: arguments[$0]) }
    guard let database = arguments.integer(4), let timeout = arguments.integer(5) else {
      throw .notAnInteger
    }
    let host = arguments.string(1)
    self.init(
      address: "\(host.contains(":") ? "[\(host)]" : host):\(arguments.string(2))",
      database: database, timeout: .milliseconds(timeout > 0 ? min(timeout, 1 << 31) : 1000),
      keys: [words[3]])
    var index = 6
    while index < words.count {
      let option = arguments.string(index).uppercased()
      index += 1
      switch option {
      case "COPY": isCopy = true
      case "REPLACE": replaces = true
      case "AUTH", "AUTH2":
        let count = option == "AUTH" ? 1 : 2
        guard index + count <= words.count else { throw .syntax }
        credentials = Array(words[index..<index + count])
        index += count
      case "KEYS":
        guard words[3].isEmpty else {
          throw .other(
            "ERR When using MIGRATE KEYS option, the key argument must be set to the empty string")
        }
        (keys, index) = (Array(words[index...]), words.count)
      default: throw .syntax
      }
    }
  }
}
