/// Packs a transaction: several commands for one shard, executed as one log entry.
///
/// ```
///  packed command | code | version | argument: number of watched keys
///                 | arguments: key, version, key, version ...
///                 | arguments: packed commands
/// ```
///
/// The reply is an array of the commands' replies, a null array if a watched key has changed, or an
/// error if nothing was executed. As in Redis, a command that fails midway, for example on a key of
/// the wrong type, leaves its error in the array, and the others still run.
package struct TransactionBuilder {
  private var watched: [[UInt8]] = []
  private var commands: [[UInt8]] = []

  /// Begins a transaction without commands.
  package init() {}

  /// The number of commands.
  package var count: Int { commands.count }

  /// The bytes of the packed commands so far.
  package private(set) var byteCount = 0

  /// Makes the transaction depend on a key: it is executed only if the key's version is still the
  /// one that `PackedCommand.watch(_:)` was answered with.
  package mutating func watch(_ key: [UInt8], version: Int64) {
    watched += [key, Array(String(version).utf8)]
  }

  /// Adds a data command. `arguments` is the request, its name first; the arity must be right.
  package mutating func append(
    _ command: Command, _ arguments: borrowing Arguments, _ version: RESPVersion, database: Int = 0
  ) {
    precondition(command.isTransactional, "\(command.name) is not a data command")
    var packed =
      command.scope == .scan
      ? PackedCommand.scan(command, arguments, from: nil, next: nil, version)
      : PackedCommand.pack(command, arguments, version)
    PackedCommand.note(database: database, in: &packed)
    byteCount += packed.count
    commands.append(packed)
  }

  /// Adds packed commands between the others, by the positions that they then have.
  package mutating func insert(_ inserted: [Int: [UInt8]]) {
    var others = commands.makeIterator()
    commands = (0..<commands.count + inserted.count).compactMap { inserted[$0] ?? others.next() }
    byteCount += inserted.values.reduce(0) { $0 + $1.count }
  }

  /// The transaction as a packed command, to be submitted as a write.
  package func finish(_ version: RESPVersion) -> [UInt8] {
    let count = Array(String(watched.count / 2).utf8)
    return PackedCommand.pack(
      code: PackedCommand.transactionCode, [count] + watched + commands, version)
  }
}

extension PackedCommand {
  /// The codes of internal commands, which Redis does not have.
  static let upgradeCode: UInt16 = 118
  static let evictCode: UInt16 = 119
  static let lastIDsCode: UInt16 = 120
  static let everyShardCode: UInt16 = 121
  static let moveCode: UInt16 = 122
  static let slotCode: UInt16 = 123
  static let sessionCode: UInt16 = 124
  static let onceCode: UInt16 = 125
  static let transactionCode: UInt16 = 126
  static let watchCode: UInt16 = 127

  /// A write that makes one shard watch keys. Its reply is an array of their versions. A key's
  /// version changes when the key expires or is written, even if it is changed back.
  public static func watch(_ keys: [[UInt8]]) -> [UInt8] { pack(code: watchCode, keys, .v2) }

  /// A read that lists at most `limit` keys of a slot, or counts them if `limit` is `nil`. It takes
  /// time in proportion to the shard.
  public static func keys(in slot: KeySlot, limit: Int?) -> [UInt8] {
    pack(
      code: slotCode,
      [slot.rawValue.description, limit?.description ?? "-1"].map { Array($0.utf8) },
      .v2)
  }

  /// A read that returns the last entry ID of each stream. A blocking XREAD uses it to resolve `$`.
  public static func ends(of keys: [[UInt8]]) -> [UInt8] { pack(code: lastIDsCode, keys, .v2) }

  /// Packs a command from separate arguments, without its name.
  package static func pack(
    _ command: Command, _ words: [[UInt8]], _ version: RESPVersion
  ) -> [UInt8] {
    pack(code: command.code, words, version)
  }

  /// Wraps an every-shard command, such as FLUSHALL, for a shard that has given slots away. That
  /// shard rejects the bare command, because its sender may be unaware of the split and miss the
  /// new owner.
  ///
  /// - Parameter end: the first slot after the shard's own.
  package static func wide(_ packed: [UInt8], end: Int) -> [UInt8] {
    pack(code: everyShardCode, [Array(String(end).utf8), packed], .v2)
  }
}

extension Command {
  /// Whether a transaction may hold the command, if all that it concerns is in one shard.
  package var isTransactional: Bool { scope != .server }

  /// Whether the command blocks when there is nothing to return. A shard replies with a null at
  /// once; the server does the waiting.
  @usableFromInline package var isBlocking: Bool { flags.contains(.blocking) }

  /// The position of the BLOCK option of XREAD or XREADGROUP.
  package func blockPosition(_ arguments: borrowing Arguments) -> Int? {
    var index = 1
    while index < arguments.count, !arguments.equals(index, "STREAMS") {
      if arguments.equals(index, "BLOCK"), index + 1 < arguments.count { return index }
      // Skip the names of the group and the consumer, which may look like options.
      index += arguments.equals(index, "GROUP") ? 3 : 1
    }
    return nil
  }
}
