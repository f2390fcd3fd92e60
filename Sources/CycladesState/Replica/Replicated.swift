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
  private let coder = CommandCoder<State>()

  package init(backend: any ReplicatedBackend, link: ReplicaLink<State>) {
    self.backend = backend
    self.link = link
  }

  /// The ID of this replica.
  public var node: NodeID { backend.node }

  /// Replicates a command, applies it exactly once, and returns its output. Any replica accepts it.
  ///
  /// - Throws: The state's `Failure` if `apply` threw it. A `ReplicationError` with the code
  ///   `notDone` if the command was not and will not be applied, or `unknown` if it may be. An
  ///   ``UndecodableReplyError`` if it was applied but its output was lost.
  @discardableResult
  public func propose(_ command: State.Command) async throws -> State.Output {
    try coder.output(from: await backend.propose(coder.encode(command)))
  }

  /// Reads the state linearizably: it reflects every command that completed, on any replica, before
  /// this call.
  ///
  /// `body` runs on this replica's thread and delays its commands, so keep it short.
  public func read<Value: Sendable>(
    _ body: @escaping @Sendable (State) -> Value
  ) async throws(ReplicationError) -> Value {
    try await read(isStale: false) { body($0.state) }
  }

  /// Reads this replica's state without asking the leader. It works without a quorum, but may miss
  /// any number of recent commands.
  public func readStale<Value: Sendable>(
    _ body: @escaping @Sendable (State) -> Value
  ) async throws(ReplicationError) -> Value {
    try await read(isStale: true) { body($0.state) }
  }

  /// The app version that the group has reached, read linearizably; see
  /// ``ReplicatedState/appVersion``.
  public func appVersion() async throws(ReplicationError) -> Int {
    try await read(isStale: false) { $0.appVersion }
  }

  func read<Value: Sendable>(
    isStale: Bool, _ body: @escaping @Sendable (TypedMachine<State>) -> Value
  ) async throws(ReplicationError) -> Value {
    try await link.read(body) { try await backend.read($0, isStale: isStale) }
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
