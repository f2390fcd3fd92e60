package import CycladesPaxos
package import CycladesReplication
package import CycladesStore
package import Logging

extension StoreServer {
  /// Prepares recovery from quorum loss, by reading the data folder of a stopped node.
  ///
  /// Use it when the `lost` nodes were a majority and will not return. `QuorumLoss` describes the
  /// recovery and which writes it may lose.
  ///
  /// - Returns: One value for each reactor's folder. Recover all of them together.
  package static func quorumLoss(
    of configuration: StoreServerConfiguration, lost: Set<NodeID>, logger: Logger
  ) throws -> [QuorumLoss] {
    try quorumLoss(of: configuration, lost: lost, logger: logger) {
      $0 == .goesOn || $0 == .isAlone
    }
  }

  /// - Parameter isCut: which shards may lose their last entries to keep transactions whole.
  package static func quorumLoss(
    of configuration: StoreServerConfiguration, lost: Set<NodeID>, logger: Logger,
    isCut: (QuorumLoss.GroupReport.Fate) -> Bool
  ) throws -> [QuorumLoss] {
    try configuration.validate()
    let shards = try configuration.makeShardMap()
    _ = try SharedFolder.check(configuration.folderConfiguration(shards))
    func read(through lastSlots: [UInt32: UInt64]) throws -> [QuorumLoss] {
      try (0..<configuration.reactors).map { index in
        let host = configuration.makeHostConfiguration(
          shards, HostShare(index: index, count: configuration.reactors))
        return try QuorumLoss(host, lost: lost, logger: logger) { group in
          let machine = configuration.makeMachine(group)
          (machine as? StoreShard)?.beginReplay(through: lastSlots[group] ?? .max)
          return machine
        }
      }
    }
    var folders = try read(through: [:])
    let (lastSlots, isWhole) = SurvivingShards(folders, where: isCut).cut
    if !isWhole {
      logger.warning(
        "a transaction across shards may be incomplete: its shard has moved slots since")
    }
    if lastSlots.isEmpty { return folders }
    logger.warning(
      "leaving out the last log entries of some shards, because they depend on lost parts of transactions",
      metadata: ["shards": "\(lastSlots.keys.sorted())"])
    // Releases the locks on the folders.
    folders.removeAll()
    return try read(through: lastSlots)
  }
}

extension SurvivingShards {
  /// The shards of a node's folders that have some fate.
  package init(
    _ folders: [QuorumLoss], where isIncluded: (QuorumLoss.GroupReport.Fate) -> Bool = { _ in true }
  ) {
    var shards: [UInt32: (store: StoreShard, last: UInt64)] = [:]
    for folder in folders {
      for group in folder.groups where isIncluded(group.fate) {
        guard let copy = folder.copy(of: group.id), let store = copy.machine as? StoreShard else {
          continue
        }
        shards[group.id] = (store, copy.applied)
      }
    }
    self.init(shards)
  }
}
