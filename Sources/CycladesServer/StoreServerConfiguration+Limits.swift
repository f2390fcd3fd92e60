import CycladesSupport
import CycladesReplication
import CycladesStore
import CycladesTransport

/// Limits that follow from the settings.
extension StoreServerConfiguration {
  /// The most reactors that a node can have.
  static let reactorsMax = 128

  /// The initial number of replicas of each shard: three, or the number of founders if that is
  /// less.
  var replicas: Int { min(ClusterMap.replicas, founders.count) }

  /// The file descriptors reserved for the log, snapshots and peer connections.
  ///
  /// Some for each reactor, plus one per segment of a log twice the size of memory, since it may
  /// grow that long; but for that at most a quarter of all descriptors.
  private var reservedFiles: Int {
    let segments = 2 * (SystemLimits().memoryBytes ?? 0) / hostLimits.segmentBytes
    return max(200 * reactors, min(100 * reactors + segments, openFileLimit() / 4))
  }

  /// The most clients that the open-file limit allows.
  var clientsPossible: Int { max(openFileLimit() - reservedFiles, 1) }

  /// The reactor's limits, with buffers for several of the largest values at once, and with file
  /// descriptors left for the log however many clients connect.
  var reactorForValues: ReactorConfiguration {
    var reactor = reactor
    reactor.poolBudgetBytes = max(reactor.poolBudgetBytes, 8 * maximumValueBytes)
    // The parser refuses a longer request, with an error.
    reactor.inputLimit = max(reactor.inputLimit, 2 * maximumValueBytes)
    let connectionsMax = max(openFileLimit() - reservedFiles / 2, 1) / reactors
    reactor.connectionsMax = min(reactor.connectionsMax, max(connectionsMax, 1))
    return reactor
  }

  /// The buffers that the replies to all clients of a reactor may take.
  var replyBytesMax: Int { max(reactor.poolBudgetBytes, 8 * entryValueBytes) / 4 }

  /// The number of shard groups, including spare ones. The group after them holds the cluster map.
  package var shardGroups: Int { shards + (spareShards ?? (shards == 1 ? 7 : 0)) }

  /// Makes a parser that accepts values of the configured size.
  func makeParser() -> RequestParser {
    var limits = RequestLimits()
    limits.argumentsMax = UInt32(Int32.max)
    limits.bulkBytesMax = UInt32(maximumValueBytes)
    return RequestParser(limits: limits)
  }
}
