/// Packs a transaction: one command of one shard that carries out several, as one entry of the log.
///
/// ```
///  packed command | code | version | argument: number of watched keys
///                 | arguments: key, version, key, version ...
///                 | arguments: packed commands
/// ```
///
/// The reply is an array of the commands' replies; a null array when a watched key is not as it was;
/// an error when nothing was carried out. A command that fails in the middle, for example because a
/// key has the wrong type, leaves its error in the array, and the others are carried out, as in
/// Redis.
public struct TransactionBuilder {
  private var watched: [[UInt8]] = []
  private var commands: [[UInt8]] = []

  /// Begins a transaction without commands.
  public init() {}

  /// The number of commands.
  public var count: Int { commands.count }

  /// The bytes of the packed commands so far.
  public private(set) var byteCount = 0

  /// Makes the transaction depend on a key: it is carried out only if the key's version is still
  /// the one that ``PackedCommand/watch(_:)`` was answered with.
  public mutating func watch(_ key: [UInt8], version: Int64) {
    watched += [key, Array(String(version).utf8)]
  }

  /// Adds a data command, whose number of arguments must be right; `arguments` are those of the
  /// request, the name first.
  public mutating func append(
    _ command: Command, _ arguments: borrowing Arguments, _ version: RESPVersion, database: Int = 0
  ) {
    precondition(command.isTransactional, "\(command.name) is not carried out by one shard")
    var packed =
      command.scope == .scan
      ? PackedCommand.scan(command, arguments, from: nil, next: nil, version)
      : PackedCommand.pack(command, arguments, version)
    PackedCommand.note(database: database, in: &packed)
    byteCount += packed.count
    commands.append(packed)
  }

  /// The transaction as a packed command, to be submitted as a write.
  public func finish(_ version: RESPVersion) -> [UInt8] {
    let count = Array(String(watched.count / 2).utf8)
    return PackedCommand.pack(
      code: PackedCommand.transactionCode, [count] + watched + commands, version)
  }
}

extension PackedCommand {
  /// Codes of what is packed without being a command of Redis.
  static let upgradeCode: UInt16 = 118
  static let evictCode: UInt16 = 119
  static let endsCode: UInt16 = 120
  static let wideCode: UInt16 = 121
  static let moveCode: UInt16 = 122
  static let slotCode: UInt16 = 123
  static let sessionCode: UInt16 = 124
  static let onceCode: UInt16 = 125
  static let transactionCode: UInt16 = 126
  static let watchCode: UInt16 = 127

  /// Has one shard watch keys: a write, answered with an array of their versions. A key that is changed, even
  /// if it is changed back, or that ends, has another version then.
  public static func watch(_ keys: [[UInt8]]) -> [UInt8] { pack(code: watchCode, keys, .v2) }

  /// Asks the shard of a slot for the slot's keys: a read, answered with an array of at most `limit`
  /// keys, or without a limit with their number. Takes time in proportion to the shard.
  public static func keys(in slot: KeySlot, limit: Int?) -> [UInt8] {
    pack(
      code: slotCode,
      [slot.rawValue.description, limit?.description ?? "-1"].map { Array($0.utf8) },
      .v2)
  }

  /// Asks for the last names that streams gave: a read, answered with an array. XREAD begins with it when it
  /// is to wait for what is new, as `$` says.
  public static func ends(of keys: [[UInt8]]) -> [UInt8] { pack(code: endsCode, keys, .v2) }

  /// A command whose arguments, without its name, lie apart.
  public static func pack(
    _ command: Command, _ words: [[UInt8]], _ version: RESPVersion
  ) -> [UInt8] {
    pack(code: command.code, words, version)
  }

  /// A command for every shard, such as FLUSHALL, for one that has given slots away: it refuses the
  /// command as it is, which comes from somebody who may not know, and leave out the shard that has
  /// them.
  ///
  /// - Parameter end: the first slot behind those of the shard.
  package static func wide(_ packed: [UInt8], end: Int) -> [UInt8] {
    pack(code: wideCode, [Array(String(end).utf8), packed], .v2)
  }
}

extension Command {
  /// Whether a transaction may hold the command, if all that it concerns is in one shard.
  public var isTransactional: Bool { scope != .server }

  /// Whether scripts may carry the command out. RESTORE, FLUSHDB and FLUSHALL may not be: who is kept from
  /// dangerous commands would be kept from all scripts.
  package var isForScripts: Bool {
    run != nil && (keys != nil || isReadOnly) && !flags.contains(.noScript) && name != "restore"
  }

  /// Whether the command waits when there is nothing to answer with yet. A shard answers it at once,
  /// with a null; waiting is the server's.
  public var isBlocking: Bool { flags.contains(.blocking) }

  /// Where the word BLOCK is among the options of a reader of streams.
  package func blockPosition(_ arguments: borrowing Arguments) -> Int? {
    var index = 1
    while index < arguments.count, !arguments.equals(index, "STREAMS") {
      if arguments.equals(index, "BLOCK"), index + 1 < arguments.count { return index }
      // The names of a group and a consumer follow, which may be any.
      index += arguments.equals(index, "GROUP") ? 3 : 1
    }
    return nil
  }
}
