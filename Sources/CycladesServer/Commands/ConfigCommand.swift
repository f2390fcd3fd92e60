import CycladesReplication
import CycladesStore
import CycladesTransport

extension ServerCommands {
  /// CONFIG GET, SET, RESETSTAT and HELP.
  static func config(
    _ client: ClientConnection, _ arguments: borrowing Arguments, _ reply: inout Reply
  ) throws(CommandError) {
    let count = arguments.count
    switch arguments.string(1).uppercased() {
    case "GET" where count > 2:
      var matching = Setting.all(of: client.node, for: client.port)
      let patterns = (2..<count).map { GlobPattern(arguments.string($0).lowercased()) }
      matching.removeAll { setting in !patterns.contains { $0.matches(setting.name) } }
      reply.appendMap(matching.count, client.session.version)
      for setting in matching {
        reply.appendBulk(setting.name)
        reply.appendBulk(setting.value)
      }
    case "SET" where count > 3 && count.isMultiple(of: 2):
      try set(client, arguments)
      reply.appendOK()
    case "RESETSTAT" where count == 2:
      resetStatistics(of: client.node)
      client.node.siblings?.tellOthers { resetStatistics(of: $0) }
      reply.appendOK()
    case "HELP" where count == 2:
      reply.appendHelp([
        "CONFIG <subcommand> [<arg> [value] [opt] ...]. Subcommands are:",
        "GET <pattern> [<pattern> ...]", "    Return the parameters that match the patterns.",
        "SET <name> <value> ...",
        "    Set maxmemory, maxmemory-policy, maxclients or slowlog-* on this node, or",
        "    notify-keyspace-events on all nodes. Others accept only their current value.",
        "RESETSTAT", "    Reset the statistics reported by INFO.",
      ])
    default:
      throw .badSubcommand
    }
  }

  /// CONFIG SET, which sets all of its parameters or none.
  ///
  /// `maxmemory`, its policy, `maxclients` and the SLOWLOG limits change on this node until it
  /// restarts. `notify-keyspace-events` changes on all nodes until all have stopped. The others are
  /// fixed at startup, but setting one to its current value succeeds, for tools that insist on it.
  private static func set(
    _ client: ClientConnection, _ arguments: borrowing Arguments
  ) throws(CommandError) {
    let settings = Setting.all(of: client.node, for: client.port)
    var (limits, names) = (MutableSettings(client.node), Set<String>())
    for index in stride(from: 2, to: arguments.count, by: 2) {
      let name = arguments.string(index).lowercased()
      let value = arguments.string(index + 1)
      guard let setting = settings.first(where: { $0.name == name }) else {
        throw .other(
          "ERR Unknown option or number of arguments for CONFIG SET - '\(name.prefix(128))'")
      }
      guard names.insert(name).inserted else { throw failure(name, "duplicate parameter") }
      switch name {
      case "maxmemory":
        guard let bytes = parseByteCount(value) else {
          throw failure(name, "argument must be a memory value")
        }
        limits.memory = bytes > 0 ? bytes : nil
      case "maxmemory-policy":
        guard let policy = MemoryPolicy(rawValue: value.lowercased()) else {
          let known = MemoryPolicy.allCases.map(\.rawValue).joined(separator: ", ")
          throw failure(name, "argument must be one of the following: \(known)")
        }
        limits.memoryPolicy = policy
      case "maxclients":
        guard let count = Int(value), (1...1_000_000).contains(count) else {
          throw failure(name, "argument must be between 1 and 1000000 inclusive")
        }
        let most = client.node.cluster.configuration.clientsPossible
        guard count <= most else {
          throw failure(name, "the open-file limit allows at most \(most) clients")
        }
        limits.clients = count
      case "slowlog-log-slower-than":
        guard let microseconds = Int(value), microseconds >= -1 else {
          throw failure(name, "argument must be between -1 and \(Int.max) inclusive")
        }
        limits.slowLog.microseconds = microseconds
      case "slowlog-max-len":
        guard let count = Int(value), (0...10_000).contains(count) else {
          throw failure(name, "argument must be between 0 and 10000 inclusive")
        }
        limits.slowLog.count = count
      case "notify-keyspace-events":
        guard let kinds = KeyEvents.Kinds(value) else {
          throw failure(
            name, "Invalid event class character. Use '\(KeyEvents.Kinds.known)'.")
        }
        limits.events.set(kinds, at: client.reactor.wallClockMilliseconds)
      default:
        guard setting.value == value else {
          throw failure(
            name, "can't set immutable config; restart 'cyclades serve' with other flags")
        }
      }
    }
    limits.apply(to: client.node)
    client.node.siblings?.tellOthers { [limits] in limits.apply(to: $0) }
  }

  private static func resetStatistics(of node: StoreNode) {
    node.statistics.reset()
    for shard in node.cluster.localShards { shard.keyspaceStats = KeyspaceStats() }
  }

  private static func failure(_ name: String, _ reason: String) -> CommandError {
    .other("ERR CONFIG SET failed (possibly related to argument '\(name)') - \(reason)")
  }
}

/// The settings that CONFIG SET can change.
private struct MutableSettings {
  /// `maxmemory` in bytes; `nil` for no limit.
  var memory: Int?
  var memoryPolicy: MemoryPolicy
  /// `maxclients`
  var clients: Int
  var slowLog: SlowLog.Limits
  var events: KeyspaceEventConfig

  init(_ node: StoreNode) {
    memory = node.memory.limit
    memoryPolicy = node.memory.policy
    clients = node.listeners.maximumClients
    slowLog = node.statistics.slowLog.limits
    events = node.keyspaceEvents.config
  }

  func apply(to node: StoreNode) {
    node.listeners.maximumClients = clients
    node.statistics.slowLog.limits = slowLog
    node.keyspaceEvents.config = events
    node.memory.configure(limit: memory, policy: memoryPolicy)
  }
}

/// A parameter as CONFIG GET shows it.
private struct Setting {
  var name: String
  var value: String

  /// The parameters that Redis tools ask for, with the values that describe this server.
  static func all(of node: StoreNode, for port: ClientPort) -> [Setting] {
    let (configuration, current) = (node.cluster.configuration, MutableSettings(node))
    let own = node.cluster.directory.address(of: node.cluster.id, for: port)!
    let values = [
      ("appendfsync", "always"), ("appendonly", "yes"), ("bind", own.host),
      ("cluster-enabled", port == .cluster ? "yes" : "no"),
      ("cluster-require-full-coverage", "no"),
      ("databases", String(port == .plain ? KeyName.databaseCount : 1)),
      ("dir", configuration.directory), ("io-threads", String(configuration.reactors)),
      ("latency-monitor-threshold", "0"), ("lazyfree-lazy-user-del", "yes"),
      ("maxclients", String(current.clients)), ("maxmemory", String(current.memory ?? 0)),
      ("maxmemory-policy", current.memoryPolicy.rawValue),
      ("notify-keyspace-events", current.events.kinds.text),
      ("port", String(own.port)), ("proto-max-bulk-len", String(configuration.maximumValueBytes)),
      ("requirepass", configuration.password ?? ""), ("save", ""),
      ("slowlog-log-slower-than", String(current.slowLog.microseconds)),
      ("slowlog-max-len", String(current.slowLog.count)), ("tcp-keepalive", "300"),
      ("timeout", "0"),
    ]
    return values.map { Setting(name: $0.0, value: $0.1) }
  }
}
