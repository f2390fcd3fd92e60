package import CycladesOperations
import CycladesPaxos
import CycladesReplication
public import CycladesState
public import CycladesStateMachine
import Logging

extension ReplicatedConfiguration {
  /// Seeds the data folder of a founder that has no data yet.
  ///
  /// - Parameter layout: `nil` for a `Replicated`.
  package func run(
    _ restore: AppRestore, layout: (shards: Int, replicationFactor: Int)?, isOfActors: Bool = false
  )
    async throws(ReplicationError)
  {
    if try SeededFolder.isInUse(directory) {
      return logger.notice("not restoring the backup, because the data folder is not empty")
    }
    try SeededFolder.removeUnfinished(directory)
    let resolved = try await findingCluster().0.resolved()
    if resolved.isJoining { return AppRestore.noteJoining(logger) }
    var host = try resolved.host(founders: resolved.founders)
    host.app = AppSettings(version: 1, groupCount: 1)
    let settings = layout.map {
      ShardSettings(
        shards: $0.shards, replicationFactor: $0.replicationFactor, founders: resolved.founders,
        sharesGroups: isOfActors && sharesGroups)
    }
    if isOfActors, await settings?.adapted(toPeersOf: resolved, logger: logger) != nil {
      return AppRestore.noteJoining(logger)
    }
    if let settings {
      host = try settings.applied(to: host, appVersion: 1)
      host.share = HostShare(count: reactors)
    }
    do {
      try await restore.run(host, reactor: resolved.reactor, logger: logger) { host in
        guard let settings else { return try resolved.foundingInquiry(host) }
        return try settings.foundingInquiry(host, names: peers)
      }
    } catch {
      throw ReplicationError(notDone: "the backup was not restored", because: error)
    }
  }

  /// The shards begin with the very bytes of the backup, so founders agree whatever their releases.
  @usableFromInline func restore<State: ReplicatedState>(
    _ initial: State, from path: String, layout: (shards: Int, replicationFactor: Int)?
  ) async throws(ReplicationError) {
    try initial.checkInitial()
    let restore = AppRestore(from: path) { backup, folder, progress in
      try backup.check(isOfActors: false, appVersion: State.appVersion)
      guard backup.shards.count == layout?.shards ?? 1 else {
        throw ReplicationError(
          .badConfiguration,
          "\(path) has \(backup.shards.count) shards, and only actors can change their number. "
            + "Restore it with `Sharded.start` and `shards: \(backup.shards.count)`")
      }
      for shard in backup.shards {
        try progress(shard)
        try backup.checkDecoding(of: shard, by: TypedMachine(initial, skipping: skippedCommands))
        guard folder.groups.contains(shard) else { continue }
        let contents = try SnapshotContents { try backup.forEachPart(of: shard, $0) }
        for _ in 0..<AppRestore.gapCount { contents.effects.skipEventIndices() }
        try folder.write(shard) { try contents.snapshot(of: State.self).readAll($0) }
      }
    }
    try await run(restore, layout: layout)
  }
}

extension AppBackup {
  fileprivate func checkDecoding<State>(of shard: Int, by machine: TypedMachine<State>) throws {
    machine.defersDecoding = true
    do {
      try forEachPart(of: shard) { try machine.restore($0.rawSpan) }
      try machine.finishRestoring()
    } catch let error as StateCodingError {
      throw ReplicationError(
        .foreignFolder,
        "\(name) is a backup of \(manifest.cut.stateType ?? "") in cluster "
          + "\"\(manifest.cut.cluster)\", and shard \(shard) does not decode as \(State.self): "
          + "\(error). Restore it with the app that wrote it")
    }
  }
}
