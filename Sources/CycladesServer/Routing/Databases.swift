import CycladesReplication
import CycladesStore

/// Databases other than 0, which only the plain port has. Their keys are stored under a prefix: see
/// ``KeyName``.
struct Databases {
  private let parser: RequestParser

  init(_ configuration: StoreServerConfiguration) { parser = configuration.makeParser() }

  /// Calls `start` with a copy of a request whose keys have their stored names, or rejects the
  /// request.
  ///
  /// Returns false if the command must wait. Commands on database 0 do not come here, which saves
  /// the copy.
  func withStoredKeys(
    _ command: Command, _ arguments: borrowing Arguments, of client: ClientConnection,
    _ start: (borrowing Arguments) -> Bool
  ) -> Bool {
    guard client.port == .plain else {
      if command.name != "copy" {
        client.reject { $0.appendError("ERR MOVE is not allowed in cluster mode") }
      } else if Self.copiesToAnotherDatabase(arguments) {
        client.reject {
          $0.appendError("ERR Copying to another database is not allowed in cluster mode")
        }
      } else {
        return start(arguments)
      }
      return true
    }
    let words = command.words(of: arguments, in: client.database)
    var request = Reply()
    request.appendArray(words.count)
    for word in words { request.appendBulk(word) }
    let bytes = request.bytes
    guard case .request = parser.parse(bytes.rawSpan) else {
      client.reject {
        $0.appendError(
          "ERR the request exceeds the size limit once its keys have their database prefix")
      }
      return true
    }
    return start(parser.arguments(of: bytes.rawSpan))
  }

  /// Whether COPY has `DB n` with a valid database other than 0.
  private static func copiesToAnotherDatabase(_ arguments: borrowing Arguments) -> Bool {
    for index in 3..<max(3, arguments.count - 1) where arguments.equals(index, "DB") {
      if (1..<Int64(KeyName.databaseCount)).contains(arguments.integer(index + 1) ?? 0) {
        return true
      }
    }
    return false
  }

  /// The database that a SELECT names.
  static func selected(
    by arguments: borrowing Arguments, on port: ClientPort
  ) throws(CommandError) -> Int {
    guard let index = arguments.integer(1) else { throw .notAnInteger }
    guard index >= 0, index < Int64(KeyName.databaseCount) else {
      throw .other("ERR DB index is out of range")
    }
    guard index == 0 || port == .plain else {
      throw .other("ERR SELECT is not allowed in cluster mode")
    }
    return Int(index)
  }

  /// Marks a packed command as being about a database.
  static func marking(_ packed: [UInt8], _ database: Int) -> [UInt8] {
    if database == 0 { return packed }
    var packed = packed
    PackedCommand.note(database: database, in: &packed)
    return packed
  }
}
