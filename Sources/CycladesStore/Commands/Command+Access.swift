/// What ACLs need from the command table.
extension Command {
  /// Redis' access categories, in Redis' order.
  package static let accessCategories = [
    "keyspace", "read", "write", "set", "sortedset", "list", "hash", "string", "bitmap",
    "hyperloglog", "geo", "stream", "pubsub", "admin", "fast", "slow", "blocking", "dangerous",
    "connection", "transaction", "scripting",
  ]

  /// The command's categories, in the same order.
  package var accessCategories: [String] {
    var all = Set(categories)
    switch group {
    case .generic where keys != nil || run != nil: all.insert("keyspace")
    case .string, .bitmap, .connection, .geo, .hash, .hyperloglog, .list, .pubsub, .set, .stream,
      .scripting:
      all.insert(group.rawValue)
    case .sortedSet: all.insert("sortedset")
    case .transactions: all.insert("transaction")
    case .generic, .server, .cluster: break
    }
    if flags.contains(.blocking) { all.insert("blocking") }
    if flags.contains(.readOnly) { all.insert("read") }
    if flags.contains(.write) { all.insert("write") }
    all.insert(flags.contains(.fast) ? "fast" : "slow")
    return Self.accessCategories.filter(all.contains)
  }

  /// What is done to the value of a key.
  package struct KeyUse: OptionSet, Sendable {
    package let rawValue: UInt8
    package init(rawValue: UInt8) { self.rawValue = rawValue }
    package static let reads = KeyUse(rawValue: 1)
    package static let changes = KeyUse(rawValue: 2)
  }

  /// Whether a request looks at keys that are not among its arguments, as SORT does with BY and
  /// GET.
  package func looksAtOtherKeys(_ arguments: borrowing Arguments) -> Bool {
    guard name.hasPrefix("sort"), arguments.count > 2 else { return false }
    for index in 2..<arguments.count - 1
    where arguments.equals(index, "BY") || arguments.equals(index, "GET") {
      if arguments[index + 1].hasStar { return true }
    }
    return false
  }

  /// Whether a request is a SORT with BY or GET, which a shard runs only as the home of a transaction
  /// unless it has all slots.
  package func hasPatterns(_ arguments: borrowing Arguments) -> Bool {
    guard arguments.count > 3, group == .generic, name.hasPrefix("sort") else { return false }
    for index in 2..<arguments.count
    where arguments.equals(index, "BY") || arguments.equals(index, "GET") { return true }
    return false
  }

  /// How each key is used. The last element also applies to further keys.
  package var keyUses: [KeyUse] {
    guard let keys else { return [] }
    return keys.uses.map { text in
      let words = Set(text.split(separator: " "))
      var use: KeyUse = words.contains("access") ? .reads : []
      if !words.isDisjoint(with: ["insert", "delete", "update"]) { use.insert(.changes) }
      return use
    }
  }
}

extension RawSpan {
  /// Whether the bytes contain `*`. Bytes are compared, because a combining mark would merge with
  /// the star into one `Character`.
  var hasStar: Bool { (0..<byteCount).contains { byte($0) == UInt8(ascii: "*") } }
}
