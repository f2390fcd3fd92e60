import CycladesOperations
public import CycladesReplicated
import CycladesState

extension ActorCluster {
  /// Writes a backup of all actors as they were at one instant during the call, with their timers,
  /// messages and idempotency keys, while the cluster serves.
  ///
  /// - Parameters:
  ///   - folder: A new or empty folder on this machine. Nothing is left in it after an error.
  ///   - progress: Called whenever a part is written.
  public func backUp(to folder: String, progress: (@Sendable (BackupProgress) -> Void)? = nil)
    async throws(ReplicationError)
  {
    if let link = client?.link {
      return try await BackupCoordinator(link).backUp(to: folder, reporting: progress)
    }
    guard let sharded = backend.sharded else {
      throw ReplicationError(
        .notDone, "only a cluster with data folders can be backed up (not done)")
    }
    try await sharded.backUp(to: folder, progress: progress)
  }

  /// Like ``start(_:actors:options:)``, but a new cluster begins with a backup. Give every founder the
  /// same one. The cluster may have any number of nodes and shards.
  ///
  /// The backup is ignored if it is `nil`, if the data folder has data, or if the node joins a running
  /// cluster.
  ///
  /// - Throws: If the backup is damaged, of another app or a later app version, or not that of the
  ///   other founders. The data folder then stays without data.
  public static func start(
    _ configuration: ReplicatedConfiguration, actors: [any DurableActor.Type],
    options: ActorOptions = ActorOptions(), restoringFrom backup: String?
  ) async throws(ReplicationError) -> ActorCluster {
    let (configuration, monitor) = try await configuration.beginStart()
    defer { monitor.endStart() }
    if let backup {
      try options.validate()
      let types = try ActorTypes(actors)
      try await configuration.run(
        AppRestore(actorsFrom: backup, types: types.names.union(options.retiredTypes), options),
        layout: (options.shards, options.replicationFactor), isOfActors: true)
    }
    return try await start(configuration, actors: actors, options: options)
  }

  /// Gives one actor the state and the timers that it has in a backup, atomically and in turn with its
  /// calls. Its waiting messages and idempotency keys stay as they are.
  ///
  /// - Throws: A `ReplicationError`, with nothing changed, if the backup is damaged, of a later app
  ///   version or without the actor, or if this release cannot read it. Otherwise as a call does.
  public func restore<Actor: DurableActor>(_ type: Actor.Type, _ key: String, from backup: String)
    async throws
  {
    let actor = ActorAddress(type: Actor.typeName, key: key)
    guard Turn.current == nil else {
      throw ActorError(.misuse, actor, .notDone, "call `restore` outside the methods of actors")
    }
    let image: ActorImage
    do { image = try await self.image(of: actor, type, in: backup) } catch {
      throw ReplicationError(notDone: "\(actor) was not restored", because: error)
    }
    // Small parts delay the shard's other commits little, and only a call tells what fits.
    do {
      try await upload(image, to: actor, partBytes: 128 << 10)
    } catch let error as ActorError where error.code == .tooLarge {
      try await upload(image, to: actor, partBytes: 2 << 10)
    }
    // The actor is restored even if the status does not learn of its form.
    if image.isOutdated {
      try? await recount(.random(in: 1 ... .max), in: [key.shard(among: options.shards)])
    }
  }

  private func image<Actor: DurableActor>(of actor: ActorAddress, _: Actor.Type, in path: String)
    async throws -> ActorImage
  {
    // The leader compares it with the version in force.
    let version = client == nil ? options.appVersion : .max
    var image = try await SystemBackupRuntime().offload {
      let backup = try AppBackup(path: path)
      try backup.check(isOfActors: true, appVersion: version)
      guard let image = try ActorImage(actor, in: backup) else {
        throw ReplicationError(.notDone, "\(path) does not have this actor. Use another backup")
      }
      return image
    }
    let offline = types.offline(options)
    let shared = ActorInstance<Actor>.Shared()
    image.indexed.ids = shared.indexes.indexes.map(\.id)
    if let state = image.state, types[Actor.self] != nil {
      do {
        let (decoded, loader) = try await shared.load(state, of: actor, in: offline)
        image.isOutdated = loader.hasEarlierForm(of: decoded, shared.codec)
        image.indexed.entries = shared.indexes.values(of: decoded, actor.key)
      } catch {
        throw ReplicationError(
          .incompatibleVersion,
          "its state in \(path) does not decode as \(Actor.State.self): \(error)")
      }
    }
    if let bad = shared.indexes.failures(in: image.indexed.entries).first {
      throw ActorError(bad.code, actor, .notDone, bad.reason)
    }
    for timer in image.timerInvocations where options.checksTimers {
      guard let problem = await types[Actor.self]?.problem(with: timer, in: offline) else {
        continue
      }
      throw ReplicationError(
        .incompatibleVersion, "its timer in \(path) cannot call \(timer.method): \(problem)")
    }
    return image
  }

  private func upload(_ image: ActorImage, to actor: ActorAddress, partBytes: Int) async throws {
    let calls = try await SystemBackupRuntime().offload { image.invocations(partBytes: partBytes) }
    let shard = actor.key.shard(among: options.shards)
    for (index, invocation) in calls.enumerated() {
      let start = ContinuousClock.now
      do {
        _ = try await submit(Request(actor: actor, invocation: invocation), to: shard)
        // The next call must not find the upload expired.
        if index + 1 < calls.count, .now - start > StateUpload.lifetime / 4 {
          throw ActorError(.timeout, actor, .notDone, "the upload of its state has stalled; retry")
        }
      } catch var error as ActorError where index + 1 < calls.count {
        error.outcome = .notDone
        throw error
      }
    }
  }
}
