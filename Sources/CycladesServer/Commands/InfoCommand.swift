import CycladesPaxos
import CycladesReplication
import CycladesStore
import CycladesTransport
import Glibc

extension ServerCommands {
  /// INFO [section ...]
  static func info(
    _ client: ClientConnection, _ arguments: borrowing Arguments, _ reply: inout Reply
  ) throws(CommandError) {
    var chosen: Set<String> = []
    for index in 1..<max(arguments.count, 1) { chosen.insert(arguments.string(index).lowercased()) }
    let isEverything = !chosen.isDisjoint(with: ["all", "everything"])
    let isUsual = isEverything || chosen.isEmpty || chosen.contains("default")
    var text = ""
    for section in Info(client.node).sections(for: client)
    where (section.isDetail ? isEverything : isUsual) || chosen.contains(section.name.lowercased())
    {
      if !text.isEmpty { text += "\r\n" }
      text += "# \(section.name)\r\n"
      for (name, value) in section.fields { text += "\(name):\(value)\r\n" }
    }
    reply.appendVerbatim(text, client.session.version)
  }
}

/// Builds the sections of INFO.
struct Info {
  private let node: StoreNode
  private let cluster: ClusterView

  init(_ node: StoreNode) {
    self.node = node
    cluster = node.cluster
  }

  /// A section of INFO.
  struct Section {
    var name: String
    var fields: [(String, String)]
    /// Whether the default INFO omits it.
    var isDetail = false
  }

  func sections(for client: ClientConnection) -> [Section] {
    let parts = node.commands.reports(of: node)
    let commands = parts.commandTimes.called
    return [
      serverSection(client.port), clientsSection(parts), memorySection(parts),
      persistenceSection(parts), statsSection(parts, commands), replicationSection,
      processorSection, errorSection(parts),
      Section(
        name: "Cluster", fields: [("cluster_enabled", client.port == .cluster ? "1" : "0")]),
      keyspaceSection(parts),
    ] + commandSections(commands)
  }

  private func commandSections(_ commands: [CommandTimes.Row]) -> [Section] {
    let counts = commands.map { row in
      let mean = Self.hundredths(row.microseconds * 100 / max(row.calls, 1))
      return (
        "cmdstat_\(row.command.name)",
        "calls=\(row.calls),usec=\(row.microseconds),usec_per_call=\(mean),"
          + "rejected_calls=\(row.rejections),failed_calls=\(row.failures)"
      )
    }
    let times = commands.filter { $0.replyCount > 0 }.map { row in
      (
        "latency_percentiles_usec_\(row.command.name)",
        "p50=\(row.perMille(500)),p99=\(row.perMille(990)),p99.9=\(row.perMille(999))"
      )
    }
    return [
      Section(name: "Commandstats", fields: counts, isDetail: true),
      Section(name: "Latencystats", fields: times, isDetail: true),
    ]
  }

  private func serverSection(_ port: ClientPort) -> Section {
    let uptimeSeconds = node.statistics.startedAt.seconds(until: cluster.reactor.now)
    let own = cluster.directory.address(of: cluster.id, for: port)!
    return Section(
      name: "Server",
      fields: [
        ("redis_version", ServerVersion.redis), ("cyclades_version", ServerVersion.cyclades),
        ("redis_mode", port == .cluster ? "cluster" : "standalone"), ("os", "Linux"),
        ("arch_bits", "64"), ("process_id", String(getpid())),
        ("run_id", cluster.directory.clusterID(of: cluster.id)),
        ("tcp_port", String(own.port)), ("node_id", String(cluster.id.rawValue)),
        ("cluster_name", cluster.configuration.cluster),
        ("uptime_in_seconds", String(uptimeSeconds)),
        ("uptime_in_days", String(uptimeSeconds / 86_400)),
      ])
  }

  private func clientsSection(_ parts: [ReactorReport]) -> Section {
    Section(
      name: "Clients",
      fields: [
        ("connected_clients", String(parts.total(\.clientCount))),
        ("maxclients", String(node.listeners.maximumClients)),
        ("blocked_clients", String(parts.total(\.blockedCount))),
        ("tracking_clients", String(parts.total(\.trackingCount))),
      ])
  }

  private func memorySection(_ parts: [ReactorReport]) -> Section {
    let used = parts.total(\.usedBytes)
    let limit = node.memory.limit ?? 0
    return Section(
      name: "Memory",
      fields: [
        ("used_memory", String(used)), ("used_memory_human", Self.humanBytes(used)),
        ("used_memory_rss", String(residentBytes())), ("maxmemory", String(limit)),
        ("maxmemory_human", Self.humanBytes(limit)),
        ("maxmemory_policy", node.memory.policy.rawValue),
      ])
  }

  private func persistenceSection(_ parts: [ReactorReport]) -> Section {
    Section(
      name: "Persistence",
      fields: [
        ("loading", "0"), ("rdb_bgsave_in_progress", "0"), ("aof_enabled", "1"),
        ("aof_last_write_status", node.memory.isDiskFull ? "err" : "ok"),
        ("log_bytes", String(parts.total(\.log.byteCount))),
        ("log_syncs", String(parts.total(\.log.writes))),
        ("snapshot_bytes", String(parts.total(\.log.snapshotBytes))),
        ("snapshots_written", String(parts.total(\.log.snapshotsWritten))),
        ("snapshots_installed", String(parts.total(\.log.snapshotsInstalled))),
      ])
  }

  private func statsSection(_ parts: [ReactorReport], _ commands: [CommandTimes.Row]) -> Section {
    let calls = commands.reduce(0) { $0 + $1.calls }
    return Section(
      name: "Stats",
      fields: [
        ("total_connections_received", String(parts.total(\.statistics.connections))),
        ("total_commands_processed", String(calls)),
        (
          "instantaneous_ops_per_sec",
          String(node.statistics.commandRate.perSecond(calls, at: cluster.reactor.now))
        ),
        ("total_net_input_bytes", String(parts.total(\.receivedBytes))),
        ("total_net_output_bytes", String(parts.total(\.sentBytes))),
        ("keyspace_hits", String(parts.total(\.keyspaceStats.hits))),
        ("keyspace_misses", String(parts.total(\.keyspaceStats.misses))),
        ("expired_keys", String(parts.total(\.keyspaceStats.expired))),
        ("rejected_connections", String(parts.total(\.statistics.rejectedConnections))),
        ("protocol_errors", String(parts.total(\.statistics.protocolErrors))),
        ("total_error_replies", String(parts.errors.total)),
        ("refused_commands", String(parts.total(\.statistics.refusals))),
        ("unknown_outcomes", String(parts.total(\.statistics.unknownOutcomes))),
        ("evicted_keys", String(parts.total(\.statistics.evictedKeys))),
        ("pubsub_channels", String(node.pubSub.localNameCount(.channel))),
        ("pubsub_patterns", String(node.pubSub.localNameCount(.pattern))),
        ("pubsubshard_channels", String(node.pubSub.localNameCount(.shardChannel))),
        ("commands_taken_on", String(parts.total(\.statistics.returnedCommands))),
        ("pops_put_back", String(parts.total(\.statistics.restoredPops))),
        ("pubsub_messages", String(parts.total(\.statistics.messages))),
        ("slow_listeners_closed", String(parts.total(\.statistics.slowSubscribers))),
      ])
  }

  /// Every node accepts writes, so each reports the role `master`, which is all that tools check.
  private var replicationSection: Section {
    let led = cluster.table.shards.count { cluster.host.leader(of: UInt32($0)) == cluster.id }
    return Section(
      name: "Replication",
      fields: [
        ("role", "master"), ("connected_slaves", "0"), ("master_repl_offset", "0"),
        ("shards", String(cluster.table.shards.count)), ("shards_led", String(led)),
        ("quorum", String(cluster.quorum)),
      ])
  }

  private var processorSection: Section {
    let time = processorTime()
    return Section(
      name: "CPU",
      fields: [
        ("used_cpu_sys", Self.seconds(time.system)), ("used_cpu_user", Self.seconds(time.own)),
      ])
  }

  private func errorSection(_ parts: [ReactorReport]) -> Section {
    let counts = parts.errors.byCode.sorted { $0.key < $1.key }
    return Section(
      name: "Errorstats", fields: counts.map { ("errorstat_\($0.key)", "count=\($0.value)") })
  }

  private func keyspaceSection(_ parts: [ReactorReport]) -> Section {
    let counts = (0..<KeyName.databaseCount).map { database in
      (database, parts.reduce(into: KeyCounts()) { $0 += $1.databases[database] })
    }
    return Section(
      name: "Keyspace",
      fields: counts.filter { $0.1.keys > 0 }.map {
        ("db\($0.0)", "keys=\($0.1.keys),expires=\($0.1.expiring),avg_ttl=0")
      })
  }

  static func humanBytes(_ count: Int) -> String {
    var value = Double(count)
    var units = ["B", "K", "M", "G", "T"][...]
    while value >= 1024, units.count > 1 {
      value /= 1024
      units.removeFirst()
    }
    return hundredths(UInt64(value * 100 + 0.5)) + units.first!
  }

  private static func seconds(_ microseconds: Int) -> String {
    let (seconds, rest) = microseconds.quotientAndRemainder(dividingBy: 1_000_000)
    return "\(seconds).\(String(rest + 1_000_000).dropFirst())"
  }

  private static func hundredths(_ count: UInt64) -> String {
    let fraction = count % 100
    return "\(count / 100).\(fraction < 10 ? "0" : "")\(fraction)"
  }
}
