import CycladesSupport
import CycladesStatus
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
    let choice = Info.Choice(arguments)
    let survey = KeyspaceSurvey(request: arguments)?.complete(for: client)
    var text: [UInt8] = []
    for section in Info.shown(Info(client.node).sections(for: client, survey), to: client)
    where choice.includes(section.name.lowercased(), isDetail: section.isDetail) {
      if !text.isEmpty { text += "\r\n".utf8 }
      text += "# \(section.name)\r\n".utf8
      for (name, value) in section.fields { text += "\(name):\(value)\r\n".utf8 }
      text += section.rawLines
    }
    guard client.session.version == .v3 else { return reply.appendBulk(text) }
    reply.append(contentsOf: "=\(text.count + 4)\r\ntxt:".utf8)
    reply.append(contentsOf: text)
    reply.append("\r\n")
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
    /// Lines after the fields, which need not be UTF-8.
    var rawLines: [UInt8] = []
  }

  /// The sections that a request names.
  struct Choice {
    private let names: Set<String>

    init(_ arguments: borrowing Arguments) {
      names = Set((1..<max(arguments.count, 1)).map { arguments.string($0).lowercased() })
    }

    func includes(_ name: String, isDetail: Bool = false) -> Bool {
      !names.isDisjoint(with: [name, "all", "everything"])
        || !isDetail && (names.isEmpty || names.contains("default"))
    }
  }

  /// - Parameter survey: the result of the ``KeyspaceSurvey``, if the request needs one.
  func sections(
    for client: ClientConnection,
    _ survey: (KeyspaceCounters, databases: [KeyspaceSurvey.Database])?
  ) -> [Section] {
    let parts = node.commands.reports(of: node)
    let commands = parts.commandTimes.called
    return [
      serverSection(client.port, parts), clientsSection(parts), memorySection(parts),
      persistenceSection(parts), statsSection(parts, commands, survey?.0), replicationSection,
      processorSection, Section(name: "Modules", fields: []), errorSection(parts),
      Section(
        name: "Cluster", fields: [("cluster_enabled", client.port == .cluster ? "1" : "0")]),
      keyspaceSection(survey?.databases ?? []),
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

  private func serverSection(_ port: ClientPort, _ parts: [ReactorReport]) -> Section {
    let uptimeSeconds = node.statistics.startedAt.seconds(until: cluster.reactor.now)
    let own = cluster.directory.address(of: cluster.id, for: port)!
    return Section(
      name: "Server",
      fields: [
        ("redis_version", node.redisVersion), ("cyclades_version", ServerVersion.cyclades),
        ("redis_mode", port.mode), ("os", "Linux"),
        ("arch_bits", "64"), ("process_id", String(getpid())),
        ("multiplexing_api", cluster.reactor.io == .uring ? "io_uring" : "epoll"),
        ("run_id", parts.compactMap(\.runID).joined()),
        ("server_time_usec", String(microsecondsSinceEpoch())),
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
        ("pubsub_clients", String(parts.total(\.subscriberCount))),
        ("watching_clients", String(parts.total(\.watcherCount))),
      ])
  }

  private func memorySection(_ parts: [ReactorReport]) -> Section {
    let memory = MemoryFigures(parts)
    node.memory.notePeak(memory.peak)
    let sizes = [
      ("used_memory", memory.used), ("used_memory_rss", memory.resident),
      ("used_memory_peak", memory.peak), ("total_system_memory", Self.systemBytes),
      ("maxmemory", node.memory.limit ?? 0),
    ]
    let others: [(String, String)] = [
      ("maxmemory_policy", node.memory.policy.rawValue),
      ("used_memory_peak_perc", Self.decimal(memory.percentOfPeak) + "%"),
      ("used_memory_dataset", String(memory.used)),
      ("allocator_allocated", String(memory.allocated)),
      ("mem_fragmentation_ratio", Self.decimal(memory.fragmentation)),
      ("mem_fragmentation_bytes", String(memory.resident - memory.used)),
      ("mem_clients_normal", String(memory.clients)), ("mem_allocator", "libc"),
    ]
    return Section(
      name: "Memory",
      fields: sizes.flatMap { [($0, String($1)), ($0 + "_human", Self.humanBytes($1))] } + others)
  }

  private static let systemBytes = SystemLimits().memoryBytes ?? 0

  private func persistenceSection(_ parts: [ReactorReport]) -> Section {
    let saves = node.saves.status
    return Section(
      name: "Persistence",
      fields: [
        ("loading", "0"), ("rdb_bgsave_in_progress", saves.isRunning ? "1" : "0"),
        ("rdb_last_save_time", String(saves.savedAt)), ("rdb_saves", String(saves.count)),
        ("rdb_last_bgsave_status", saves.hasFailed ? "err" : "ok"), ("aof_enabled", "1"),
        ("aof_last_write_status", node.memory.isDiskFull ? "err" : "ok"),
        ("aof_rewrite_in_progress", "0"), ("aof_rewrite_scheduled", "0"),
        ("aof_current_size", String(parts.total(\.log.byteCount))),
        ("log_bytes", String(parts.total(\.log.byteCount))),
        ("log_syncs", String(parts.total(\.log.writes))),
        ("snapshot_bytes", String(parts.total(\.log.snapshotBytes))),
        ("snapshots_written", String(parts.total(\.log.snapshotsWritten))),
        ("snapshots_installed", String(parts.total(\.log.snapshotsInstalled))),
      ])
  }

  private func statsSection(
    _ parts: [ReactorReport], _ commands: [CommandTimes.Row], _ keyspace: KeyspaceCounters?
  ) -> Section {
    let calls = commands.reduce(0) { $0 + $1.calls }
    func kibibytes(_ figure: KeyPath<ReactorReport, Int>) -> String {
      Self.decimal(Double(parts.total(figure)) / 1024)
    }
    var section = Section(
      name: "Stats",
      fields: [
        ("total_connections_received", String(parts.total(\.statistics.connections))),
        ("total_commands_processed", String(calls)),
        ("instantaneous_ops_per_sec", String(parts.total(\.trafficPerSecond.requests))),
        ("total_net_input_bytes", String(parts.total(\.traffic.receivedBytes))),
        ("total_net_output_bytes", String(parts.total(\.traffic.sentBytes))),
        ("instantaneous_input_kbps", kibibytes(\.trafficPerSecond.receivedBytes)),
        ("instantaneous_output_kbps", kibibytes(\.trafficPerSecond.sentBytes)),
        ("rejected_connections", String(parts.total(\.statistics.rejectedConnections))),
        ("protocol_errors", String(parts.total(\.statistics.protocolErrors))),
        ("total_error_replies", String(parts.errors.total)),
        ("refused_commands", String(parts.total(\.statistics.refusals))),
        ("unknown_outcomes", String(parts.total(\.statistics.unknownOutcomes))),
        ("pubsub_channels", String(node.pubSub.localNameCount(.channel))),
        ("pubsub_patterns", String(node.pubSub.localNameCount(.pattern))),
        ("pubsubshard_channels", String(node.pubSub.localNameCount(.shardChannel))),
        ("commands_taken_on", String(parts.total(\.statistics.returnedCommands))),
        ("pops_put_back", String(parts.total(\.statistics.restoredPops))),
        ("pubsub_messages", String(parts.total(\.statistics.messages))),
        ("slow_listeners_closed", String(parts.total(\.statistics.slowSubscribers))),
        (
          "client_output_buffer_limit_disconnections",
          String(parts.total(\.statistics.slowSubscribers))
        ),
      ])
    section.fields += zip(KeyspaceCounters.names, keyspace?.numbers ?? []).map { ($0, String($1)) }
    return section
  }

  /// Every node accepts writes, so each reports the role `master`, which is all that tools check.
  private var replicationSection: Section {
    let led = cluster.table.shards.count { cluster.host.leader(of: UInt32($0)) == cluster.id }
    return Section(
      name: "Replication",
      fields: [
        ("role", "master"), ("connected_slaves", "0"), ("master_repl_offset", "0"),
        ("master_failover_state", "no-failover"),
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
        // The server starts no processes.
        ("used_cpu_sys_children", Self.seconds(0)), ("used_cpu_user_children", Self.seconds(0)),
      ])
  }

  private func errorSection(_ parts: [ReactorReport]) -> Section {
    var section = Section(name: "Errorstats", fields: [])
    let counts = parts.errors.byCode.sorted { $0.key.lexicographicallyPrecedes($1.key) }
    for (code, count) in counts {
      section.rawLines += "errorstat_".utf8
      section.rawLines += code
      section.rawLines += ":count=\(count)\r\n".utf8
    }
    return section
  }

  private func keyspaceSection(_ databases: [KeyspaceSurvey.Database]) -> Section {
    Section(
      name: "Keyspace",
      fields: databases.enumerated().filter { $1.keys > 0 }.map { number, counts in
        let usual =
          "keys=\(counts.keys),expires=\(counts.expiring),avg_ttl=\(counts.meanTimeToLive)"
        // Older releases of redis_exporter drop a line with a fourth figure.
        let hashes = counts.withExpiringFields
        return ("db\(number)", hashes > 0 ? usual + ",subexpiry=\(hashes)" : usual)
      })
  }

  static func humanBytes(_ count: Int) -> String {
    if count < 1024 { return "\(count)B" }
    var value = Double(count)
    var units = ["B", "K", "M", "G", "T"][...]
    while value >= 1024, units.count > 1 {
      value /= 1024
      units.removeFirst()
    }
    return decimal(value) + units.first!
  }

  /// A number with two decimal places.
  private static func decimal(_ value: Double) -> String { hundredths(UInt64(value * 100 + 0.5)) }

  private static func seconds(_ microseconds: Int) -> String {
    let (seconds, rest) = microseconds.quotientAndRemainder(dividingBy: 1_000_000)
    return "\(seconds).\(String(rest + 1_000_000).dropFirst())"
  }

  private static func hundredths(_ count: UInt64) -> String {
    let fraction = count % 100
    return "\(count / 100).\(fraction < 10 ? "0" : "")\(fraction)"
  }
}
