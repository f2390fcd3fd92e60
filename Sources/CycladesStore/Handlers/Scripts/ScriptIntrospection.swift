internal import CycladesStateMachine

/// The commands that the server answers for clients, as scripts see them from cluster version 3.
/// Their replies depend only on the shard's state and the ``ScriptContext``.
extension Shard {
  /// Charges a script some steps; false if that ends it.
  typealias Payment = (Int) -> Bool

  /// Executes such a command; returns false if scripts may not call it.
  func introspect(
    _ command: Command, _ arguments: borrowing Arguments, _ version: RESPVersion,
    _ reply: inout Reply, pay: Payment
  ) -> Bool {
    switch command.name {
    case "info": if pay(2000) { reply.appendVerbatim(info(arguments), version) }
    case "pubsub": return describeSubscribers(arguments, &reply, pay: pay)
    case "command": return describeCommands(arguments, version, &reply)
    case "cluster" where arguments.count == 3 && arguments.equals(1, "KEYSLOT"):
      reply.appendInteger(Int64(KeySlot(arguments[2]).rawValue))
    case "wait":
      // The script's writes are not committed before it ends.
      guard arguments.integer(1) != nil, arguments.integer(2) != nil else {
        reply.appendNotInteger()
        return true
      }
      reply.appendInteger(0)
    default: return false
    }
    return true
  }

  // MARK: - INFO

  /// The fields of INFO that all replicas agree on.
  private func info(_ arguments: borrowing Arguments) -> String {
    var chosen: Set<String> = []
    for index in 1..<max(arguments.count, 1) { chosen.insert(arguments.string(index).lowercased()) }
    if !chosen.isDisjoint(with: ["all", "everything", "default"]) { chosen = [] }
    let isCluster = scripts.context?.isClusterPort ?? false
    let keyspace = (0..<KeyName.databaseCount).compactMap { database -> String? in
      // Replicas are at different points in counting the leftovers of a split.
      guard hasAllSlots, table.count(of: database) > 0 else { return nil }
      let counts = table.counts(of: database)
      return "db\(database):keys=\(counts.keys),expires=\(counts.expiring),avg_ttl=0"
    }
    let sections: [(name: String, fields: [String])] = [
      (
        "Server",
        [
          "redis_version:\(clusterVersion.redisVersion)",
          "redis_mode:\(isCluster ? "cluster" : "standalone")", "os:Linux", "arch_bits:64",
        ]
      ),
      ("Memory", ["used_memory:\(table.sums.usedBytes)"]),
      ("Persistence", ["loading:0", "aof_enabled:1"]),
      ("Replication", ["role:master", "connected_slaves:0"]),
      ("Cluster", ["cluster_enabled:\(isCluster ? 1 : 0)"]),
      ("Keyspace", keyspace),
    ]
    return sections.filter { chosen.isEmpty || chosen.contains($0.name.lowercased()) }
      .map { section in section.fields.reduce("# \(section.name)\r\n") { $0 + $1 + "\r\n" } }
      .joined(separator: "\r\n")
  }

  // MARK: - Subscribers

  private var subscribers: SubscriberCounts.Table {
    scripts.subscribers[scripts.context?.subscribers ?? 0]
  }

  /// The number of subscribers that a message reaches.
  func receiverCount(of message: Outbox.Message, pay: Payment) -> Int {
    let subscribers = subscribers
    var count = Int(subscribers[message.isSharded ? .shardChannel : .channel][message.channel] ?? 0)
    if message.isSharded { return count }
    for (pattern, clients) in subscribers[.pattern]
    where Self.matches(pattern, message.channel, pay: pay) { count += Int(clients) }
    return count
  }

  /// Matches a name, and charges for that. The total does not depend on the order of such calls.
  private static func matches(_ pattern: [UInt8], _ name: [UInt8], pay: Payment) -> Bool {
    guard pay(10 + (pattern.count + name.count) / 4) else { return false }
    let most = 1024 + 16 * name.count
    var budget = most
    let matches = GlobPattern(pattern).matches(name, backtrackBudget: &budget)
    // A class is read anew for each byte.
    let factor = pattern.contains(UInt8(ascii: "[")) ? 1 + pattern.count / 8 : 1
    return pay((most - budget + (factor > 1 ? name.count : 0)) * factor) && matches
  }

  private func describeSubscribers(
    _ arguments: borrowing Arguments, _ reply: inout Reply, pay: Payment
  ) -> Bool {
    let subscribers = subscribers
    let subcommand = arguments.string(1).lowercased()
    let kind: SubscriberCounts.Kind = subcommand.hasPrefix("shard") ? .shardChannel : .channel
    switch subcommand {
    case "numpat" where arguments.count == 2:
      reply.appendInteger(Int64(subscribers[.pattern].count))
    case "numsub", "shardnumsub":
      reply.appendArray(2 * (arguments.count - 2))
      for index in 2..<arguments.count {
        reply.appendBulk(arguments[index])
        reply.appendInteger(Int64(subscribers[kind][arguments[index].array] ?? 0))
      }
    case "channels" where arguments.count <= 3, "shardchannels" where arguments.count <= 3:
      guard pay(100 * subscribers[kind].count + subscribers.byteCount) else { return true }
      var names = subscribers.names(kind)
      if arguments.count == 3 {
        let pattern = arguments[2].array
        names = names.filter { Self.matches(pattern, $0, pay: pay) }
      }
      reply.appendArray(names.count)
      for name in names { reply.appendBulk(name) }
    default: return false
    }
    return true
  }

  // MARK: - COMMAND

  /// COMMAND INFO with names, and COMMAND GETKEYS. Of a command's description there are only the
  /// first six fields, since the others change from release to release.
  private func describeCommands(
    _ arguments: borrowing Arguments, _ version: RESPVersion, _ reply: inout Reply
  ) -> Bool {
    guard arguments.count > 2 else { return false }
    if arguments.equals(1, "GETKEYS") {
      if Command.named(arguments[2])?.known(at: clusterVersion) == nil {
        reply.appendError("ERR Invalid command specified")
      } else {
        CommandReplies.append(arguments, version, to: &reply)
      }
      return true
    }
    guard arguments.equals(1, "INFO") else { return false }
    reply.appendArray(arguments.count - 2)
    for index in 2..<arguments.count {
      guard let command = Command.named(arguments[index])?.known(at: clusterVersion) else {
        reply.appendNull(version)
        continue
      }
      reply.appendArray(6)
      reply.appendBulk(command.name)
      reply.appendInteger(Int64(command.arity))
      reply.appendSet(command.flags.isDisjoint(with: [.write, .readOnly]) ? 0 : 1, version)
      if command.flags.contains(.write) {
        reply.appendSimple("write")
      } else if command.isReadOnly {
        reply.appendSimple("readonly")
      }
      for number in [command.keys?.first, command.keys?.last, command.keys?.step] {
        reply.appendInteger(Int64(number ?? 0))
      }
    }
    return true
  }
}
