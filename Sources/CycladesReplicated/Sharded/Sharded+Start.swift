import CycladesOperations
import CycladesPaxos
import CycladesReplication
public import CycladesState
public import CycladesStateMachine
import Logging

extension Sharded {
  /// Recovers this node's shards from its data folder and takes part in the cluster.
  ///
  /// Returns when the log is replayed and the node listens; leaders may not be elected yet. Call
  /// ``stop()`` when done, or use ``withNode(_:shards:replicationFactor:_:_:)``.
  ///
  /// - Parameters:
  ///   - initial: The state of each shard before its first command; the same on all founders. It is
  ///     stored when the cluster is founded, and ignored afterwards.
  ///   - shards: The number of shards, from 1 to 1024. The same on all nodes, and never changed.
  ///   - replicationFactor: The nodes that hold each shard, from 1 to 9, or all nodes while there
  ///     are fewer. The same on all nodes, and never changed.
  ///   - configuration: This node and its peers.
  /// - Throws: `badConfiguration`, naming the field, if the data folder or the cluster that its
  ///   peers run has other settings. `incompatibleVersion` if replaying the log gives other results
  ///   than were acknowledged. Nothing is left running after any error.
  @inlinable public static func start(
    _ initial: State, shards: Int, replicationFactor: Int = 3,
    _ configuration: ReplicatedConfiguration
  ) async throws(ReplicationError) -> Sharded {
    try await start(initial, shards, replicationFactor, configuration, runner: CommandRunner())
  }

  @usableFromInline static func start(
    _ initial: State, _ shards: Int, _ replicationFactor: Int,
    _ configuration: ReplicatedConfiguration, runner: CommandRunner<State>
  ) async throws(ReplicationError) -> Sharded {
    try initial.checkInitial()
    let (starting, monitor) = try await configuration.beginStart()
    defer { monitor.endStart() }
    let (configuration, isNew) = try await starting.findingCluster()
    let resolved = try await configuration.resolved()
    let logger = configuration.logger
    let isOfActors = State.self is any RunOwner.Type
    /// Actors take the layout of a cluster that exists.
    func settings(_ founders: [NodeID], like existing: ShardSettings?) throws(ReplicationError)
      -> ShardSettings
    {
      let settings = ShardSettings(
        shards: shards, replicationFactor: replicationFactor, founders: founders,
        sharesGroups: isOfActors && existing?.sharesGroups ?? configuration.sharesGroups)
      try settings.validate()
      return settings
    }
    let stored = try HostConfiguration.stored(in: configuration.directory)
    var founders = configuration.founders ?? stored?.founders
    var announcement = configuration.search?.announcement
    if founders == nil, stored == nil, configuration.isJoining {
      _ = try settings([configuration.node], like: nil)
      let start = try await resolved.askPeers(logger: logger)
      announcement = start.announcement
      founders = start.founders
    }
    var agreed = try settings(
      founders ?? Array(configuration.peers.keys),
      like: announcement.flatMap(ShardSettings.init)
        ?? stored.flatMap { ShardSettings(fingerprint: $0.initialState, founders: []) })
    if let announcement { try agreed.check(joining: announcement) }

    func prepareHost() async throws(ReplicationError) -> HostConfiguration {
      var host = try agreed.applied(
        to: resolved.host(founders: agreed.founders),
        appVersion: configuration.appVersion ?? State.appVersion,
        acceptsChangedResults: configuration.acceptsChangedResults)
      host.app?.holdVersion(configuration.holdsAppVersion)
      if let inquiry = try agreed.foundingInquiry(host, names: configuration.peers) {
        host.isJoining = try await inquiry.ask(reactor: resolved.reactor, logger: logger).isJoining
      }
      return host
    }
    let mayAdapt = isOfActors && announcement == nil
    if mayAdapt, configuration.isJoining,
      let other = await agreed.adapted(toPeersOf: resolved, logger: logger)
    {
      agreed = other
    }
    let host: HostConfiguration
    do { host = try await prepareHost() } catch {
      guard mayAdapt, let other = await agreed.adapted(toPeersOf: resolved, logger: logger) else {
        throw error
      }
      agreed = other
      host = try await prepareHost()
    }
    let layout = KnownLayout(agreed.foundingLayout)
    // Actors have no events or leaderships for tasks.
    let replicas = (0..<(isOfActors ? 0 : shards)).map { shard in
      ReplicaEvents { logger.warning("\($0)", metadata: ["group": "\(shard)"]) }
    }
    let threads = try ShardThread<State>.start(
      count: configuration.reactors, resolved, host, logger: logger
    ) { [agreed] reactor, host, siblings, onFailure in
      try ShardNode(
        initial, agreed, host, addresses: configuration.peers,
        skipping: configuration.skippedCommands, runner: runner, replicas: replicas,
        siblings: siblings, layout: layout, registration: configuration.registration,
        evictionGrace: configuration.evictionGrace, reactor: reactor,
        resolver: NameResolver(reactor), logger: logger, onFailure: onFailure)
    }
    await monitor.attach(threads)
    let sharded = Sharded(
      node: configuration.node, agreed, threads, monitor, layout, replicas: replicas)
    await sharded.limitMemory(configuration)
    if isNew {
      await configuration.awaitAddition { _ in try await sharded.addItself(configuration) }
    }
    return sharded
  }

  /// Starts a node like ``start(_:shards:replicationFactor:_:)``, runs `body`, and stops the node
  /// however `body` ends.
  @inlinable public nonisolated(nonsending) static func withNode<Value>(
    _ initial: State, shards: Int, replicationFactor: Int = 3,
    _ configuration: ReplicatedConfiguration,
    _ body: nonisolated(nonsending) (Sharded) async throws -> Value
  ) async throws -> Value {
    let node = try await start(
      initial, shards: shards, replicationFactor: replicationFactor, configuration)
    do {
      let value = try await body(node)
      await node.stop()
      return value
    } catch {
      await node.stop()
      throw error
    }
  }
}

extension ShardSettings {
  /// For a node with a blank folder whose peers run a cluster that differs only in its layout: those settings.
  func adapted(toPeersOf replica: ReplicaConfiguration, logger: Logger) async -> ShardSettings? {
    let other = with(sharedGroups: !sharesGroups)
    guard other.sharesGroups != sharesGroups, let host = try? replica.host(founders: founders),
      (try? HostConfiguration.incarnation(ofBlank: host.directory)) != nil,
      let peers = try? await host.foundingsOfPeers(reactor: replica.reactor, logger: logger)
    else { return nil }
    return peers.contains { $0.isRunning && $0.initialState == other.fingerprint } ? other : nil
  }
}
