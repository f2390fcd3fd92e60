import CycladesOperations
import CycladesPaxos
package import CycladesReplication
public import CycladesState
public import CycladesStateMachine
import CycladesTransport
import Logging

extension Replicated {
  /// Recovers the state from the data folder and takes part in the group.
  ///
  /// Returns when the log is replayed and the replica listens; a leader may not be elected yet.
  /// Call `stop()` when done, or use ``withReplica(_:_:_:)``.
  ///
  /// - Parameters:
  ///   - initial: The state before the first command, which must be the same on all founders. It
  ///     is stored when the group is founded, and ignored afterwards.
  ///   - configuration: This node and its peers.
  /// - Throws: If the folder, the address or the configuration is not usable, or if replaying the
  ///   log gives other results than were acknowledged. Nothing is left running then.
  @inlinable public static func start(
    _ initial: State, _ configuration: ReplicatedConfiguration
  ) async throws(ReplicationError) -> Replicated {
    try await start(initial, configuration, runner: CommandRunner())
  }

  @usableFromInline static func start(
    _ initial: State, _ configuration: ReplicatedConfiguration, runner: CommandRunner<State>
  ) async throws(ReplicationError) -> Replicated {
    try initial.checkInitial()
    let (starting, monitor) = try await configuration.beginStart()
    defer { monitor.endStart() }
    let (configuration, isNew) = try await starting.findingCluster()
    try configuration.checkUnsharded()
    var resolved = try await configuration.resolved()
    // Handing leadership back to a preferred node would only interrupt `whileLeading`.
    resolved.timing.returnDelay = 0
    resolved.app = AppSettings(
      version: State.appVersion, groupCount: 1,
      acceptsChangedResults: configuration.acceptsChangedResults)
    let link = ReplicaLink<State> { configuration.logger.warning("\($0)") }
    let backups = Confined(BackupSource(shardCount: 1))
    let replica = try await Replica.start(resolved, logger: configuration.logger) {
      QueryHandler(bytesMax: configuration.commandBytesMax, backups: backups.value) { _ in nil }
        .serving(
          TypedMachine(
            initial, appVersion: 1, runner: runner, skipping: configuration.skippedCommands,
            link: link, cursor: TrapReport.cursor()
          ) { configuration.logger.warning("\($0)") })
    }
    let services = NodeServices()
    _ = await replica.inspectHost { backups.value.host = $0 }
    BackupCoordinator([replica.calls], shardCount: 1).register(in: services)
    let relay = Task.detached {
      for await now in replica.leadership {
        link.leadershipChanged(leader: now.leader, token: now.token.map(FencingToken.init))
        link.events.setRemoval(now.isRemoved ? .removal : nil)
      }
      services.removeAll()
      monitor.close()
      link.finish(replica.failure)
    }
    let replicated = Replicated(
      backend: ReplicaBackend(
        node: configuration.node, replica: replica, monitor: monitor, relay: relay), link: link)
    await replicated.limitMemory(configuration)
    await monitor.attach([replica])
    monitor.register(in: services)
    replica.serveClients(ClientGateway.handler([replica.calls], replicated.coder, services))
    if isNew {
      await configuration.awaitAddition { try await replica.add(configuration.node, at: $0) }
    }
    return replicated
  }

  /// Starts a replica like ``start(_:_:)``, runs `body`, and stops the replica however `body` ends.
  @inlinable public nonisolated(nonsending) static func withReplica<Value>(
    _ initial: State, _ configuration: ReplicatedConfiguration,
    _ body: nonisolated(nonsending) (Replicated) async throws -> Value
  ) async throws -> Value {
    let replica = try await start(initial, configuration)
    do {
      let value = try await body(replica)
      await replica.stop()
      return value
    } catch {
      await replica.stop()
      throw error
    }
  }
}

extension TypedMachine: AppMachine {}

/// A built-in state that keeps a part of itself in runs, which its codec leaves out.
package protocol RunOwner {
  var runs: RunSet { get set }
  var liveByteCount: Int { get }
  var bufferedByteCount: Int { get }
  static var fold: RunFold { get }
  /// Drops what only its present reactor may use, before a copy goes to another group.
  mutating func forgetCaches()
}

extension TypedMachine: RunMachine where State: RunOwner {
  package var runs: RunSet {
    get { state.runs }
    set { amend { $0.runs = newValue } }
  }

  package var fold: RunFold { State.fold }
  package var liveByteCount: Int { state.liveByteCount + effects.byteCount }
  package var unsealedByteCount: Int { state.bufferedByteCount + effects.keyByteCount }
}

/// A `Replica` as the backend of a `Replicated`.
struct ReplicaBackend: ReplicatedBackend {
  let node: NodeID
  let replica: Replica
  let monitor: AppMonitor
  /// Passes leadership changes to the link, and ends once it has told it of the stop.
  let relay: Task<Void, Never>

  var calls: any CallSink { replica.calls }
  var executor: any TaskExecutor { replica.executor }

  func run() async throws(ReplicationError) {
    await untilOver {
      try? await replica.run()
      await relay.value
    } onStop: { [monitor] in
      monitor.beginStop()
    }
    if let failure = replica.failure { throw failure }
  }

  func stop() async {
    monitor.beginStop()
    await replica.stop()
    await relay.value
  }
}
