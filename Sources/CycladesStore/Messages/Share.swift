internal import CycladesStateMachine

/// One shard's part of a transaction.
struct Share: FieldRecord {
  /// What the client sent.
  enum Form: UInt8, BinaryRecord {
    case command
    case multi
    /// Independent commands that must take effect in their order.
    case pipeline
    /// Locks all shards against writes while a read or a copy runs.
    case cut
  }

  var form = Form.command
  var isRESP3 = false
  /// The slots that the coordinator believes the shard to own.
  var slots = 0..<0
  /// Key, version, key, version ...
  var watched: [[UInt8]] = []
  /// Packed commands, each after its 32-bit size.
  var commands: [UInt8] = []
  var loans: [Loan] = []
  var reassignment: Reassignment?

  var version: RESPVersion { isRESP3 ? .v3 : .v2 }

  /// The reply of a transaction that an error has stopped.
  func failure(_ error: [UInt8]) -> [UInt8] {
    form == .multi
      ? Array("-EXECABORT Transaction discarded because of: ".utf8) + error.dropFirst() : error
  }

  mutating func fields(_ coder: inout some FieldCoder & ~Escapable) throws(RecordError) {
    try coder.code(&form, &isRESP3, &slots, &watched)
    try coder.code(&commands, &loans, &reassignment)
  }
}

/// A key whose value goes to the home shard, because a command there combines it with other keys.
struct Loan: Hashable, FieldRecord {
  /// How much of the value the command needs. A pop from a long queue lends only its end.
  enum Extent: UInt8, BinaryRecord {
    case whole
    /// Only whether the key exists, and its TTL.
    case presence
    case listHead, listTail, lowestScores, highestScores
    case setMember
  }

  var key: [UInt8] = []
  var isWritable = false
  var extent = Extent.whole
  /// The most elements that the command removes.
  var count: UInt32 = 1
  var member: [UInt8] = []

  /// The limit on the values that one transaction lends, and on those that it writes back.
  /// From cluster version 6, a transaction with more is interactive.
  static let bytesMax = 32 << 20
  static let tooLarge = Array(
    ("-ERR the command would move more than 32 MiB between shards; give its keys the same {tag}, "
      + "or use --keep-together\r\n").utf8)
  private static let exists = Command.named(Array("exists".utf8).rawSpan)!

  /// A sized command with the keys of some loans, by which a shard validates them.
  static func probe(of loans: [Loan]) -> [UInt8] {
    PackedCommand.pack(exists, loans.map(\.key), .v2).encoded
  }

  mutating func fields(_ coder: inout some FieldCoder & ~Escapable) throws(RecordError) {
    try coder.code(&key, &isWritable, &extent, &count)
    try coder.code(&member)
  }
}

/// Makes the home shard the permanent owner of some keys of the other participants.
struct Reassignment: FieldRecord {
  /// The new patterns of `--keep-together`. Without any, this is a merge.
  var patterns: [[UInt8]] = []
  /// The slots of the merged shard.
  var slots = 0..<0
  /// The round of the merge; see `SlotTable.Split.round`.
  var round: UInt32 = 0

  var isMerge: Bool { patterns.isEmpty }

  mutating func fields(_ coder: inout some FieldCoder & ~Escapable) throws(RecordError) {
    try coder.code(&patterns, &slots, &round)
  }
}

/// What the home shard has changed in the keys that one participant lent.
struct WriteBack: FieldRecord {
  var shard: UInt32 = 0
  /// The keys that are replaced, and their values as ``KeyTransfer`` records.
  var keys: [[UInt8]] = []
  var values: [UInt8] = []
  /// Sized commands that change the keys of which only a part was lent.
  var commands: [UInt8] = []

  /// From cluster version 7, a command with this code has the last time that a script has seen.
  static let clockCode = StepKind.code

  mutating func append(clock: UInt64) {
    commands += PackedCommand.pack(code: Self.clockCode, [clock.encoded], .v2).encoded
  }

  mutating func fields(_ coder: inout some FieldCoder & ~Escapable) throws(RecordError) {
    try coder.code(&shard, &keys, &values, &commands)
  }
}
