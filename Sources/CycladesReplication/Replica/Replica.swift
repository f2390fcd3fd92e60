import CycladesPaxos
public import CycladesTransport
public import Logging
import Synchronization

/// A replica of an application's state machine, on its own thread.
///
/// Every replica accepts commands, and a follower forwards them to the leader. Requests are
/// deduplicated, so a command is applied exactly once however often the leader changes.
///
/// Replicas continually compare digests of their replies and of `StateMachine.stateDigest`. One
/// that differs from a quorum logs that, discards its state and fetches it from a peer;
/// `AuditCounts` counts these events.
///
/// ```swift
/// let replica = try await Replica.start(configuration, logger: logger) { Counter() }
/// let reply = try await replica.propose(command)
/// await replica.stop()
/// ```
public final class Replica: Sendable {
  /// What the reactor's thread sets up, and what it leaves behind.
  private final class Shared: Sendable {
    let parts = Mutex<(core: Confined<ReplicaCore>, calls: CallQueue)?>(nil)
    /// The error that made the replica stop by itself.
    let failure = Mutex<ReplicationError?>(nil)
    let feed = LeadershipFeed()
  }

  private let thread: ReactorThread
  private let shared: Shared
  private let core: Confined<ReplicaCore>
  @usableFromInline package let calls: CallQueue
  /// Ends when the thread has finished and every caller has been told.
  private let lifetime: Task<ReplicationError?, Never>
  /// The request timeout.
  let timeout: Duration

  private init(_ thread: ReactorThread, _ shared: Shared, timeout: Duration) {
    let (core, calls) = shared.parts.withLock { $0.take()! }
    self.thread = thread
    self.shared = shared
    self.core = core
    self.calls = calls
    self.timeout = timeout
    lifetime = Task.detached {
      await thread.finished()
      let failure = shared.failure.withLock { failure in
        failure = failure ?? thread.failure.map { ReplicationError(.ioFailed, "\($0)") }
        return failure
      }
      calls.close(.stopped(by: failure))
      core.value.changes.stop()
      shared.feed.finish()
      return failure
    }
  }

  /// Recovers the machine from the data folder and takes part in the group.
  ///
  /// Returns when the log is replayed and this replica listens; a leader may not be elected yet.
  /// `machine` makes the initial state. Throws when the folder, the address or the configuration is
  /// not usable; nothing is left running then.
  public static func start(
    _ configuration: ReplicaConfiguration, logger: Logger,
    machine: @escaping @Sendable () -> any StateMachine
  ) async throws(ReplicationError) -> Replica {
    for (peer, name) in configuration.peerNames.sorted(by: { $0.key < $1.key }) {
      try ReplicationError.check(address: name, field: "peerNames[\(peer)]")
    }
    var configuration = configuration
    try configuration.resolveCredentials()
    let founders = try await configuration.resolveFounders(logger: logger)
    if let inquiry = try configuration.foundingInquiry(founders: founders) {
      let start = try await inquiry.ask(reactor: configuration.reactor, logger: logger)
      configuration.isJoining = start.isJoining
    }
    let shared = Shared()
    let thread = try configuration.startThread(logger: logger) { [configuration] reactor in
      let core = try ReplicaCore(
        configuration, founders: founders, reactor: reactor, resolver: NameResolver(reactor),
        feed: shared.feed, logger: logger, machine: machine
      ) { error in
        shared.failure.withLock { $0 = error }
        reactor.stop()
      }
      let parts = (Confined(core), CallQueue(core.calls))
      shared.parts.withLock { $0 = parts }
    }
    return Replica(thread, shared, timeout: configuration.limits.timeout)
  }

  /// Starts a replica like ``start(_:logger:machine:)``, runs `body`, and stops the replica however
  /// `body` ends.
  public nonisolated(nonsending) static func withReplica<Value>(
    _ configuration: ReplicaConfiguration, logger: Logger,
    machine: @escaping @Sendable () -> any StateMachine,
    _ body: nonisolated(nonsending) (Replica) async throws -> Value
  ) async throws -> Value {
    let replica = try await start(configuration, logger: logger, machine: machine)
    do {
      let value = try await body(replica)
      await replica.stop()
      return value
    } catch {
      await replica.stop()
      throw error
    }
  }

  /// The replica's reactor. A task that prefers it calls the replica without a lock or a thread hop,
  /// but delays all commands while it runs.
  public var executor: ReactorExecutor { thread.executor }

  /// Replicates a command and returns the machine's reply.
  ///
  /// Throws `notDone` if the command was not and will not be executed, and `unknown` if it may have
  /// been. Waits for at most ``HostLimits/timeout``. If the task is cancelled while it waits, the
  /// call ends within 100 ms, with the reply or as `unknown`.
  @inlinable @inline(__always)
  public nonisolated(nonsending) func propose(_ command: [UInt8]) async throws(ReplicationError)
    -> [UInt8]
  {
    try await ReplicaCaller.wait { calls.submit(ReplicaCall(.command, for: $0), command) }
      .withBytes { [UInt8](copying: $0) }
  }

  /// Like ``propose(_:)``, but `decode` reads the reply in place, so that the call allocates nothing.
  @inlinable @inline(__always) public nonisolated(nonsending) func propose<Value>(
    _ command: [UInt8], decode: (RawSpan) -> Value
  ) async throws(ReplicationError) -> Value {
    try await ReplicaCaller.wait { calls.submit(ReplicaCall(.command, for: $0), command) }
      .withBytes(decode)
  }

  /// Replicates several commands with one suspension, and returns the outcome of each as
  /// ``propose(_:)`` would.
  ///
  /// The commands are applied in order, but not atomically: others may come between them, and one
  /// that fails does not stop the rest.
  ///
  /// - Throws: `notDone`, with nothing proposed, beyond 1,048,576 commands or 64 MiB.
  @inlinable public nonisolated(nonsending) func propose(
    contentsOf commands: some Sequence<[UInt8]>
  ) async throws(ReplicationError) -> [Result<[UInt8], ReplicationError>] {
    var batch = ProposalBatch(expecting: commands.underestimatedCount)
    for command in commands {
      batch.append(command)
      if batch.isTooLarge { break }
    }
    return try await propose(contentsOf: batch) { [UInt8](copying: $0) }
  }

  /// Like ``propose(contentsOf:)``, without an array for each command and reply.
  @inlinable public nonisolated(nonsending) func propose<Value>(
    contentsOf batch: ProposalBatch, decode: (RawSpan) -> Value
  ) async throws(ReplicationError) -> [Result<Value, ReplicationError>] {
    let outcomes = try await batch.submit(to: [calls])
    return (0..<batch.count).map { outcomes.read($0, decode) }
  }

  /// Runs a linearizable query: the reply reflects every command that completed, on any replica,
  /// before the query was submitted.
  public nonisolated(nonsending) func read(_ query: [UInt8]) async throws(ReplicationError)
    -> [UInt8]
  {
    try await calls.perform(.leaderRead, query)
  }

  /// Runs a query on the replica that `source` selects; see ``ReadSource`` for the guarantees.
  public nonisolated(nonsending) func read(
    _ query: [UInt8], from source: ReadSource
  ) async throws(ReplicationError) -> [UInt8] {
    let kind: ReplicaCall.Kind =
      switch source {
      case .leader: .leaderRead
      case .here: .localRead
      case .hereStale: .staleRead
      }
    return try await calls.perform(kind, query)
  }

  /// The leader and this replica's fencing token, now and after each change.
  ///
  /// Each access makes a new stream. A slow subscriber gets only the latest value, and the stream
  /// ends when the replica stops. A leader that is cut off loses its token after an election
  /// timeout, and a paused one when it resumes.
  public var leadership: AsyncStream<Leadership> { shared.feed.subscribe() }

  /// The group as this replica sees it; `nil` when the replica has stopped.
  public func status() async -> GroupStatus? { await withCore { $0.host.status(of: 0) } }

  /// The log and the snapshots of this replica; `nil` when the replica has stopped.
  package func logStatus() async -> LogStatus? { await withCore { $0.host.logStatus } }

  /// Writes a snapshot of this replica's state, and returns when it is durable. A restart then
  /// restores it instead of replaying the log.
  public func takeSnapshot() async throws(ReplicationError) {
    guard let slot = await status()?.applied else { throw stopped }
    while true {
      let result = await withCore { core in
        Result { () throws(ReplicationError) in try core.host.requireSnapshot(through: slot) }
      }
      guard let result else { throw stopped }
      if try result.get() { return }
      guard (try? await Task.sleep(for: .milliseconds(5))) != nil else {
        throw ReplicationError(
          .unknown, "the task was cancelled: the snapshot may still be written")
      }
    }
  }

  /// Transfers leadership if this replica has it, stops, and returns when everything is closed.
  /// Pending calls throw.
  public func stop() async {
    beginStop()
    _ = await lifetime.value
  }

  /// Waits until the replica has stopped: by ``stop()``, because this task is cancelled, or by
  /// itself.
  ///
  /// With the package trait `ServiceLifecycle`, a graceful shutdown stops it too.
  /// - Throws: The error that made it stop by itself, such as a disk failure. It does not resume,
  ///   but a new replica may be started on its folder.
  public func run() async throws(ReplicationError) {
    await untilOver {
      _ = await lifetime.value
    } onStop: {
      self.beginStop()
    }
    if let failure { throw failure }
  }

  /// Accepts clients on the peer port.
  package func serveClients(_ handler: @escaping ClientGateway.Handler) {
    post { $0.host.serveClients(groupCount: 1, handler) }
  }

  /// The error that made the replica stop by itself, if any.
  package var failure: ReplicationError? { shared.failure.withLock { $0 } }

  var stopped: ReplicationError { .stopped(by: failure) }

  private func beginStop() {
    post { core in core.stop { [reactor = core.host.reactor] in reactor.stop() } }
  }

  /// Runs `body` on the reactor's thread; false if the replica has stopped.
  @discardableResult
  func post(_ body: @escaping @Sendable (ReplicaCore) -> Void) -> Bool {
    thread.mailbox.post { [core] _ in body(core.value) }
  }

  /// Returns the result of `body` on the reactor's thread; `nil` if the replica has stopped.
  func withCore<Value: Sendable>(
    _ body: @escaping @Sendable (ReplicaCore) -> Value
  ) async -> Value? {
    try? await thread.executor.withReactor { [core] _ in body(core.value) }
  }
}

extension ReplicaHost {
  /// See `Snapshots.require`.
  fileprivate func requireSnapshot(through slot: Slot) throws(ReplicationError) -> Bool {
    if isStopping { throw .stopped(by: failure) }
    guard let replica = member(0), replica.core.applied >= slot else {
      throw ReplicationError(.notDone, "this replica has no state: it is not a member of the group")
    }
    return try snapshots.require(0, through: slot, now: now)
  }
}
