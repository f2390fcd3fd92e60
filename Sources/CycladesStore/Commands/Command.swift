internal import CycladesStateMachine

/// One command: the single description from which dispatch, routing, argument checks, the COMMAND
/// family of replies and the documentation are made. `Command.all` lists them.
public final class Command: Sendable {
  /// What a command does to data and when it may run; the names are Redis' own.
  @usableFromInline package struct Flags: OptionSet, Hashable, Sendable {
    /// The bits of the set.
    @usableFromInline package let rawValue: UInt16
    /// Makes a set from its bits.
    @usableFromInline package init(rawValue: UInt16) { self.rawValue = rawValue }
    /// Changes data, or may.
    @usableFromInline package static let write = Flags(rawValue: 1 << 0)
    /// Never changes data: may be answered without an entry in the log.
    @usableFromInline package static let readOnly = Flags(rawValue: 1 << 1)
    /// May allocate, so it is rejected when memory is full.
    @usableFromInline package static let denyOOM = Flags(rawValue: 1 << 2)
    /// Not allowed in scripts.
    @usableFromInline package static let noScript = Flags(rawValue: 1 << 3)
    /// Allowed while the data is loading.
    @usableFromInline package static let loading = Flags(rawValue: 1 << 4)
    /// Allowed where data may be stale.
    @usableFromInline package static let stale = Flags(rawValue: 1 << 5)
    /// O(1) or O(log n).
    @usableFromInline package static let fast = Flags(rawValue: 1 << 6)
    /// Allowed before authentication.
    @usableFromInline package static let noAuth = Flags(rawValue: 1 << 7)
    /// Allowed while a script blocks the server.
    @usableFromInline package static let allowBusy = Flags(rawValue: 1 << 8)
    /// Blocks when there is nothing to return yet.
    @usableFromInline package static let blocking = Flags(rawValue: 1 << 9)
    /// The positions of its keys depend on its arguments.
    @usableFromInline package static let movableKeys = Flags(rawValue: 1 << 10)
    /// Concerns publish and subscribe.
    @usableFromInline package static let pubsub = Flags(rawValue: 1 << 11)
    /// Runs a script.
    @usableFromInline package static let script = Flags(rawValue: 1 << 12)
  }

  /// The positions of the keys among the arguments; the command's name is argument 0.
  package struct KeySpec: Hashable, Sendable {
    /// The position of the first key.
    package let first: Int
    /// The position of the last key; -1 when keys reach to the end.
    package let last: Int
    /// The distance from one key to the next.
    package let step: Int
    /// The position of the `numkeys` argument, if the command has one. That many keys follow it, in
    /// addition to a key at `first`.
    package let count: Int?
    /// The distance from one of those keys to the next.
    let countedStep: Int
    /// How each key is used, in Redis' terms, such as "RW access update": one string for all keys,
    /// or one per key.
    let uses: [String]
    /// Where the search for the keyword STREAMS starts, if the command has it. The first half of
    /// the arguments after it are keys.
    let streams: Int?
    /// Where the search for STORE or STOREDIST starts, if the command has them. A key follows each.
    let store: Int?

    init(
      first: Int, last: Int, step: Int, count: Int? = nil, countedStep: Int = 1, uses: [String],
      streams: Int? = nil,
      store: Int? = nil
    ) {
      self.first = first
      self.last = last
      self.step = step
      self.count = count
      self.countedStep = countedStep
      self.uses = uses
      self.streams = streams
      self.store = store
    }
  }

  /// How the replies of the parts of a command become one reply.
  @usableFromInline package enum Join: Hashable, Sendable {
    /// Integers are added up.
    case sum
    /// Array elements go back to the positions of their keys.
    case gather
    /// OK when every part is.
    case allOK
    /// The elements of all arrays, in one.
    case concatenate
    /// One of the replies that are not null, or a null.
    case anyOne
  }

  /// Where a command is executed.
  @usableFromInline package enum Scope: Hashable, Sendable {
    /// The server that has the connection.
    case server
    /// One shard; all keys must be in it.
    case shard
    /// Each shard its own keys, when the keys are not all in one shard.
    case keys(Join)
    /// Every shard.
    case everyShard(Join)
    /// One shard after another, as the cursor in the first argument says.
    case scan
  }

  /// The group under which Redis documents a command.
  @usableFromInline package enum Group: String, Sendable {
    case string, bitmap, generic, server, connection, cluster, hash, list, set, stream, hyperloglog,
      geo
    case transactions, pubsub, scripting
    case sortedSet = "sorted-set"
  }

  /// The number that stands for the command in the log. Never reused and never changed.
  @usableFromInline package let code: UInt16
  /// The name, in lower case.
  public let name: String
  /// The number of arguments, including the name; negative if it is a minimum.
  package let arity: Int
  /// The names of its arguments, and which are optional or repeatable.
  let arguments: [CommandSyntax.Argument]
  /// The subcommands, in lower case, of a container command.
  package let subcommands: [String]
  /// What the command does to data.
  @usableFromInline package let flags: Flags
  /// Where its keys are; `nil` when it has none.
  package let keys: KeySpec?
  /// Whether `keys` is set. Comparing that with `nil` would copy it.
  @usableFromInline package let hasKeySpec: Bool
  /// Whether it has real keys, as opposed to sharded channels, which are only routed like keys.
  @usableFromInline package var hasKeys: Bool { hasKeySpec && group != .pubsub }
  /// Where it is executed.
  @usableFromInline package let scope: Scope
  /// Its group in the documentation.
  @usableFromInline package let group: Group
  /// The Redis version that introduced it.
  package let since: String
  /// The cluster version from which replicas execute it.
  package let clusterVersion: ClusterVersion
  /// What it does, in one sentence.
  package let summary: String
  /// The cost, where *N* is explained in the text itself.
  package let complexity: String
  /// Access categories beyond those that flags and group imply.
  let categories: [String]
  /// Hints for clients, in Redis' words, beyond those that the scope implies.
  let tips: [String]
  /// The command that replaces it, if it is deprecated, and the Redis version that deprecated it.
  let replacement: (command: String, since: String)?

  /// Executes a data command on a shard.
  typealias Handler = @Sendable (inout Shard, borrowing Invocation, inout Reply) -> Void
  /// The handler; `nil` for a command that the server executes.
  let run: Handler?
  /// Whether a shard executes it, and not the server.
  @usableFromInline package var runsInShard: Bool { run != nil }
  /// How a command can allocate more than its arguments and the current values take.
  enum Growth: Equatable, Sendable {
    /// Up to the offset in its second argument, in units of which `perByte` make a byte.
    case offset(perByte: Int64)
    /// As the fields of BITFIELD say.
    case fields
    /// Temporarily, one bit for each pair of bytes of its two values.
    case pairs
  }
  let growth: Growth?
  /// Whether it may store a value as large as those of its keys together.
  package let copiesValues: Bool
  /// Whether it is SORT or SORT_RO, whose patterns can name further keys.
  let isSort: Bool
  /// Whether scripts without a ``ScriptContext`` may call the command. RESTORE, FLUSHDB and FLUSHALL
  /// are excluded, or else a user who is denied dangerous commands would have to be denied all
  /// scripts.
  package let isForScripts: Bool
  /// Whether it only reads its keys, and every change to its reply raises a keyspace event. The
  /// state of consumer groups changes without one.
  package let isValidatable: Bool
  /// Whether each of its keys can be served by that key's shard alone, so that it can be part of a
  /// pipeline that runs as one transaction.
  package let isPipelinable: Bool

  init(
    _ code: UInt16, _ syntax: String, _ flags: Flags, keys: KeySpec? = nil,
    scope: Scope = .shard, _ group: Group, since: String, _ summary: String,
    needs gate: VersionGate? = nil,
    complexity: String = "O(1)", categories: [String] = [],
    tips: [String] = [], replacement: (command: String, since: String)? = nil,
    growth: Growth? = nil, run: Handler? = nil
  ) {
    assert((run == nil) == (scope == .server), "a data command has a handler, no other has")
    let syntax = CommandSyntax(syntax)
    self.code = code
    name = syntax.name
    arity = syntax.arity
    arguments = syntax.arguments
    let isContainer =
      scope == .server || ["memory", "object", "xgroup", "xinfo"].contains(syntax.name)
    subcommands = isContainer ? syntax.subcommands : []
    self.flags = flags
    self.keys = keys
    hasKeySpec = keys != nil
    self.scope = scope
    self.group = group
    self.since = since
    clusterVersion = gate?.version ?? .v1
    self.summary = summary
    self.complexity = complexity
    self.categories = categories
    self.tips = tips
    self.replacement = replacement
    self.growth = growth
    copiesValues =
      ["copy", "bitop", "sort"].contains(name)
      || syntax.name.hasSuffix("store") && syntax.name != "restore"
    self.run = run
    isSort = syntax.name.hasPrefix("sort")
    let isReadOnly = flags.contains(.readOnly)
    isForScripts =
      run != nil && (keys != nil || isReadOnly) && !flags.contains(.noScript)
      && syntax.name != "restore"
    isValidatable =
      isReadOnly && keys != nil && !flags.contains(.script)
      && !["sort_ro", "dump", "xinfo", "xpending"].contains(syntax.name)
    if case .keys = scope {
      isPipelinable = true
    } else {
      let hasOneKey = keys.map { $0.first > 0 && $0.last == $0.first } ?? false
      isPipelinable =
        hasOneKey && scope == .shard && !flags.contains(.movableKeys) && syntax.name != "sort_ro"
    }
  }

  /// The name as Redis reports it: `command|subcommand` if `word` is a subcommand.
  package func fullName(_ word: String) -> String {
    subcommands.contains(word) ? "\(name)|\(word)" : name
  }

  /// Whether the command may be answered from the applied state, without an entry in the log.
  @usableFromInline package var isReadOnly: Bool { flags.contains(.readOnly) }

  /// Whether the command, outside a transaction, always bypasses the log. It scans all keys, which
  /// only one replica should do.
  @usableFromInline package var avoidsLog: Bool {
    switch scope {
    case .everyShard: isReadOnly
    case .scan: true
    case .server, .shard, .keys: false
    }
  }

  /// Whether a request with that many arguments, name included, has the right number.
  package func accepts(argumentCount: Int) -> Bool {
    guard arity < 0 else { return argumentCount == arity }
    guard argumentCount >= -arity else { return false }
    // Read the fields in place: copying the key specification would cost a retain and a release.
    guard let last = keys?.last, last < 0, let first = keys?.first, let step = keys?.step else {
      return true
    }
    return (argumentCount - first) % step == 0
  }

  /// The positions of the keys among a request's arguments; none for a number of arguments that the
  /// command does not accept.
  package func keyPositions(of arguments: borrowing Arguments) -> KeyPositions {
    keyPositions(of: arguments, nameCount: 1)
  }

  /// The positions of the keys among the arguments of a packed command, which has no name.
  func keyPositions(ofPacked arguments: borrowing Arguments) -> KeyPositions {
    var positions = keyPositions(of: arguments, nameCount: 0)
    positions.extra? -= 1
    positions.position -= 1
    positions.end -= 1
    return positions
  }

  private func keyPositions(
    of arguments: borrowing Arguments, nameCount: Int
  ) -> KeyPositions {
    let count = arguments.count + 1 - nameCount
    guard let first = keys?.first, let last = keys?.last, let step = keys?.step,
      accepts(argumentCount: count)
    else { return KeyPositions() }
    if let start = keys?.streams {
      var word = start
      while word < count, !arguments.equals(word - 1 + nameCount, "STREAMS") { word += 1 }
      return KeyPositions(position: word + 1, end: word + 1 + Swift.max(0, count - word - 1) / 2)
    }
    if let start = keys?.store {
      var (word, target) = (start, 1)
      while word + 1 < count {
        let index = word - 1 + nameCount
        let isTarget = arguments.equals(index, "STORE") || arguments.equals(index, "STOREDIST")
        if isTarget { target = word + 1 }
        let hasValue = isTarget || ["BY", "GET"].contains { arguments.equals(index, $0) }
        word += 1 + (arguments.equals(index, "LIMIT") ? 2 : hasValue ? 1 : 0)
      }
      return KeyPositions(position: 1, end: target + 1, step: Swift.max(1, target - 1))
    }
    guard let place = keys?.count, let distance = keys?.countedStep else {
      // A subcommand may have fewer arguments than those with a key.
      return KeyPositions(
        position: first, end: last < 0 ? count + last + 1 : Swift.min(last + 1, count), step: step)
    }
    let stated = arguments.integer(place - 1 + nameCount) ?? 0
    let counted = stated > 0 ? Int(Swift.min(stated, Int64((count - place - 1) / distance))) : 0
    return KeyPositions(
      extra: first > 0 ? first : nil, position: place + 1, end: place + 1 + counted * distance,
      step: distance)
  }
}

/// The positions of a request's keys, in order.
@usableFromInline package struct KeyPositions: Sequence, IteratorProtocol {
  var extra: Int?
  var position = 0
  var end = 0
  var step = 1

  /// The next position.
  @usableFromInline package mutating func next() -> Int? {
    if let first = extra {
      extra = nil
      return first
    }
    guard position < end else { return nil }
    defer { position += step }
    return position
  }
}

extension Command {
  /// The command with a name, in any case; `nil` when there is none.
  ///
  /// - Complexity: O(1), without allocation.
  public static func named(_ name: RawSpan) -> Command? { CommandIndex.shared.find(name) }

  /// The command with a code; `nil` when there is none.
  package static func coded(_ code: UInt16) -> Command? { CommandIndex.shared.find(code) }

  /// The command as a replica at that version has it; `nil` if it must treat it as unknown, as older
  /// builds do.
  func known(at version: ClusterVersion) -> Command? {
    guard clusterVersion <= version else { return nil }
    return !version.has(.redis74Commands) ? Self.version2Ranks[code] ?? self : self
  }
}

/// Finds commands by name and by code.
///
/// Names have at most 24 bytes, so a name folded to lower case is three words; they are looked up
/// in a small open-addressing table.
private struct CommandIndex: Sendable {
  static let shared = CommandIndex()

  private typealias Words = (UInt64, UInt64, UInt64)

  private static let nameBytesMax = 24
  private static let size = 512
  private let names: [(words: Words, command: Command?)]
  private let codes: [Command?]

  init() {
    var names = [(words: Words, command: Command?)](
      repeating: ((0, 0, 0), nil), count: Self.size)
    var codes = [Command?](repeating: nil, count: 512)
    for command in Command.all {
      let bytes = [UInt8](command.name.utf8)
      precondition(bytes.count <= Self.nameBytesMax, "the name of \(command.name) is too long")
      precondition(codes[Int(command.code)] == nil, "code \(command.code) is used twice")
      codes[Int(command.code)] = command
      let words = Self.words(bytes.rawSpan)
      var slot = Self.slot(words)
      while names[slot].command != nil { slot = (slot + 1) % Self.size }
      names[slot] = (words, command)
    }
    self.names = names
    self.codes = codes
  }

  func find(_ code: UInt16) -> Command? { code < codes.count ? codes[Int(code)] : nil }

  func find(_ name: RawSpan) -> Command? {
    guard name.byteCount > 0, name.byteCount <= Self.nameBytesMax else { return nil }
    let words = Self.words(name)
    var slot = Self.slot(words)
    while let command = names[slot].command {
      if names[slot].words == words {
        // Trailing zero bytes look like padding in the words, so compare the lengths too.
        return command.name.utf8.count == name.byteCount ? command : nil
      }
      slot = (slot + 1) % Self.size
    }
    return nil
  }

  private static func slot(_ words: Words) -> Int {
    let mixed = (words.0 ^ words.1 &* 3 ^ words.2 &* 5) &* 0x9e37_79b9_7f4a_7c15
    return Int(truncatingIfNeeded: mixed >> 55)
  }

  private static func words(_ name: RawSpan) -> Words {
    var words: Words = (0, 0, 0)
    for i in 0..<name.byteCount {
      var byte = name.byte(i)
      if byte >= 0x41, byte <= 0x5a { byte |= 0x20 }
      let part = UInt64(byte) << (8 * UInt64(i % 8))
      if i < 8 {
        words.0 |= part
      } else if i < 16 {
        words.1 |= part
      } else {
        words.2 |= part
      }
    }
    return words
  }
}
