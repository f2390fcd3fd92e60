public import CycladesPaxos
public import CycladesTransport
public import Logging
import Synchronization

/// A replica of an application's state machine, on its own thread.
///
/// Every replica accepts commands, and a follower forwards them to the leader. Requests are
/// deduplicated, so a command is applied exactly once however often the leader changes.
///
/// Replicas continually compare digests of their replies and of ``StateMachine/stateDigest``. One
/// that differs from a quorum logs that, discards its state and fetches it from a peer;
/// ``AuditCounts`` counts these events.
///
/// ```swift
/// let replica = try await Replica.start(configuration, logger: logger) { Counter() }
/// let reply = try await replica.propose(command)
/// await replica.stop()
/// ```
public final class Replica: Sendable {
  private let thread: ReactorThread
  private let core: ReplicaCoreReference
  private let timeout: Duration

  private init(_ thread: ReactorThread, _ core: ReplicaCoreReference, timeout: Duration) {
    self.thread = thread
    self.core = core
    self.timeout = timeout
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
    guard let address = configuration.peers[configuration.node] else {
      throw ReplicationError(
        .badConfiguration, "node \(configuration.node) is not in the list of peers")
    }
    var host = HostConfiguration(
      cluster: configuration.cluster, node: configuration.node, peers: configuration.peers,
      peerListen: configuration.listen ?? address, directory: configuration.directory,
      groups: [
        GroupConfiguration(
          id: 0, members: configuration.founders, acceptances: configuration.acceptances)
      ])
    host.timing = configuration.timing
    host.limits = configuration.limits
    host.lease = configuration.lease
    host.isJoining = configuration.isJoining
    let hostConfiguration = host
    let reference = ReplicaCoreReference()
    do {
      var reactor = ReactorConfiguration()
      reactor.frameTLS = configuration.tls
      let thread = try ReactorThread.start(
        name: "replica-\(configuration.node)", configuration: reactor, logger: logger
      ) { reactor in
        let host = try ReplicaHost(hostConfiguration, reactor: reactor, logger: logger) { _ in
          machine()
        }
        try host.start()
        reference.core = ReplicaCore(host) { [weak reference] error in
          reference?.failure.withLock { $0 = error }
          reactor.stop()
        }
      }
      return Replica(
        thread, reference,
        timeout: .nanoseconds(Int64(hostConfiguration.limits.timeoutNanoseconds)))
    } catch let error as ReplicationError {
      throw error
    } catch {
      throw ReplicationError(.ioFailed, "\(error)")
    }
  }

  /// Replicates a command and returns the machine's reply.
  ///
  /// Throws `notDone` if the command was not and will not be executed, and `unknown` if it may have
  /// been. Waits for at most ``HostLimits/timeoutNanoseconds``. If the task is cancelled while it
  /// waits, the outcome is `unknown`.
  public func propose(_ command: [UInt8]) async throws(ReplicationError) -> [UInt8] {
    let cancelled = ReplicationError(
      .unknown, "the task was cancelled: the command may or may not be executed")
    return try await submit(orCancelled: cancelled) { $0.write(command, $1) }
  }

  /// Runs a linearizable query: the reply reflects every command that completed, on any replica,
  /// before the query was submitted.
  public func read(_ query: [UInt8]) async throws(ReplicationError) -> [UInt8] {
    try await read(query, from: .leader)
  }

  /// Runs a query on the replica that `source` selects; see ``ReadSource`` for the guarantees.
  public func read(
    _ query: [UInt8], from source: ReadSource
  ) async throws(ReplicationError) -> [UInt8] {
    try await submit(orCancelled: Self.cancelled) { $0.read(query, from: source, $1) }
  }

  private func submit(
    orCancelled cancelled: ReplicationError,
    _ body: @escaping @Sendable (any ReplicaOperations, @escaping ReplicaCompletion) -> Void
  ) async throws(ReplicationError) -> [UInt8] {
    if Task.isCancelled { throw Self.cancelled }
    let (core, pending) = (core, PendingResult())
    let isPosted = thread.mailbox.post {
      guard let core = core.core else { preconditionFailure("a started replica has a core") }
      body(core) { pending.complete($0) }
    }
    if !isPosted { throw stopped }
    let result = await withTaskCancellationHandler {
      await pending.wait()
    } onCancel: {
      pending.complete(.failure(cancelled))
    }
    return try result.get()
  }

  /// The group as this replica sees it; `nil` when the replica has stopped.
  public func status() async -> GroupStatus? { await look { $0.status } }

  /// The log and the snapshots of this replica; `nil` when the replica has stopped.
  public func logStatus() async -> LogStatus? { await look { $0.logStatus } }

  private func look<T: Sendable>(
    _ body: @escaping @Sendable (any ReplicaOperations) -> T
  ) async -> T? {
    let (core, mailbox) = (core, thread.mailbox)
    return await withCheckedContinuation { continuation in
      let posted = mailbox.post { continuation.resume(returning: core.core.map(body)) }
      if !posted { continuation.resume(returning: nil) }
    }
  }

  /// Adds a node to the group; call it on the leader. The node must be running, with the same
  /// founders as the others. It catches up as a learner and is then promoted to voter.
  ///
  /// Returns when the change is in force. Throws `notDone` if this replica does not lead or cannot
  /// make the change now. Throws `unknown` if the change was proposed but the call timed out, the
  /// replica stopped or the task was cancelled.
  public func addLearner(
    _ node: NodeID, at address: SocketAddress
  ) async throws(ReplicationError) {
    try await change(until: { $0.members.contains { $0.id == node } }) {
      $0.addLearner(node, at: address)
    }
  }

  /// Removes a node from the group; call it on the leader, which may be that node.
  ///
  /// Returns and throws like `addLearner`.
  public func remove(_ node: NodeID) async throws(ReplicationError) {
    try await change(until: { !$0.members.contains { $0.id == node } }) { $0.remove(node) }
  }

  /// Starts a leadership transfer to another voter; call it on the leader. The transfer is complete
  /// when `status` names the other node. If that node cannot take over, this replica keeps leading.
  public func transferLeadership(to node: NodeID) async throws(ReplicationError) {
    let refusal = await look { $0.transferLeadership(to: node) }
    if let error = refusal ?? stopped { throw error }
  }

  private var stopped: ReplicationError { .stopped(by: failure) }
  private static let cancelled = ReplicationError(.notDone, "the task was cancelled")

  private func change(
    until isDone: (Membership) -> Bool,
    _ body: @escaping @Sendable (any ReplicaOperations) -> ReplicationError?
  ) async throws(ReplicationError) {
    if Task.isCancelled { throw Self.cancelled }
    let refusal = await look(body)
    if let error = refusal ?? stopped { throw error }
    let deadline = ContinuousClock.now + timeout
    func unknown(_ reason: String) -> ReplicationError {
      ReplicationError(.unknown, "\(reason): the change may or may not take effect")
    }
    while true {
      guard let membership = await status()?.membership else {
        throw unknown("the replica has stopped or left the group")
      }
      if isDone(membership) { return }
      if ContinuousClock.now > deadline {
        throw unknown("timed out waiting for the membership change")
      }
      do {
        try await Task.sleep(for: .milliseconds(10))
      } catch {
        throw unknown("the task was cancelled")
      }
    }
  }

  /// Transfers leadership if this replica has it, stops, and returns when everything is closed.
  /// Pending calls throw.
  public func stop() async {
    beginStop()
    await thread.finished()
  }

  /// Waits until the replica has stopped: by ``stop()``, because this task is cancelled, or by
  /// itself.
  ///
  /// With the package trait `ServiceLifecycle`, a graceful shutdown stops it too.
  /// - Throws: The error that made it stop by itself, such as a disk failure. It does not resume,
  ///   but a new replica may be started on its folder.
  public func run() async throws(ReplicationError) {
    await untilOver {
      await thread.finished()
    } onStop: {
      self.beginStop()
    }
    if let failure { throw failure }
  }

  private var failure: ReplicationError? {
    core.failure.withLock { $0 } ?? thread.failure.map { ReplicationError(.ioFailed, "\($0)") }
  }

  private func beginStop() {
    let core = core
    thread.mailbox.post { loop in
      guard let core = core.core else { return loop.stop() }
      core.stop { loop.stop() }
    }
  }
}

/// A result that one task awaits. The first completion wins.
private final class PendingResult: Sendable {
  typealias Value = Result<[UInt8], ReplicationError>

  private enum State {
    case open
    case awaited(CheckedContinuation<Value, Never>)
    case known(Value)
  }
  private let state = Mutex(State.open)

  func wait() async -> Value {
    await withCheckedContinuation { waiter in
      let known = state.withLock { state -> Value? in
        if case .known(let value) = state { return value }
        state = .awaited(waiter)
        return nil
      }
      if let known { waiter.resume(returning: known) }
    }
  }

  func complete(_ value: Value) {
    let before = state.withLock { state in
      let before = state
      if case .known = before { return before }
      state = .known(value)
      return before
    }
    if case .awaited(let waiter) = before { waiter.resume(returning: value) }
  }
}
