import CycladesOperations
import CycladesState

/// How far ``ActorCluster/finishMigration(of:progress:)`` is.
public struct MigrationProgress: Sendable, Hashable {
  /// The states that were read.
  public internal(set) var checkedCount = 0
  /// Those of them that were stored anew.
  public internal(set) var migratedCount = 0
  /// The stored actors of the type at the start.
  public let actorCount: Int
}

extension ActorCluster {
  private static let migrationPassesMax = 3
  private static let migrationsInFlightMax = 256

  /// Stores every state of a type in the form of this release, while the cluster serves.
  ///
  /// A migration otherwise waits for each actor's next change. When this returns, the nodes have counted no state
  /// in an earlier form, so the next release can do without the migration's code. It can be run again after an
  /// error.
  ///
  /// - Parameters:
  ///   - type: As the nodes' release has it.
  ///   - progress: Called after each page of states.
  /// - Returns: The number of states that it has stored.
  /// - Throws: `timeout` if ``ActorOptions/appVersion`` does not come into force within `callTimeout`, because the
  ///   previous release could not read the states; or the error of an actor that cannot be migrated.
  @discardableResult public func finishMigration<Actor: DurableActor>(
    of type: Actor.Type, progress: (@Sendable (MigrationProgress) -> Void)? = nil
  ) async throws -> Int {
    let reader = try StateReader<Actor>(in: self)
    var done = MigrationProgress(
      actorCount: try await status().actors?.countByType[Actor.typeName] ?? 0)
    var left = 0
    for _ in 0..<Self.migrationPassesMax {
      done.checkedCount = 0
      var pages = ClusterPages(of: Actor.typeName, keyPrefix: "", in: self)
      while let page = try await pages.next() {
        var keys: [String] = []
        for (key, stored) in page {
          let (state, loader) = try await reader.load(stored, key: key)
          if loader.hasEarlierForm(of: state, reader.shared.codec) { keys.append(key) }
        }
        done.migratedCount += try await migrate(keys.map(StateReader<Actor>.address))
        done.checkedCount += page.count
        progress?(done)
      }
      left = try await countOutdated(Actor.typeName)
      if left == 0 { return done.migratedCount }
    }
    throw ActorError(
      .coding, StateReader<Actor>.address(""), .notDone,
      "\(left) states still have an earlier form. Finish the rollout, and call this from the nodes' release"
    )
  }

  private func migrate(_ actors: [ActorAddress]) async throws -> Int {
    try await withThrowingTaskGroup(of: Bool.self) { group in
      var count = 0
      for (index, actor) in actors.enumerated() {
        if index >= Self.migrationsInFlightMax, try await group.next() == true { count += 1 }
        group.addTask { try await self.migrate(actor) }
      }
      for try await isStored in group where isStored { count += 1 }
      return count
    }
  }

  private func migrate(_ actor: ActorAddress) async throws -> Bool {
    let (invocation, pause) = (
      try Repair.migrate(appVersion: options.appVersion).invocation(), Duration.milliseconds(200)
    )
    for _ in 0...Int(options.callTimeout / pause) {
      let outcome: Repair.Migration = try await call(actor, invocation, nil, takesKey: false)
        .decoded()
      if outcome != .awaitsAppVersion { return outcome == .stored }
      await tasks.sleep(pause)
      try Task.checkCancellation()
    }
    throw ActorError(
      .timeout, actor, .notDone,
      "the app version has not risen, so the previous release must still be able to read it. Finish the rollout"
    )
  }

  /// Has every replica count its outdated states again, and waits for the status to show that.
  private func countOutdated(_ type: String) async throws -> Int {
    let (id, pause) = (UInt64.random(in: 1 ... .max), Duration.milliseconds(100))
    // The status may be from before the request, or a node may have missed that.
    let roundsPerRequest = 20
    var (round, unchangedCount) = (0, 0)
    while true {
      if round % roundsPerRequest == 0 { try await recount(id, in: Array(0..<options.shards)) }
      round += 1
      guard let check = try await status().actors?.releaseCheck else { return 0 }
      let count = check.outdatedByType?[type] ?? 0
      unchangedCount = check.uncheckedShards == 0 ? unchangedCount + 1 : 0
      if unchangedCount > (count == 0 ? 0 : 2 * roundsPerRequest) { return count }
      await tasks.sleep(pause)
      try Task.checkCancellation()
    }
  }

  func recount(_ id: UInt64, in shards: [Int]) async throws {
    for shard in shards { let _: Bool = try await read(.recount(id), of: shard) }
  }
}
