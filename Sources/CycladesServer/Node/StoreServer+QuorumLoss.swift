public import CycladesPaxos
public import CycladesReplication
public import Logging

extension StoreServer {
  /// Reads the data folder of a node that does not run, for when `lost` nodes will not come back and
  /// took the quorum with them; `QuorumLoss` has what can be done then, and what
  /// that may cost.
  /// One for the folder of each reactor: recover them together.
  public static func quorumLoss(
    of configuration: StoreServerConfiguration, lost: Set<NodeID>, logger: Logger
  ) throws -> [QuorumLoss] {
    try configuration.validate()
    let shards = try configuration.makeShardMap()
    _ = try SharedFolder.check(configuration.folderConfiguration(shards))
    return try (0..<configuration.reactors).map { index in
      let host = configuration.makeHostConfiguration(
        shards, HostShare(index: index, count: configuration.reactors))
      return try QuorumLoss(host, lost: lost, logger: logger) { configuration.makeMachine($0) }
    }
  }
}
