import CycladesOperations
public import CycladesReplicated
import CycladesReplication
import CycladesState
import CycladesTransport
public import Distributed
import FoundationEssentials
package import Logging

#if ServiceLifecycle
  public import ServiceLifecycle
#endif

/// One node of a cluster of ``DurableActor``s, or a client of it.
///
/// ```swift
/// let cluster = try await ActorCluster.start(configuration, actors: [Cart.self])
/// let count = try await cluster.actor(Cart.self, "alice").add("tea")
/// await cluster.stop()
/// ```
///
/// An actor runs at the leader of its key's shard, and any node calls any actor.
public final class ActorCluster: Sendable, DistributedActorSystem {
  /// What holds the shards: nodes, or memory.
  package struct Backend: Sendable {
    var sharded: Sharded<ActorShard>?
    var stop: @Sendable () async -> Void = {}
    /// Returns when the reactors have ended; `nil` if their owner calls `abandon`.
    var finished: (@Sendable () async -> Void)?
  }

  /// The ID of this node; 0 for a client.
  public let node: NodeID
  let options: ActorOptions
  let types: ActorTypes
  /// Each has every *n*th group.
  let runtimes: [RuntimeHandle]
  let backend: Backend
  /// Takes the place of the runtimes in a client.
  let client: ActorClient?
  /// `nil` without data folders.
  let releaseCheck: ReleaseCheck?
  /// Replaces the wall clock.
  let clock: (@Sendable () -> Date)?
  let tasks: TaskEnvironment
  let watches = WatchHub()
  let completeIndexes = CompleteIndexes()
  /// `memoryBytesMax`, or its default.
  let memoryBudget: Int
  private let memory: MemoryLimit?
  private let alarms = StorageBudget.Alarms()
  /// Ends when every caller has been told of the stop, and the release check has ended.
  private let lifetime: Task<Void, Never>?

  init(
    node: NodeID, _ types: ActorTypes, _ options: ActorOptions, _ runtimes: [RuntimeHandle],
    _ backend: Backend, executor: any TaskExecutor = MethodExecutor.shared,
    client: ActorClient? = nil, releaseCheck: ReleaseCheck? = nil,
    clock: (@Sendable () -> Date)? = nil, tasks: TaskEnvironment = .system
  ) {
    self.tasks = tasks
    self.releaseCheck = releaseCheck
    self.clock = clock
    self.client = client
    memoryBudget = runtimes.isEmpty ? 0 : options.memoryBudget
    memory = options.storedBytesMax.map {
      MemoryLimit(bytesMax: $0, node: node, shards: options.shards)
    }
    (self.node, self.types, self.options) = (node, types, options)
    (self.runtimes, self.backend) = (runtimes, backend)
    lifetime = backend.finished.map { finished in
      Task.detached {
        let scans = releaseCheck.map { check in
          Task.detached(priority: .utility) { await check.run() }
        }
        await finished()
        scans?.cancel()
        for runtime in runtimes { runtime.abandon() }
        // A scan reads and writes the data folder, which the caller of `stop` may move or reopen.
        await scans?.value
      }
    }
    let draining = Lock<Set<UInt32>>([])
    for (index, runtime) in runtimes.enumerated() {
      runtime.post {
        $0.drains = ShardDrains(sharing: draining)
        for type in types.all {
          $0.methodNames.current[type.name] = Set(type.methodNames.values)
          for (name, earlier) in type.earlierNames {
            $0.methodNames.renamed.byType[type.name, default: []].insert(Set(earlier + [name]))
          }
        }
        for type in types.all where !type.indexes.isEmpty {
          $0.indexes[ExactString(type.name)] = type.indexes
        }
        for type in types.all where type.retryPolicy != ActorRetryPolicy() {
          $0.retryPolicies[type.name] = type.retryPolicy
        }
        $0.outdatedStates = releaseCheck?.outdated
        $0.memory = self.memory
        $0.budget = StorageBudget(
          options, nodeBytes: self.memoryBudget, reactorCount: runtimes.count, alarms: self.alarms,
          hasDisk: releaseCheck != nil)
        $0.start(index, of: runtimes, types.kinds, on: executor) { await self.perform($0) }
      }
    }
  }

  /// For a simulation, which runs methods on its `executor` and calls `abandon` after a crash.
  package convenience init(
    simulating access: any ShardAccess<ActorShard>, _ types: ActorTypes, _ options: ActorOptions,
    executor: any TaskExecutor, logger: Logger, sleep: @escaping @Sendable (Duration) async -> Void
  ) {
    let runtime = ActorRuntime(access, options, commandBytesMax: 16 << 20, logger: logger)
    let (runtimes, reactor) = ([RuntimeHandle(runtime)], Confined(access.reactor))
    self.init(
      node: access.node, types, options, runtimes, Backend(), executor: executor,
      releaseCheck: ReleaseCheck(types, options, runtimes, logger: logger),
      clock: { Date(timeIntervalSince1970: Double(reactor.value.wallClockMilliseconds) / 1000) },
      tasks: TaskEnvironment(executor: executor, sleep: sleep))
  }

  func runtime(of shard: Int) -> RuntimeHandle { runtimes.owner(of: shard) }

  /// As far as this node or client knows.
  var layout: ShardLayout { client?.leaders.layout ?? runtimes[0].layout.current }

  /// Divides the shards among the reactors that seem to lead them, so that each gets one request. Before all
  /// nodes run this release, each shard gets its own.
  func shardsByLeader() async -> [[UInt32]] {
    let all = Array(0..<UInt32(options.shards))
    var leaders = client?.leaders.byShard
    if client == nil {
      // One group needs no hop to its reactor.
      if layout.groupCount == 1 { return [all] }
      leaders = await leadersOfShards()
    }
    guard let leaders else { return all.map { [$0] } }
    return Dictionary(grouping: all) { leaders[Int($0)] }.values.sorted { $0[0] < $1[0] }
  }

  /// By shard, the node to which this one sends its calls; `nil` before all nodes run this release.
  func leadersOfShards() async -> [UInt32]? {
    var leaders = [UInt32](repeating: 0, count: options.shards)
    for runtime in runtimes {
      let own = await runtime.call { runtime in
        runtime.access.usesLatestFormats
          ? runtime.shards.map { ($0, runtime.calls?.route(to: $0)) } : nil
      }
      guard let own = own ?? nil else { return nil }
      for (shard, leader) in own { leaders[Int(shard)] = leader?.rawValue ?? 0 }
    }
    return leaders
  }

  package func abandon() { for runtime in runtimes { runtime.abandon() } }

  /// Recovers this node's actors from its data folder and takes part in the cluster.
  ///
  /// Returns when the node listens; calls wait for leaders. A node that `isJoining` adds itself to
  /// the cluster, and returns when it holds its shards.
  ///
  /// - Parameters:
  ///   - configuration: This node and its peers.
  ///   - actors: The types of actors; the same on all nodes.
  ///   - options: The layout, timeouts and limits.
  /// - Throws: As `Sharded.start` and `Sharded.add` do; `badConfiguration` for a method that cannot
  ///   be called, and `incompatibleVersion` if this release is new to the folder and cannot read a
  ///   stored type, state or timer. Nothing is left running then.
  public static func start(
    _ configuration: ReplicatedConfiguration, actors: [any DurableActor.Type],
    options: ActorOptions = ActorOptions()
  ) async throws(ReplicationError) -> ActorCluster {
    let options = options.completed(by: configuration)
    let types = try ActorTypes(actors, options)
    try await types.checkMethods()
    for type in types.all where !type.unlistedReads.isEmpty {
      configuration.logger.notice(
        "these methods store an actor that does not exist yet; list reads in `readOnlyMethods`",
        metadata: ["type": "\(type.name)", "methods": "\(type.unlistedReads)"])
    }
    let (starting, monitor) = try await configuration.beginStart()
    defer { monitor.endStart() }
    // Here, so that the node waits for its shards only once it can run their actors.
    let (configuration, isNew) = try await starting.findingCluster()
    var versioned = configuration
    versioned.appVersion = options.appVersion
    versioned.holdsAppVersion = options.checksRelease && options.appVersion > 1
    let sharded = try await Sharded.start(
      ActorShard(), shards: options.shards, replicationFactor: options.replicationFactor,
      versioned)
    let runtimes: [RuntimeHandle]
    let check: ReleaseCheck
    do {
      runtimes = try await sharded.attach {
        .init(
          ActorRuntime(
            $0, options, commandBytesMax: configuration.commandBytesMax,
            logger: configuration.logger))
      }
      check = ReleaseCheck(types, options, runtimes, logger: configuration.logger)
      await check.awaitLastWrites(in: configuration.directory)
      try await check.admit(in: configuration.directory)
    } catch {
      await sharded.stop()
      throw error
    }
    let backend = Backend(sharded: sharded, stop: sharded.stop, finished: sharded.finished)
    let cluster = ActorCluster(
      node: configuration.node, types, options, runtimes, backend, releaseCheck: check)
    monitor.attach(actors: ActorSampler(cluster))
    sharded.services.register(.actors) { request throws(ReplicationError) in
      try await cluster.answer(client: request)
    }
    cluster.serveArchivers(sharded.services)
    if isNew {
      await configuration.awaitAddition { _ in try await sharded.addItself(configuration) }
    }
    guard configuration.isJoining, !isNew else { return cluster }
    do {
      try await sharded.addItself(configuration)
    } catch {
      await cluster.stop()
      throw error
    }
    return cluster
  }

  func memoryError(of actor: ActorAddress) -> ActorError {
    let disk = alarms.fullNode(own: node).map { "the disk of node \($0) is full" }
    let cause =
      disk == nil && memory != nil
      ? memory!.refusal : (disk ?? "a node's disk was full") + "; delete data, or enlarge it"
    return ActorError(.memoryLimit, actor, .notDone, "there is no room to store more: \(cause)")
  }

  // MARK: Actors

  /// A reference to an actor, which need not be stored yet. Making one costs no message.
  ///
  /// A key has at most 1,024 bytes. Calls throw an ``ActorError``, or the `Codable` error that the
  /// method threw.
  public func actor<Actor: DurableActor>(_ type: Actor.Type, _ key: String) -> Actor {
    // `resolve` never throws.
    try! Actor.resolve(
      id: ActorAddress(type: types[type]?.name ?? Actor.typeName, key: key), using: self)
  }

  /// Deletes an actor's state, timers and the results of its idempotency keys, in turn with its calls. It
  /// runs none of the actor's code, so it also works for a state that no longer decodes.
  ///
  /// - Parameters:
  ///   - type: The type of the actor.
  ///   - key: Its key.
  ///   - discardingMessages: Whether its waiting and set-aside messages are lost too. Otherwise
  ///     they run on a new state.
  public func delete<Actor: DurableActor>(
    _ type: Actor.Type, _ key: String, discardingMessages: Bool = false
  ) async throws {
    _ = try await call(
      ActorAddress(type: Actor.typeName, key: key),
      discardingMessages ? .deletionWithMessages : .deletion, CallRecorder.current)
  }

  // MARK: Nodes

  /// The nodes of the cluster, in ascending order.
  public func nodes() async throws(ReplicationError) -> [NodeID] {
    if let client { return try await client.nodes(.nodes) }
    return try await backend.sharded?.nodes() ?? [node]
  }

  /// Moves a node's shards to the others and removes it for good. It may be dead, or be this one.
  /// Throws as `Sharded.remove` does.
  public func remove(_ node: NodeID) async throws(ReplicationError) {
    if let client {
      try await client.nodes(.remove(node))
      return
    }
    guard let sharded = backend.sharded else {
      throw ReplicationError(.notDone, "only a cluster with data folders has nodes (not done)")
    }
    try await sharded.remove(node)
  }

  /// Removes this node from the cluster for good, and stops it.
  public func leave() async throws(ReplicationError) {
    guard client == nil else {
      throw ReplicationError(
        .notDone, "a client is no node, so it cannot leave: call stop() (not done)")
    }
    try await remove(node)
    await stop()
  }

  /// Waits until this node has stopped: by ``stop()``, because this task is cancelled, or by itself.
  /// With the package trait `ServiceLifecycle`, a graceful shutdown stops it too.
  ///
  /// - Throws: The error that made it stop by itself.
  public func run() async throws(ReplicationError) {
    try await backend.sharded?.run()
    await untilOver {
      await lifetime?.value
    } onStop: { [backend] in
      Task { await backend.stop() }
    }
  }

  /// Hands this node's actors over and stops it. It stays in the cluster. A client disconnects.
  ///
  /// Running methods, and the calls that this node has made, get ``ActorOptions/drainTimeout`` to finish.
  /// Then the methods are cancelled and run again elsewhere, and the calls throw.
  public func stop() async {
    await backend.stop()
    await lifetime?.value
  }
}

#if ServiceLifecycle
  /// A node as a service. List it in the service group before its users.
  extension ActorCluster: Service {}
#endif
