/// The keys of an RDB file, which `SAVE` writes to `dump.rdb` and a replica receives.
///
/// ```
/// "REDIS" or "VALKEY" | digits: the format | { metadata | key } ... | 0xff | u64 CRC-64, or 0
/// key      { expiry } | type | string name | value
/// ```
///
/// Each key comes as the commands that recreate it. Only the end of the file proves that it is
/// intact, so a caller that must not act on a corrupt file reads it twice.
package struct RedisDump {
  package struct Key {
    /// The number that SELECT takes.
    package var database: Int
    /// The stored name (``KeyName``), if the database is one that Cyclades has.
    package var name: [UInt8]
    /// Milliseconds since 1970.
    package var deadline: UInt64?
    /// The first one creates the key, the others add to it. Empty for an empty collection, which
    /// Redis skips too.
    package var commands: [[[UInt8]]] = []
    /// Why Cyclades cannot store the key, such as "has the module type ReJSON-RL". There are no
    /// commands then.
    package var unsupported: String?

    package init(_ name: [UInt8], database: Int, deadline: UInt64?) {
      self.name = database < KeyName.databaseCount ? KeyName.kept(name, in: database) : name
      (self.database, self.deadline) = (database, deadline)
    }

    /// The key for a message, as in `key 'name' of database 0`.
    package var label: String {
      let name = String(decoding: KeyName.own(name).prefix(128), as: UTF8.self)
      return "key '\(name)' of database \(database)"
    }
  }

  /// What a dump holds apart from keys. It is complete once the last key was read.
  package struct Metadata {
    /// The function libraries, as FUNCTION LOAD takes them.
    package var functions: [[UInt8]] = []
    /// The position of the dump in the server's replication stream, since Redis 4.
    package var replicationOffset: Int?
    /// The database that is selected at that position.
    package var replicationDatabase = 0
    /// Whether a node of a Redis Cluster wrote it. Redis says so since 7.4, Valkey since 8, and
    /// Cyclades if the file lacks shards.
    package var isOfClusterNode = false
    /// What was skipped because Cyclades has no use for it.
    package var leftOut: Set<String> = []
    /// One message for each database that has fewer keys than the dump announces.
    package var missingKeys: [String] = []

    package init() {}
  }

  package private(set) var metadata = Metadata()
  private var decoder: ValueDecoder
  private let version: Int
  private var database = 0
  /// The keys of the current database: how many were announced, and how many were read.
  private var keyCount = (announced: 0, read: 0)
  private var isOver = false

  /// - Parameter now: hash fields that expired by this time, in milliseconds since 1970, are
  ///   dropped.
  package init(_ reader: DumpReader, now: UInt64 = 0) throws {
    decoder = ValueDecoder(reader)
    let head = String(decoding: try decoder.reader.bytes(9), as: UTF8.self)
    let digits = head.drop { !$0.isNumber }
    guard ["REDIS", "VALKEY"].contains(head.dropLast(digits.count)), let version = Int(digits)
    else { throw DumpReader.Damage(description: "it does not begin with an RDB header") }
    self.version = version
    (decoder.isValkey, decoder.now) = (head.hasPrefix("VALKEY"), now)
  }

  /// How many bytes were read.
  package var offset: Int { decoder.reader.offset }

  /// The next key; `nil` at the end, once the checksum has been verified.
  package mutating func next() throws -> Key? {
    if isOver { return nil }
    var deadline: UInt64?
    while true {
      let opcode = try decoder.reader.byte()
      switch opcode {
      case 0xff:
        try finish()
        return nil
      case 0xfe:
        finishDatabase()
        database = try decoder.reader.length()
      case 0xfd: deadline = UInt64(try decoder.reader.littleEndian(UInt32.self)) * 1000
      case 0xfc:
        let time = try decoder.reader.littleEndian(Int64.self)
        deadline = time == -1 ? nil : UInt64(max(time, 0))
      case 0xfb:
        let (all, expiring) = (try decoder.reader.length(), try decoder.reader.length())
        // Before Redis 5, expired keys were counted but not written.
        keyCount.announced = version >= 9 ? all : all - expiring
      case 0xfa: try readAuxiliaryField()
      case 0xf9: _ = try decoder.reader.byte()  // LFU frequency.
      case 0xf8: _ = try decoder.reader.length()  // LRU idle time.
      case 0xf7:
        let module = try decoder.skipModuleData()
        metadata.leftOut.insert("the auxiliary data of module \(module)")
      case 0xf5: metadata.functions.append(try decoder.reader.string())
      case 0xf4:
        for _ in 0..<3 { _ = try decoder.reader.length() }  // A hash slot and its sizes.
        metadata.isOfClusterNode = true
      case 0xf3 where decoder.isValkey:
        throw decoder.reader.damage("it was saved during a slot migration", .unsupported)
      case 0xf0...:
        throw decoder.reader.damage("RDB opcode \(opcode) is not supported", .unsupported)
      default: return try readKey(type: opcode, deadline)
      }
    }
  }

  private mutating func readKey(type: UInt8, _ deadline: UInt64?) throws -> Key {
    let start = offset - 1
    var key = Key(try decoder.reader.string(), database: database, deadline: deadline)
    do {
      key.commands = try decoder.commands(type, key.name, deadline)
    } catch let damage as DumpReader.Damage {
      throw DumpReader.Damage(
        description: "\(key.label), which starts at byte \(start): \(damage)", kind: damage.kind)
    }
    key.unsupported = decoder.unsupported
    keyCount.read += 1
    return key
  }

  private mutating func readAuxiliaryField() throws {
    let name = String(decoding: try decoder.reader.string(), as: UTF8.self)
    let number = Int(String(decoding: try decoder.reader.string(), as: UTF8.self))
    switch name {
    case "aof-preamble", "aof-base":
      if number == 1 {
        throw DumpReader.Damage(description: "\(name) is set", kind: .appendOnlyFile)
      }
    case "repl-offset": metadata.replicationOffset = number
    case "repl-stream-db": metadata.replicationDatabase = max(number ?? 0, 0)
    case "slot-info", "cluster-asm-task", DumpFileWriter.partMark: metadata.isOfClusterNode = true
    default: break
    }
  }

  /// RESIZEDB is only a hint, so more keys than it announces do no harm. Fewer mean that some are
  /// lost.
  private mutating func finishDatabase() {
    if keyCount.read < keyCount.announced {
      metadata.missingKeys.append(
        "database \(database) has \(keyCount.read) of the \(keyCount.announced) keys that the dump announces"
      )
    }
    keyCount = (0, 0)
  }

  private mutating func finish() throws {
    if version >= 5 {
      let sum = decoder.reader.checksum()
      let written: UInt64 = try decoder.reader.littleEndian()
      guard written == 0 || written == sum else {
        throw DumpReader.Damage(description: "the checksum is wrong")
      }
    }
    let rest = try decoder.reader.remainder(limit: 41)
    // `redis-cli --rdb -` keeps the 40 hexadecimal digits that end a diskless transfer.
    guard rest.isEmpty || rest.count == 40 && rest.allSatisfy("0123456789abcdef".utf8.contains)
    else {
      let isCommand = rest[0] == UInt8(ascii: "*") || rest.starts(with: "#TS:".utf8)
      throw isCommand
        ? decoder.reader.damage("commands follow the dump", .appendOnlyFile)
        : decoder.reader.damage("more bytes follow the end of the dump")
    }
    finishDatabase()
    metadata.leftOut.formUnion(decoder.leftOut)
    isOver = true
  }
}
