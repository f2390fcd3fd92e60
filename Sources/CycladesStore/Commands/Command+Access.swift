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
    subcommands.isEmpty ? accessCategories(of: name) : ["slow"]
  }

  /// The names by which rules know the command: its own, or `command|subcommand` for each of those.
  package var accessNames: [String] {
    // COMMAND alone runs both with and without a subcommand.
    let optional = ["count", "docs", "getkeys", "getkeysandflags", "help", "info", "list"]
    return (subcommands.isEmpty ? [name] : [])
      + (name == "command" ? optional : subcommands).map { "\(name)|\($0)" }
  }

  /// The subcommands of FUNCTION that change the libraries.
  package static let functionWrites: Set<String> = ["delete", "flush", "load", "restore"]

  /// The subcommands in `@admin` and `@dangerous` whose parent commands are mostly harmless.
  private static let dangerous: Set<String> = [
    "acl|deluser", "acl|dryrun", "acl|getuser", "acl|list", "acl|load", "acl|log", "acl|save",
    "acl|setuser", "acl|users", "client|kill", "client|list", "client|no-evict", "client|pause",
    "client|unblock", "client|unpause", "cluster|count-failure-reports", "cluster|replicas",
    "cluster|saveconfig", "cluster|slaves", "config|get", "config|resetstat", "config|rewrite",
    "config|set", "cyclades|export", "cyclades|nodes", "latency|doctor", "latency|graph",
    "latency|histogram", "latency|history", "latency|latest", "latency|reset", "sentinel|failover",
    "slowlog|get", "slowlog|len", "slowlog|reset",
  ]

  /// The categories of one of `accessNames`.
  package func accessCategories(of entry: String) -> [String] {
    var all = Set(categories)
    switch group {
    case .generic where (keys != nil || run != nil) && !name.hasPrefix("sort"):
      all.insert("keyspace")
    case .string, .bitmap, .connection, .geo, .hash, .hyperloglog, .list, .pubsub, .set, .stream,
      .scripting:
      all.insert(group.rawValue)
    case .sortedSet: all.insert("sortedset")
    case .transactions: all.insert("transaction")
    case .generic, .server, .cluster: break
    }
    if flags.contains(.blocking) || name.hasPrefix("wait") { all.insert("blocking") }
    if flags.contains(.readOnly), group != .scripting, name != "memory" || entry == "memory|usage" {
      all.insert("read")
    }
    if flags.contains(.write) { all.insert("write") }
    if Self.functionWrites.contains(where: { entry == "function|\($0)" }) { all.insert("write") }
    if Self.dangerous.contains(entry) { all.formUnion(["admin", "dangerous"]) }
    if entry.hasSuffix("|help") { all.subtract(["read", "write", "pubsub", "admin", "dangerous"]) }
    all.insert(flags.contains(.fast) || name == "delifeq" ? "fast" : "slow")
    return Self.accessCategories.filter(all.contains)
  }

  /// The commands and subcommands of a category.
  package static func accessNames(in category: String) -> [String] {
    all.flatMap { command in
      command.accessNames.filter { command.accessCategories(of: $0).contains(category) }
    }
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
    guard isSort, arguments.count > 2 else { return false }
    for index in 2..<arguments.count - 1
    where arguments.equals(index, "BY") || arguments.equals(index, "GET") {
      if arguments[index + 1].hasStar { return true }
    }
    return false
  }

  /// Whether a request is a SORT with BY or GET, which a shard runs only as the home of a transaction
  /// unless it has all slots.
  package func hasPatterns(_ arguments: borrowing Arguments) -> Bool {
    guard isSort, arguments.count > 3 else { return false }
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
