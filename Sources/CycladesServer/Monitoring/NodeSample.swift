import CycladesReplication
import CycladesStore
import CycladesSupport
package import CycladesTransport

/// One node's figures and users at one moment, for use off its reactors.
package struct NodeSample: Sendable {
  package let report: StatusReport
  /// Whether the node can authenticate anyone yet; see ``StartupGate``.
  package let knowsUsers: Bool
  /// Whether it has confirmed its users with the cluster, and so serves data.
  package let servesData: Bool
  private let parts: [ReactorReport]
  private let hosts: [HostMetrics]
  private let users: [String: User]
  private let implicitUser: User?
  private let clientsMax: Int

  init(_ node: StoreNode, _ parts: [ReactorReport], _ hosts: [HostMetrics]) {
    (self.parts, self.hosts) = (parts, hosts)
    report = ClusterStatus(node, parts: parts).report
    knowsUsers = node.access.startupGate.isOpen(forDiagnostic: true)
    servesData = node.access.startupGate.isOpen(forDiagnostic: false)
    (users, implicitUser) = (node.access.users.all, node.access.users.implicitUser)
    clientsMax = node.listeners.maximumClients
  }

  /// Whether any of the node's groups has a quorum.
  package var hasQuorum: Bool { Quorums(hosts.map(\.quorums)).hasAny }

  package var isDiskStalled: Bool { hosts.contains { $0.diskFault == .stalled } }

  /// Tells which commands a user may run, and whether it has a password; `nil` if the credentials are
  /// wrong, or missing and needed.
  package func permissions(of login: (name: String, password: [UInt8])?)
    -> (allows: (String) -> Bool, hasPassword: Bool)?
  {
    var user = implicitUser
    if let login {
      let guess = PasswordHash(of: login.password)
      user = users[login.name.isEmpty ? Users.defaultName : login.name]
        .flatMap { $0.accepts(guess) && $0.rules.isOn ? $0 : nil }
    }
    guard let user else { return nil }
    return ({ user.permissions?.allows(command: $0) ?? true }, user.hasPassword)
  }

  package var metrics: MetricSet {
    var set = MetricSet(hosts)
    addCommands(to: &set)
    addClients(to: &set)
    let led = report.shards.filter { $0.role == "leader" }
    set.gauge("server_version", "The release.", 1, [("server_version", report.version)])
    set.gauge("server_id", "The node's ID.", Int(report.node))
    set.gauge("server_uptime_seconds", "The time since the node started.", report.uptimeSeconds)
    set.gauge("cluster_version", "The cluster version.", Int(report.clusterVersion ?? 0))
    set.gauge("store_shards_led", "Shards that this node leads.", led.count)
    set.gauge(
      "store_shards_moving", "Led shards that are moving, splitting or merging.",
      led.count(where: \.isMoving))
    for reason in StatusReport.Shard.Reason.allCases.map(\.rawValue) {
      set.gauge(
        "store_shard_changes", "Led shards that are moving, splitting or merging, by the reason.",
        led.count { $0.reason == reason }, [("reason", reason)])
    }
    set.gauge(
      "transactions_open", "Transactions with locks or a pending decision in led shards.",
      parts.total(\.openTransactions))
    set.counter(
      "transactions_committed_total", "Transactions across shards that this node has committed.",
      parts.total(\.transactions.committed))
    set.counter(
      "transactions_conflicts_total", "Attempts that have met a lock.",
      parts.total(\.transactions.conflicts))
    set.counter(
      "transactions_timeouts_total", "Commands that gave up waiting for a lock or a shard.",
      parts.total(\.transactions.timeouts))
    set.counter(
      "transactions_recovered_total", "Transactions finished without their coordinator.",
      parts.total(\.transactions.recovered))
    set.gauge("store_keys", "Keys in the led shards.", led.reduce(0) { $0 + $1.keys })
    set.counter(
      "store_evicted_keys_total", "Keys evicted from led shards.",
      parts.total(\.statistics.evictedKeys))
    set.gauge("memory_used_bytes", "The size of keys and values.", parts.total(\.usedBytes))
    if let limit = report.memory?.limitBytes {
      set.gauge("memory_limit_bytes", "The limit on keys and values.", limit)
    }
    set.addProcessUsage()
    return set
  }

  private func addCommands(to set: inout MetricSet) {
    let rows = parts.commandTimes.called.map { ($0, [("command", $0.command.name)]) }
    for (row, labels) in rows {
      set.counter("commands_total", "Commands received.", row.calls + row.rejections, labels)
    }
    for (row, labels) in rows {
      set.counter(
        "command_errors_total", "Commands answered with an error.", row.failures + row.rejections,
        labels)
    }
    for (row, labels) in rows where row.replyCount > 0 {
      set.histogram(
        "command_duration_seconds", "The time from request to reply.", row.durations, labels)
    }
  }

  private func addClients(to set: inout MetricSet) {
    set.gauge("clients_connected", "Client connections.", parts.total(\.clientCount))
    set.gauge("clients_blocked", "Clients in a blocking command.", parts.total(\.blockedCount))
    set.gauge("clients_limit", "The most client connections allowed.", clientsMax)
    set.counter(
      "clients_accepted_total", "Connections accepted.", parts.total(\.statistics.connections))
    set.counter(
      "clients_rejected_total", "Connections refused at the limit.",
      parts.total(\.statistics.rejectedConnections))
    set.counter(
      "network_client_received_bytes_total", "Bytes from clients.",
      parts.total(\.traffic.receivedBytes))
    set.counter(
      "network_client_sent_bytes_total", "Bytes to clients.", parts.total(\.traffic.sentBytes))
  }
}

extension StatusReport.Shard {
  fileprivate var isMoving: Bool {
    splitsAt != nil || mergesInto != nil || learners != nil
      || Set(planned ?? members) != Set(members)
  }
}
