package import CycladesOperations
public import CycladesPaxos
import CycladesReplication
public import CycladesState
public import CycladesStateMachine
import CycladesTransport

#if ServiceLifecycle
  public import ServiceLifecycle
#endif

/// One node of a state that is split into shards, each replicated by a Paxos group of its own.
///
/// Every shard is an independent copy of `State`, and holds the keys that hash to it. A
/// consistent-hash ring places the shards on the nodes, and they move when nodes join and leave.
/// Any node serves any key.
///
/// ```swift
/// let bank = try await Sharded.start(Bank(), shards: 64, configuration)
/// try await bank.propose(.open("alice", deposit: 100), key: "alice")
/// let balance = try await bank.read(key: "alice") { $0.accounts["alice"] }
/// ```
public final class Sharded<State: ReplicatedState>: Sendable {
  /// The ID of this node.
  public let node: NodeID
  /// Each has every *n*th shard.
  let threads: [ShardThread<State>]
  @usableFromInline let sinks: [any CallSink]
  private let settings: ShardSettings
  @usableFromInline let coder = CommandCoder<State>()
  /// Of this node's replicas, by shard.
  let replicas: [ReplicaEvents]
  package let services = NodeServices()
  let monitor: AppMonitor

  init(
    node: NodeID, _ settings: ShardSettings, _ threads: [ShardThread<State>], _ monitor: AppMonitor,
    _ layout: KnownLayout, replicas: [ReplicaEvents]
  ) {
    self.replicas = replicas
    self.node = node
    self.settings = settings
    self.threads = threads
    self.monitor = monitor
    sinks =
      settings.sharesGroups ? [ShardRouter(threads.map(\.queue), layout)] : threads.map(\.queue)
    BackupCoordinator(sinks, shardCount: settings.shards).register(in: services)
    monitor.register(in: services)
    let clients = ClientGateway.handler(sinks, coder, services)
    for thread in threads {
      thread.post { $0.host.serveClients(groupCount: settings.shards, clients) }
    }
    Task.detached { [services] in
      let failure = await threads[0].finished()
      services.removeAll()
      for replica in replicas { replica.finish(failure) }
      monitor.beginStop()
      for thread in threads { await thread.finished() }
      monitor.close()
    }
  }

  // MARK: Shards

  /// The indices of all shards.
  public var shards: Range<Int> { 0..<settings.shards }

  /// The shard of a key: the XXH3-64 hash (seed 0) of its UTF-8 bytes, modulo the number of shards.
  /// This function never changes.
  public func shard(of key: String) -> Int { settings.shard(of: key) }

  /// The members and the leader of every shard, by index, as the leaders report them.
  ///
  /// It waits up to four election timeouts for shards that have no leader.
  public func status() async throws(ReplicationError) -> [ShardStatus] {
    let parts = await withTaskGroup(of: Result<[ShardStatus], ReplicationError>.self) { group in
      for thread in threads {
        group.addTask {
          do throws(ReplicationError) {
            return .success(
              try await thread.call { node, done in node.status { done(.success($0)) } })
          } catch {
            return .failure(error)
          }
        }
      }
      return await group.reduce(into: []) { $0.append($1) }
    }
    var all: [ShardStatus] = []
    for part in parts { all += try part.get() }
    return all.sorted { $0.shard < $1.shard }
  }

  @usableFromInline func group(of shard: Int) throws(ReplicationError) -> UInt32 {
    guard shards.contains(shard) else {
      throw ReplicationError(.notDone, "`shard` is \(shard), but must be in \(shards) (not done)")
    }
    return UInt32(shard)
  }

  @inlinable func sink(of shard: Int) -> any CallSink { sinks[shard % sinks.count] }

  // MARK: Executors

  /// The node's first event loop, which by default is its only one. A task that prefers it calls its
  /// shards without a lock or a thread hop, but delays their commands while it runs.
  public var executor: any TaskExecutor { threads[0].executor }

  /// The event loop of a key's shard, on a node with several ``ReplicatedConfiguration/reactors``.
  public func executor(for key: String) -> any TaskExecutor {
    threads[shard(of: key) % threads.count].executor
  }

  // MARK: Commands

  /// Applies a command exactly once to the shard of a key, and returns its output.
  ///
  /// - Throws: The state's `Failure` if `apply` threw it. A `ReplicationError` with the code
  ///   `notDone` if the command was not and will not be applied, or `unknown` if it may be. An
  ///   `UndecodableReplyError` if it was applied but its output was lost.
  @discardableResult
  @inlinable @inline(__always) public nonisolated(nonsending) func propose(
    _ command: State.Command, key: String
  )
    async throws -> State.Output
  {
    try await propose(command, shard: shard(of: key))
  }

  /// Like ``propose(_:key:)``, for a shard by its index.
  @discardableResult
  @inlinable @inline(__always) public nonisolated(nonsending) func propose(
    _ command: State.Command, shard: Int
  )
    async throws -> State.Output
  {
    try await coder.propose(command, group: group(of: shard), in: sink(of: shard))
  }

  /// Submits several commands at once, each to the shard of its key, and returns what
  /// ``propose(_:key:)`` would have returned or thrown for each.
  ///
  /// A shard applies its commands in order, but not atomically: others may come between them, and
  /// one that fails does not stop the rest.
  ///
  /// - Throws: `notDone`, with nothing proposed, beyond 1,048,576 commands or 64 MiB.
  @inlinable public nonisolated(nonsending) func propose(
    contentsOf commands: some Sequence<State.Command>, keyedBy key: (State.Command) -> String
  ) async throws(ReplicationError) -> [Result<State.Output, any Error>] {
    try await coder.propose(contentsOf: commands, in: sinks) { UInt32(shard(of: key($0))) }
  }

  /// Like ``propose(contentsOf:keyedBy:)``, for commands with one key.
  @inlinable public nonisolated(nonsending) func propose(
    contentsOf commands: some Sequence<State.Command>, key: String
  ) async throws(ReplicationError) -> [Result<State.Output, any Error>] {
    try await propose(contentsOf: commands, shard: shard(of: key))
  }

  /// Like ``propose(contentsOf:keyedBy:)``, for one shard by its index.
  @inlinable public nonisolated(nonsending) func propose(
    contentsOf commands: some Sequence<State.Command>, shard: Int
  ) async throws(ReplicationError) -> [Result<State.Output, any Error>] {
    let group = try group(of: shard)
    return try await coder.propose(contentsOf: commands, in: sinks) { _ in group }
  }

  // MARK: Reads

  /// Reads the shard of a key linearizably: it reflects every command that completed, on any node,
  /// before this call.
  ///
  /// If this node holds the shard, `body` runs on the node's thread, so keep it short. Otherwise
  /// the node fetches the shard's **whole state** from its leader, and throws `notDone` if that
  /// exceeds ``ReplicatedConfiguration/commandBytesMax``. ``query(_:key:)`` avoids the copy.
  @inlinable @inline(__always) public nonisolated(nonsending) func read<Value: Sendable>(
    key: String, _ body: @escaping @Sendable (State) -> Value
  ) async throws(ReplicationError) -> Value {
    try await read(shard: shard(of: key), body)
  }

  /// Like ``read(key:_:)``, for a shard by its index. Reads of different shards see different
  /// moments.
  @inlinable @inline(__always) public nonisolated(nonsending) func read<Value: Sendable>(
    shard: Int, _ body: @escaping @Sendable (State) -> Value
  ) async throws(ReplicationError) -> Value {
    let group = try group(of: shard)
    return try await TypedRead(.ofState(body)).perform(
      .localRead, group: group, in: sink(of: shard)
    ) {
      copy throws(ReplicationError) in .some(body(try state(in: copy, of: shard)))
    }
  }

  @usableFromInline func state(in copy: AnyObject, of shard: Int) throws(ReplicationError) -> State
  {
    do {
      return try (copy as! FetchedState<State>).state()
    } catch {
      throw ReplicationError(
        .notDone,
        "shard \(shard) was not read (not done): its leader's state does not decode as "
          + "\(State.self): \(error). Run compatible releases of the app on all nodes")
    }
  }

  // MARK: Stopping

  /// Waits until this node has stopped: by ``stop()``, because this task is cancelled, or by
  /// itself. With the package trait `ServiceLifecycle`, a graceful shutdown stops it too.
  ///
  /// - Throws: The error that made it stop by itself.
  public func run() async throws(ReplicationError) {
    await untilOver {
      for thread in threads { await thread.finished() }
      monitor.close()
    } onStop: { [threads, monitor] in
      monitor.beginStop()
      for thread in threads { thread.beginStop() }
    }
    for thread in threads { if let failure = await thread.finished() { throw failure } }
  }

  /// Hands this node's leaderships over, stops it, and returns when everything is closed. Pending
  /// calls throw. The node stays in the cluster, and its shards stay planned on it.
  ///
  /// Its shards get snapshots first, so that its next start replays none of their commands.
  public func stop() async {
    monitor.beginStop()
    for thread in threads { thread.beginStop() }
    for thread in threads { await thread.finished() }
    monitor.close()
  }
}

extension Sharded where State: QueryableState {
  /// Has the leader of a key's shard answer a query, linearizably. Only the query and its answer
  /// cross the network.
  public nonisolated(nonsending) func query(_ query: State.Query, key: String)
    async throws(ReplicationError)
    -> State.Answer
  {
    try await self.query(query, shard: shard(of: key))
  }

  /// Like ``query(_:key:)``, for a shard by its index.
  public nonisolated(nonsending) func query(_ query: State.Query, shard: Int)
    async throws(ReplicationError) -> State.Answer
  {
    try await State.ask(query, of: group(of: shard), in: sink(of: shard))
  }
}

#if ServiceLifecycle
  /// A node as a service: `run` returns on graceful shutdown, and throws if the node fails.
  ///
  /// List it in the service group before its users, because services shut down in reverse order.
  extension Sharded: Service {}
#endif
