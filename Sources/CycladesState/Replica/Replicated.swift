public import CycladesPaxos
public import CycladesStateMachine

/// One replica of a ``ReplicatedState``.
///
/// ```swift
/// let bank = Replicated.inMemory(Bank())  // or Replicated.start, of CycladesReplicated
/// try await bank.propose(.open("alice", deposit: 100))
/// let balance = try await bank.read { $0.accounts["alice"] }
/// ```
public final class Replicated<State: ReplicatedState>: Sendable {
  package let backend: any ReplicatedBackend
  package let link: ReplicaLink<State>
  @usableFromInline let calls: any CallSink
  @usableFromInline package let coder = CommandCoder<State>()

  package init(backend: any ReplicatedBackend, link: ReplicaLink<State>) {
    self.backend = backend
    self.link = link
    calls = backend.calls
  }

  /// The ID of this replica.
  public var node: NodeID { backend.node }

  /// The replica's event loop. A task that prefers it calls the replica without a lock or a thread
  /// hop, but delays all commands while it runs. A replica in memory has the global executor.
  public var executor: any TaskExecutor { backend.executor }

  /// Replicates a command, applies it exactly once, and returns its output. Any replica accepts it.
  ///
  /// - Throws: The state's `Failure` if `apply` threw it. A `ReplicationError` with the code
  ///   `notDone` if the command was not and will not be applied, or `unknown` if it may be. An
  ///   ``UndecodableReplyError`` if it was applied but its output was lost.
  @discardableResult @inlinable @inline(__always)
  public nonisolated(nonsending) func propose(_ command: State.Command) async throws -> State.Output
  {
    try await coder.propose(command, in: calls)
  }

  /// Replicates several commands with one suspension, and returns what ``propose(_:)`` would have
  /// returned or thrown for each.
  ///
  /// The commands are applied in order, but not atomically: others may come between them, and one
  /// that fails does not stop the rest.
  ///
  /// - Throws: `notDone`, with nothing proposed, beyond 1,048,576 commands or 64 MiB.
  @inlinable public nonisolated(nonsending) func propose(
    contentsOf commands: some Sequence<State.Command>
  ) async throws(ReplicationError) -> [Result<State.Output, any Error>] {
    try await coder.propose(contentsOf: commands, in: [calls]) { _ in 0 }
  }

  /// Reads the state linearizably: it reflects every command that completed, on any replica, before
  /// this call.
  ///
  /// `body` runs on this replica's thread and delays its commands, so keep it short.
  @inlinable @inline(__always) public nonisolated(nonsending) func read<Value: Sendable>(
    _ body: @escaping @Sendable (State) -> Value
  ) async throws(ReplicationError) -> Value {
    try await TypedRead(.ofState(body)).perform(.localRead, in: calls)
  }

  /// Reads this replica's state without asking the leader. It works without a quorum, but may miss
  /// any number of recent commands.
  @inlinable @inline(__always) public nonisolated(nonsending) func readStale<Value: Sendable>(
    _ body: @escaping @Sendable (State) -> Value
  ) async throws(ReplicationError) -> Value {
    try await TypedRead(.ofState(body)).perform(.staleRead, in: calls)
  }

  /// The app version that the group has reached, read linearizably; see
  /// ``ReplicatedState/appVersion``.
  public func appVersion() async throws(ReplicationError) -> Int {
    try await read(isStale: false) { $0.appVersion }
  }

  package func read<Value: Sendable>(
    isStale: Bool, _ body: @escaping @Sendable (StateView<State>) -> Value
  ) async throws(ReplicationError) -> Value {
    try await TypedRead(.ofView(body)).perform(isStale ? .staleRead : .localRead, in: calls)
  }

  /// Waits until the replica has stopped: by ``stop()``, because this task is cancelled, or by
  /// itself.
  ///
  /// With the package trait `ServiceLifecycle`, a graceful shutdown stops it too.
  /// - Throws: The error that made it stop by itself.
  public func run() async throws(ReplicationError) { try await backend.run() }

  /// Stops the replica, and returns when it has. Pending calls throw, and streams end.
  ///
  /// A replica with a data folder first writes a snapshot, so that its next start replays nothing.
  public func stop() async { await backend.stop() }
}
