import CycladesReplication
import CycladesStore
import CycladesTransport

extension ServerCommands {
  /// CONFIG and its subcommands.
  static func config(
    _ client: ClientConnection, _ arguments: borrowing Arguments, _ reply: inout Reply
  ) throws(CommandError) {
    let count = arguments.count
    switch arguments.string(1).uppercased() {
    case "GET" where count > 2:
      let patterns = (2..<count).map { GlobPattern(arguments.string($0).lowercased()) }
      let matching = Configuration(client).all.filter { name, _ in
        patterns.contains { $0.matches(name) }
      }
      reply.appendMap(matching.count, client.session.version)
      for (name, value) in matching.sorted(by: { $0.key < $1.key }) {
        reply.appendBulk(name)
        reply.appendBulk(value)
      }
    case "SET" where count > 3:
      try Configuration(client).set(arguments)
      reply.appendOK()
    case "RESETSTAT" where count == 2:
      _ = StatisticsReset().perform(on: client.node)
      reply.appendOK()
    case "REWRITE" where count == 2:
      throw .other("ERR The server is running without a config file that it may write")
    case "HELP" where count == 2:
      reply.appendHelp([
        "CONFIG <subcommand> [<arg> [value] [opt] ...]. Subcommands are:",
        "GET <pattern> [<pattern> ...]", "    Return the parameters that match the patterns.",
        "SET <name> <value> ...",
        "    Set parameters on all nodes, or from the cluster port on this node.",
        "RESETSTAT", "    Reset the statistics reported by INFO.",
      ])
    default:
      throw .badSubcommand
    }
  }

  /// CONFIG SET outside a transaction, which replies once the other nodes have the values.
  static func changeConfig(_ client: ClientConnection, _ arguments: borrowing Arguments) -> Bool? {
    if arguments.count == 4, arguments.equals(1, "SET"), arguments.equals(2, "REQUIREPASS") {
      UserChange(requiredPassword: [UInt8](copying: arguments[3])).submit(for: client)
      return true
    }
    // The synchronous handler reports an error.
    guard arguments.count > 3, arguments.equals(1, "SET"),
      (try? Configuration(client).set(arguments)) != nil
    else { return nil }
    client.node.queries.confirmDelivery(to: client)
    return true
  }
}

/// CONFIG RESETSTAT
struct StatisticsReset: FanOutCommand {
  init() {}

  init?(request: borrowing Arguments) {
    guard request.count == 2, request.equals(1, "RESETSTAT") else { return nil }
  }

  func perform(on node: StoreNode) -> [[UInt8]] {
    node.statistics.reset()
    for shard in node.cluster.localShards { shard.keyspaceStats = KeyspaceStats() }
    return []
  }
}

/// The parameters as one client sees them.
private struct Configuration {
  private let client: ClientConnection
  private let node: StoreNode

  /// It has its own gossip, which older nodes take part in.
  private static let events = "notify-keyspace-events"

  init(_ client: ClientConnection) {
    self.client = client
    node = client.node
  }

  var all: [String: String] {
    var all = fixed
    for parameter in ConfigParameter.all { all[parameter.name] = parameter.value(node) }
    all[Self.events] = node.keyspaceEvents.config.kinds.text
    return all
  }

  /// The parameters that describe this server and cannot change. Setting one to its value
  /// succeeds, for tools that insist on it.
  private var fixed: [String: String] {
    let (configuration, port) = (node.cluster.configuration, client.port)
    let own = node.cluster.directory.address(of: node.cluster.id, for: port)!
    var fixed = Self.constants
    fixed["bind"] = own.host
    fixed["port"] = String(own.port)
    fixed["cluster-enabled"] = port == .cluster ? "yes" : "no"
    fixed["databases"] = String(port == .plain ? KeyName.databaseCount : 1)
    fixed["dir"] = configuration.directory
    fixed["dbfilename"] = DumpFile.name
    fixed["io-threads"] = String(configuration.reactors)
    fixed["proto-max-bulk-len"] = String(configuration.maximumValueBytes)
    fixed["protected-mode"] = configuration.isInsecure ? "no" : "yes"
    // Only the hash is known of a password that was set at run time.
    let isReplaced = node.access.users.isPasswordOverridden
    fixed["requirepass"] = isReplaced ? "" : configuration.password ?? ""
    return fixed
  }

  private static let constants: [String: String] = [
    "appendfsync": "always", "appendonly": "yes", "cluster-require-full-coverage": "no",
    "save": "",
    // Where OBJECT ENCODING changes, and the blocks by which streams are trimmed.
    "hash-max-listpack-entries": "512", "hash-max-listpack-value": "64",
    "set-max-intset-entries": "512", "zset-max-listpack-entries": "128",
    "zset-max-listpack-value": "64", "stream-node-max-entries": "100",
    "stream-node-max-bytes": "4096",
  ]

  /// CONFIG SET, which sets all of its parameters or none.
  ///
  /// From the plain port the values go to all nodes. From the cluster port only
  /// `notify-keyspace-events` does, because any node may come to lead a shard.
  func set(_ arguments: borrowing Arguments) throws(CommandError) {
    guard arguments.count.isMultiple(of: 2) else { throw .syntax }
    var changes: [(parameter: ConfigParameter, apply: ConfigParameter.Change)] = []
    var kinds: KeyEvents.Kinds?
    var names: Set<String> = []
    for index in stride(from: 2, to: arguments.count, by: 2) {
      let (name, value) = (arguments.string(index).lowercased(), arguments.string(index + 1))
      guard names.insert(name).inserted else { throw Self.failure(name, "duplicate parameter") }
      if let parameter = ConfigParameter.named(name) {
        changes.append((parameter, try change(parameter, to: value)))
      } else if name == Self.events {
        kinds = KeyEvents.Kinds(value)
        guard kinds != nil else {
          throw Self.failure(name, "Invalid event class character. Use '\(KeyEvents.Kinds.known)'.")
        }
      } else {
        try confirm(name, is: value)
      }
    }
    for change in changes { change.apply(node) }
    let values = changes.map { (name: $0.parameter.name, value: $0.parameter.value(node)) }
    if client.port == .plain {
      node.settings.publish(values)
    } else {
      node.siblings?.tellOthers {
        for (name, value) in values { ConfigParameter.set(name, to: value, on: $0) }
      }
    }
    guard let kinds else { return }
    node.keyspaceEvents.config.set(kinds, at: client.reactor.wallClockMilliseconds)
    if let notice = node.keyspaceEvents.config.notice(now: client.reactor.now) {
      node.cluster.host.notify(notice.rawSpan)
    }
  }

  private func change(
    _ parameter: ConfigParameter, to value: String
  ) throws(CommandError) -> ConfigParameter.Change {
    let change: ConfigParameter.Change
    do {
      change = try parameter.change(to: value)
    } catch {
      throw Self.failure(parameter.name, (error as? ConfigParameter.Refusal)?.reason ?? "\(error)")
    }
    let most = node.cluster.configuration.clientsPossible
    if parameter.name == "maxclients", Int(value) ?? 0 > most {
      throw Self.failure(parameter.name, "the open-file limit allows at most \(most) clients")
    }
    return change
  }

  /// Checks that a fixed parameter has a value already.
  private func confirm(_ name: String, is value: String) throws(CommandError) {
    guard let current = fixed[name] else {
      throw .other(
        "ERR Unknown option or number of arguments for CONFIG SET - '\(name.prefix(128))'")
    }
    // The current value of a password that was set at run time is not known.
    if name == "requirepass", current != value || node.access.users.isPasswordOverridden {
      throw Self.failure(name, "it must be set alone, and outside a transaction")
    }
    guard current == value || Self.constants[name] == value.lowercased() else {
      let advice = Self.constants[name] == nil ? "; restart 'cyclades serve' with other flags" : ""
      throw Self.failure(name, "can't set immutable config" + advice)
    }
  }

  private static func failure(_ name: String, _ reason: String) -> CommandError {
    .other("ERR CONFIG SET failed (possibly related to argument '\(name)') - \(reason)")
  }
}
