public import CycladesPaxos
public import CycladesReplication
public import Logging

extension StoreServer {
  /// Prepares recovery from quorum loss, by reading the data folder of a stopped node.
  ///
  /// Use it when the `lost` nodes were a majority and will not return. `QuorumLoss` describes the
  /// recovery and which writes it may lose.
  ///
  /// - Returns: One value for each reactor's folder. Recover all of them together.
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
