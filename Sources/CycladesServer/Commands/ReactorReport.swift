import CycladesReplication
import CycladesStore
import CycladesTransport

/// One reactor's contribution to a command that concerns the whole node, such as INFO.
///
/// Every reactor does its part, and the client's reactor assembles the reply.
struct ReactorReport: Sendable {
  /// The groups on this reactor: shards, then the cluster map.
  var groups: [GroupStatus] = []
  /// Key counts of this reactor's replicas, by database.
  var databases = [KeyCounts](repeating: KeyCounts(), count: KeyName.databaseCount)
  /// Key counts of this reactor's replicas, by shard.
  var keyCounts: [UInt32: Int] = [:]
  var keyspaceStats = KeyspaceStats()
  var usedBytes = 0
  /// Bytes received and sent on all connections, including those to peers.
  var receivedBytes: UInt64 = 0
  var sentBytes: UInt64 = 0
  var log: LogStatus
  var statistics: ServerCounters
  var times: CommandTimes
  var clientCount = 0
  var blockedCount = 0
  var trackingCount = 0
  /// The slow log, newest last.
  var slowest: [SlowLog.Entry] = []
  /// The result of a `ClientAction`.
  var clients = ClientActionResult()
}

extension [ReactorReport] {
  /// The sum of a figure over all reactors.
  func total<Number: AdditiveArithmetic>(_ figure: KeyPath<ReactorReport, Number>) -> Number {
    reduce(.zero) { $0 + $1[keyPath: figure] }
  }

  /// The command latencies of all reactors.
  var commandTimes: CommandTimes { reduce(into: CommandTimes()) { $0.add($1.times) } }

  /// The error counts of all reactors.
  var errors: ErrorCounts { reduce(into: ErrorCounts()) { $0.add($1.statistics.errors) } }
}

extension ReactorReport {
  /// Collects the figures of a node's reactor; nothing here takes long.
  init(_ node: StoreNode) {
    let (cluster, host) = (node.cluster, node.cluster.host)
    self.init(
      groups: host.groups.filter { cluster.share.has($0.id) }, log: host.logStatus,
      statistics: node.statistics.counters, times: node.statistics.times.value)
    for group in groups { keyCounts[group.id] = host.shard(group.id)?.keyCount }
    for shard in cluster.localShards {
      keyspaceStats += shard.keyspaceStats
      usedBytes += shard.usedBytes
      for (database, counts) in shard.keyCounts.enumerated() { databases[database] += counts }
    }
    receivedBytes = cluster.reactor.statistics.receivedBytes
    sentBytes = cluster.reactor.statistics.sentBytes
    clientCount = node.clients.count
    blockedCount = node.blocking.count + node.admission.waitingCount
    trackingCount = node.tracking.clientCount
    slowest = node.statistics.slowLog.entries
  }
}
