public import CycladesReplicated
import CycladesReplication
import CycladesState

extension ActorCluster {
  /// Continues from a stopped node's data after a quorum is lost for good, or past the corrupt log of
  /// a sole node. Stop all survivors, call it on each, and start them.
  ///
  /// **Acknowledged calls that this node lacks are lost.** The lost nodes are removed, and can rejoin
  /// only with empty data folders. The call is idempotent, so repeat it after a crash.
  ///
  /// - Parameters:
  ///   - configuration: As for `start`.
  ///   - actors: As for `start`.
  ///   - options: As for `start`; by default the layout and the app version of the data folder.
  ///   - lost: The nodes whose data is gone, the same on all survivors; none for a corrupt log.
  ///   - resetting: The report's `missingShards` that begin again without actors. Pass them on one
  ///     survivor only, and all those of a group together.
  ///   - discardingDamage: Whether the shards that continue here give up what is unreadable of their
  ///     runs. The report's `damage` says what that was.
  /// - Returns: What may be lost, which is also logged.
  /// - Throws: As `Sharded.recover` does.
  @discardableResult
  public static func recover(
    _ configuration: ReplicatedConfiguration, actors: [any DurableActor.Type],
    options: ActorOptions? = nil, lost: Set<NodeID>, resetting: [Int] = [],
    discardingDamage: Bool = false
  ) async throws(ReplicationError) -> RecoveryReport {
    // A node that could not start afterwards must not give up the others.
    try options?.validate()
    try await ActorTypes(actors).checkMethods()
    var versioned = configuration
    versioned.appVersion = options?.appVersion ?? .max
    return try await Sharded.recover(
      ActorShard(), options?.shards, options?.replicationFactor, versioned, lost, resetting
    ) { machine, shard, group, folder, time in
      try discardingDamage ? machine.discardDamage(of: shard, in: group, &folder, at: time) : nil
    } amend: { state, shardCount, milliseconds in
      state.recover(shardCount: shardCount, now: milliseconds * 1_000_000)
    }
  }
}
