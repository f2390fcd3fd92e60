import CycladesStore

/// Translates a server's replication stream into the commands that the cluster runs, which are
/// those of Redis 7.0 and those for the TTLs of hash fields.
struct ServerChanges {
  typealias Words = [[UInt8]]

  private var database: Int
  /// Whether the cluster's connection has yet to select the database in which the stream begins.
  private var mustSelect: Bool
  private let ownsAllKeys: Bool
  private let allowsPartial: Bool

  /// Commands that change no key here: those of the connection, transaction brackets, messages, and
  /// the settings of idempotency IDs, which the cluster does not have.
  private static let ignored: Set<String> = [
    "PING", "REPLCONF", "MULTI", "EXEC", "PUBLISH", "SPUBLISH", "XCFGSET",
  ]

  /// - Parameters:
  ///   - ownsAllKeys: whether all keys of the cluster come from this server, so that it may flush
  ///     them.
  ///   - allowsPartial: whether to drop changes in databases that the cluster does not have.
  init(database: Int = 0, ownsAllKeys: Bool = true, allowsPartial: Bool = false) {
    (self.database, self.ownsAllKeys, self.allowsPartial) = (database, ownsAllKeys, allowsPartial)
    mustSelect = (1..<KeyName.databaseCount).contains(database)
  }

  /// Throws at a change that the cluster cannot follow.
  mutating func requests(_ changes: [Words]) throws -> [Words] {
    var requests = mustSelect ? [[Array("SELECT".utf8), Array(String(database).utf8)]] : []
    mustSelect = false
    for words in changes { requests += try translate(words) }
    return requests
  }

  private mutating func translate(_ words: Words) throws -> [Words] {
    let name = words.first.map(Self.name) ?? "PING"
    if Self.ignored.contains(name) { return [] }
    switch name {
    case "SELECT":
      database = Int(String(decoding: words.last!, as: UTF8.self)) ?? 0
      return database < KeyName.databaseCount ? [words] : []
    case "SWAPDB": throw Self.refusal(words, "Cyclades has no SWAPDB")
    case "RESTORE-ASKING": throw Self.refusal(words, "the Redis Cluster is migrating hash slots")
    case "FLUSHALL" where !ownsAllKeys, "FLUSHDB" where !ownsAllKeys:
      throw Self.refusal(words, "the cluster also has keys that are not from this server")
    case "FLUSHALL", "FUNCTION", "SCRIPT": return [words]
    case _ where database >= KeyName.databaseCount:
      // MOVE and COPY can write to a database that the cluster has.
      if allowsPartial, name != "MOVE", name != "COPY" { return [] }
      throw Self.refusal(words, "the cluster has no database \(database)")
    case "RESTORE" where words.count >= 4: return try restoring(words)
    case "XADD" where !allowsPartial && Self.hasIdempotencyID(words),
      "XIDMPRECORD" where !allowsPartial:
      throw Self.refusal(words, "only --allow-partial leaves out the idempotency IDs of streams")
    case "XIDMPRECORD": return []
    case "HSETEX": return [Self.withoutConditions(words)]
    default: return Self.older(name, words) ?? [words]
    }
  }

  /// The error for a change that cannot be followed.
  static func refusal(_ words: Words, _ cause: String) -> CommandFailure {
    let command = words.prefix(2).map { String(decoding: $0.prefix(128), as: UTF8.self) }
    return CommandFailure("cannot follow '\(command.joined(separator: " "))': \(cause)")
  }

  /// Decodes `RESTORE key ttl payload [ABSTTL]` here, to name what the cluster cannot store, and to
  /// suspend the TTLs in the payload.
  private func restoring(_ words: Words) throws -> [Words] {
    // The connection has selected the database.
    var key = RedisDump.Key(words[1], database: 0, deadline: nil)
    let leftOut = try RedisDump.decode(words[3], into: &key, now: 0)
    if let what = leftOut.first, !allowsPartial {
      throw Self.refusal(words, "only --allow-partial leaves out \(what)")
    }
    if let reason = key.unsupported { throw Self.refusal(words, "the key \(reason)") }
    let expire = words[4...].contains { Self.name($0) == "ABSTTL" } ? "PEXPIREAT" : "PEXPIRE"
    return [[Array("DEL".utf8), words[1]]] + key.commands
      + (words[2] == Array("0".utf8) ? [] : [[Array(expire.utf8), words[1], words[2]]])
  }

  static func name(_ word: [UInt8]) -> String {
    String(decoding: word, as: UTF8.self).uppercased()
  }

  // MARK: Commands of Redis 8 and Valkey 9

  private static let conditions: Set<String> = ["IFEQ", "IFNE", "IFDEQ", "IFDNE"]

  /// `HSETEX key [options] FIELDS ...` without its conditions. They held at the source, but may fail
  /// here, where nothing has expired yet.
  private static func withoutConditions(_ words: Words) -> Words {
    guard let list = words.indices.dropFirst(2).first(where: { name(words[$0]) == "FIELDS" }),
      let count = words.dropFirst(list + 1).first.flatMap({ Int(name($0)) }),
      (0...(words.count - list - 2) / 2).contains(count)
    else { return words }
    // Redis also takes options after the fields.
    let end = list + 2 + 2 * count
    let options = (words[2..<list] + words[end...]).filter {
      !["NX", "XX", "FNX", "FXX"].contains(name($0))
    }
    return [Array(words[..<2]), Array(options), Array(words[list..<end])].flatMap { $0 }
  }

  /// Rewrites a change in Redis 7.0 commands; `nil` if it needs no rewriting or has no equivalent.
  ///
  /// A replicated command has already taken effect, so its conditions are known to hold.
  private static func older(_ name: String, _ words: Words) -> [Words]? {
    func command(_ name: String, _ rest: some Sequence<[UInt8]>) -> Words {
      [Array(name.utf8)] + rest
    }
    switch name {
    case "SET":
      // SET key value ... IFEQ value ...
      guard
        let place = words.indices.dropFirst(3).first(where: {
          conditions.contains(self.name(words[$0]))
        })
      else { return nil }
      return [Array(words[..<place] + words[place...].dropFirst(2))]
    case "MSETEX":
      // MSETEX count (key value)... [NX | XX] [PXAT time | KEEPTTL]
      guard words.count > 1, let count = Int(String(decoding: words[1], as: UTF8.self)), count > 0,
        count < words.count, words.count >= 2 + 2 * count
      else { return nil }
      let options = words[(2 + 2 * count)...].filter { !["NX", "XX"].contains(self.name($0)) }
      return (0..<count).map { command("SET", words[(2 + 2 * $0)..<(4 + 2 * $0)] + options) }
    case "HGETDEL":
      // HGETDEL key FIELDS count field...
      guard words.count > 4 else { return nil }
      return [command("HDEL", [words[1]] + words[4...])]
    case "XDELEX":
      // XDELEX key [KEEPREF] IDS count id...
      let options = words.dropFirst(2).prefix(2).map(self.name)
      guard let place = options.firstIndex(of: "IDS"), place == 0 || options[0] == "KEEPREF" else {
        return nil
      }
      return [command("XDEL", [words[1]] + words.dropFirst(place + 4))]
    case "BITOP": return NewOperators.bitOperation(words)
    case "ZUNIONSTORE", "ZINTERSTORE": return NewOperators.counting(words)
    case "XADD", "XTRIM": return withoutNewStreamOptions(words).commands
    default: return nil
    }
  }

  private static func hasIdempotencyID(_ words: Words) -> Bool {
    withoutNewStreamOptions(words).isIdempotent
  }

  /// `XADD key [options] id ...` and `XTRIM key options` without KEEPREF, which is what Redis 7
  /// does, and IDMP.
  private static func withoutNewStreamOptions(_ words: Words) -> (
    commands: [Words]?, isIdempotent: Bool
  ) {
    var (kept, rest) = (Array(words.prefix(2)), words.dropFirst(2))
    var (isIdempotent, trims, changesGroups) = (false, false, false)
    options: while let option = rest.first.map(name) {
      var (length, isKept) = (1, true)
      switch option {
      case "NOMKSTREAM": break
      case "LIMIT": length = 2
      case "MAXLEN", "MINID":
        trims = true
        length = ["=", "~"].contains(rest.dropFirst().first.map(name) ?? "") ? 3 : 2
      case "KEEPREF": isKept = false
      case "DELREF", "ACKED": (isKept, changesGroups) = (false, true)
      case "IDMP", "IDMPAUTO":
        (length, isKept, isIdempotent) = (option == "IDMP" ? 3 : 2, false, true)
      default: break options
      }
      if isKept { kept += rest.prefix(length) }
      rest = rest.dropFirst(length)
    }
    // DELREF and ACKED matter only for trimming, where they have no older form.
    if trims, changesGroups { return (nil, isIdempotent) }
    // A duplicate, which added nothing, is replicated without an ID.
    return (isIdempotent && rest.first == Array("*".utf8) ? [] : [kept + rest], isIdempotent)
  }
}
