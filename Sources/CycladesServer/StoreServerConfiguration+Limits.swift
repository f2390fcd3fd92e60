import CycladesReplication
import CycladesStore
import CycladesTransport

/// Limits that follow from the settings.
extension StoreServerConfiguration {
  /// The most reactors that a node can have.
  static let reactorsMax = 128

  /// The first replicas of each shard: three, or as many as there were nodes.
  var replicas: Int { min(ClusterMap.replicas, founders.count) }

  /// Files that are not for clients: of the log, of snapshots, connections to other nodes.
  ///
  /// Some for each reactor; and as many as a log has segments that is twice as long as all that fits into memory, for
  /// it may grow so long, or a quarter of all files where that is less.
  private var filesKept: Int {
    let segments = 2 * (memoryBytes() ?? 0) / hostLimits.segmentBytes
    return max(200 * reactors, min(100 * reactors + segments, openFileLimit() / 4))
  }

  /// How many clients the system lets the node have.
  var clientsMost: Int { max(openFileLimit() - filesKept, 1) }

  /// The reactor's limits, with room for a few of the largest values under way at a time, and files left for the
  /// log however many connect.
  var reactorForValues: ReactorConfiguration {
    var reactor = reactor
    reactor.poolBudgetBytes = max(reactor.poolBudgetBytes, 8 * maximumValueBytes)
    let connectionsMax = max(openFileLimit() - filesKept / 2, 1) / reactors
    reactor.connectionsMax = min(reactor.connectionsMax, max(connectionsMax, 1))
    return reactor
  }

  /// The number of groups that are shards, spare ones included; the one behind them has the map.
  package var shardGroups: Int { shards + (spareShards ?? (shards == 1 ? 7 : 0)) }

  /// Makes a parser that accepts values of the configured size.
  func makeParser() -> RequestParser {
    var limits = RequestLimits()
    limits.bulkBytesMax = UInt32(maximumValueBytes)
    return RequestParser(limits: limits)
  }
}
