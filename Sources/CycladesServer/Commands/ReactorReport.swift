import CycladesPaxos
import CycladesReplication
import CycladesStore
import CycladesTransport

/// One reactor's contribution to a command that concerns the whole node, such as INFO.
///
/// Every reactor does its part, and the client's reactor assembles the reply.
struct ReactorReport: Sendable {
  /// The groups on this reactor: shards, then the cluster map.
  var groups: [GroupStatus] = []
  /// Key counts of this reactor's replicas, by shard.
  var keyCounts: [UInt32: Int] = [:]
  var usedBytes = 0
  var transactions = TransactionCoordinator.Counters()
  var openTransactions = 0
  var allocatedBytes = 0
  /// The highest `usedBytes` of the whole node that this reactor has seen.
  var peakBytes = 0
  /// Unread replies, queued transactions and subscriptions.
  var clientBytes = 0
  var traffic = Traffic.Amounts()
  var trafficPerSecond = Traffic.Amounts()
  /// Identifies this run of the node; only the first reactor has it.
  var runID: String?
  var log: LogStatus
  var diskFaults: [NodeID: DiskFault] = [:]
  /// By node; see `ReplicaHost.lagBytes`.
  var lagBytes: [UInt32: Int] = [:]
  var relayedPeers: [UInt32] = []
  var statistics: ServerCounters
  var times: CommandTimes
  var clientCount = 0
  var blockedCount = 0
  var trackingCount = 0
  var subscriberCount = 0
  var watcherCount = 0
  /// The slow log, newest last.
  var slowest: [SlowLog.Entry] = []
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
    node.memory.collectEvictions()
    self.init(
      groups: host.groups.filter { cluster.share.has($0.id) }, log: host.logStatus,
      statistics: node.statistics.counters, times: node.statistics.times.value)
    for group in groups { keyCounts[group.id] = host.shard(group.id)?.keyCount }
    for shard in cluster.localShards {
      usedBytes += shard.usedBytes
      allocatedBytes += shard.allocatedBytes
    }
    transactions = cluster.coordinator.counters
    openTransactions = cluster.ledShards.reduce(0) { $0 + $1.store.openTransactionCount }
    diskFaults = node.replicaHost?.diskFaults ?? [:]
    for (peer, bytes) in node.replicaHost?.lagBytes ?? [:] { lagBytes[peer.rawValue] = bytes }
    relayedPeers = node.replicaHost?.relayedPeers ?? []
    peakBytes = node.memory.peakBytes
    traffic = node.statistics.traffic.totals
    trafficPerSecond = node.statistics.traffic.rates(at: cluster.reactor.now)
    if cluster.share.index == 0 { runID = node.statistics.runID }
    clientBytes = node.clients.retainedBytes
    for client in node.clients.all {
      clientBytes += cluster.reactor.queuedBytes(client.connection)
      if client.flags.contains(.subscribed) { subscriberCount += 1 }
      if node.transactions.counts(of: client).watched > 0 { watcherCount += 1 }
    }
    clientCount = node.clients.count
    blockedCount = node.blocking.count + node.admission.waitingCount
    trackingCount = node.tracking.clientCount
    slowest = node.statistics.slowLog.entries
  }
}
