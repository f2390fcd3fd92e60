import CycladesReplication
import CycladesStore

/// Databases other than 0, which clients of the plain port may select: ``KeyName`` has how keys are kept.
extension Client {
  /// The database of the command at hand: within a transaction, what a SELECT before it says.
  var database: Int { transaction.database ?? session.database }

  /// Starts a request again, with its keys as its database keeps them. That costs a copy of it, which
  /// commands on database 0 do without.
  func named(
    _ command: Command, _ arguments: borrowing Arguments,
    _ start: (borrowing Arguments) -> Bool
  ) -> Bool {
    guard port == .plain else {
      // There is one database.
      if command.name != "copy" {
        reject { $0.appendError("ERR MOVE is not allowed in cluster mode") }
      } else if namesAnotherDatabase(arguments) {
        reject { $0.appendError("ERR Copying to another database is not allowed in cluster mode") }
      } else {
        return start(arguments)
      }
      return true
    }
    let words = command.words(of: arguments, in: database)
    var request = Reply()
    request.appendArray(words.count)
    for word in words { request.appendBulk(word) }
    let bytes = request.bytes
    guard case .request = node.namingParser.parse(bytes.rawSpan) else {
      reject { $0.appendError("ERR the request is larger than one may be") }
      return true
    }
    return start(node.namingParser.arguments(of: bytes.rawSpan))
  }

  /// Whether COPY has `DB n` with a database that there is on the plain port alone.
  private func namesAnotherDatabase(_ arguments: borrowing Arguments) -> Bool {
    for index in 3..<max(3, arguments.count - 1) where arguments.equals(index, "DB") {
      if (1..<Int64(KeyName.databaseCount)).contains(arguments.integer(index + 1) ?? 0) {
        return true
      }
    }
    return false
  }

  /// Notes in a packed command which database it is about.
  func inDatabase(_ packed: [UInt8]) -> [UInt8] {
    if database == 0 { return packed }
    var packed = packed
    PackedCommand.note(database: database, in: &packed)
    return packed
  }
}

extension ServerCommands {
  static func select(
    _ client: Client, _ arguments: borrowing Arguments, _ reply: inout Reply
  ) throws(Misuse) {
    client.session.database = try database(client, arguments)
    reply.appendOK()
  }

  /// The number that SELECT names.
  static func database(
    _ client: Client, _ arguments: borrowing Arguments
  ) throws(Misuse) -> Int {
    guard let index = arguments.integer(1) else { throw .notAnInteger }
    guard index >= 0, index < Int64(KeyName.databaseCount) else {
      throw .other("ERR DB index is out of range")
    }
    guard index == 0 || client.port == .plain else {
      throw .other("ERR SELECT is not allowed in cluster mode")
    }
    return Int(index)
  }
}
