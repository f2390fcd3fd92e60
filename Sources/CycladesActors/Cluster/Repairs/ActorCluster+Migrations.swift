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
  /// - Throws: `timeout` if the rollout of this release is not complete within `callTimeout`, because the previous
  ///   one could not read the states; or the error of an actor that cannot be migrated.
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
        for (key, stored) in page where try await reader.isOutdated(stored, key: key) {
          keys.append(key)
        }
        done.migratedCount += try await migrate(keys, reader)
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

  /// Returns how many it has stored.
  private func migrate<Actor>(_ keys: [String], _ reader: StateReader<Actor>) async throws -> Int {
    var (count, refused) = (0, [String]())
    try await withThrowingTaskGroup(of: (key: String, isStored: Bool?).self) { group in
      func take(_ outcome: (key: String, isStored: Bool?)) {
        if outcome.isStored == nil { refused.append(outcome.key) }
        if outcome.isStored == true { count += 1 }
      }
      for (index, key) in keys.enumerated() {
        if index >= Self.migrationsInFlightMax, let outcome = try await group.next() {
          take(outcome)
        }
        group.addTask { (key, try await self.migrate(key, reader)) }
      }
      for try await outcome in group { take(outcome) }
    }
    guard let first = refused.first else { return count }
    var waited = Duration.zero
    while true {
      if let isStored = try await migrate(first, reader) {
        return try await count + (isStored ? 1 : 0) + migrate(Array(refused.dropFirst()), reader)
      }
      if waited >= options.callTimeout, try await !isAppVersionAboutToRise() {
        throw ActorError(
          .timeout, StateReader<Actor>.address(first), .notDone,
          "its leader keeps the earlier form, because it runs another release or the app version has not risen. "
            + "Finish the rollout, or mend what the status reports")
      }
      await tasks.sleep(.milliseconds(250))
      waited += .milliseconds(250)
      try Task.checkCancellation()
    }
  }

  /// Whether it has stored the state; `nil` if that keeps its earlier form for now.
  private func migrate<Actor>(_ key: String, _ reader: StateReader<Actor>) async throws -> Bool? {
    let invocation = try Repair.migrate(appVersion: options.appVersion).invocation()
    let outcome: Repair.Migration = try await call(
      StateReader<Actor>.address(key), invocation, nil, takesKey: false
    ).decoded()
    guard outcome == .unchanged else { return outcome == .stored ? true : nil }
    // Either a call has migrated it meanwhile, or the leader's release finds nothing to migrate.
    guard let stored = try await storedActor(type: Actor.typeName, key: key)?.state else {
      return false
    }
    return try await reader.isOutdated(stored, key: key) ? nil : false
  }

  /// Whether all nodes run a later release, and have found nothing wrong while they check the stored actors.
  private func isAppVersionAboutToRise() async throws -> Bool {
    let status = try await status()
    guard let version = status.appVersion, status.actors?.releaseCheck?.isClean == true else {
      return false
    }
    return status.nodes.allSatisfy { $0.appVersion ?? 0 > version }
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
