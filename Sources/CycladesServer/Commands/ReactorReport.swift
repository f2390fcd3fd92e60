import CycladesReplication
import CycladesStore
import CycladesTransport

/// What one reactor of a node contributes to a command that concerns all of them, such as INFO.
///
/// Every reactor does its part of the command; the one that has the client puts the reply together. Where
/// there is one reactor, its part is the whole.
struct ReactorReport: Sendable {
  /// The groups that the reactor has, and behind those of the shards that of the cluster's map.
  var groups: [GroupStatus] = []
  /// Of each database, the keys in the reactor's copies of shards.
  var databases = [KeyCounts](repeating: KeyCounts(), count: KeyName.databaseCount)
  /// Keys in the reactor's copies of shards.
  var keyCounts: [UInt32: Int] = [:]
  var keyspaceStats = KeyspaceStats()
  var usedBytes = 0
  /// What came in and went out on all connections, those to other nodes included.
  var receivedBytes: UInt64 = 0
  var sentBytes: UInt64 = 0
  var log: LogStatus
  var statistics: ServerCounters
  var times: CommandTimes
  var clientCount = 0
  var blockedCount = 0
  var trackingCount = 0
  /// Commands that took long, the latest last.
  var slowest: [SlowLog.Entry] = []
  /// Of what CLIENT does with all clients of a node.
  var clients = ClientPart()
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
