public import CycladesPaxos
public import CycladesTransport
public import Logging
import Synchronization

/// What an app says to replicate a state machine of its own: one group on all the peers.
public struct ReplicaConfiguration: Sendable {
  /// The cluster's name; all replicas must give the same.
  public var cluster: String
  /// This replica, a key of `peers`.
  public var node: NodeID
  /// Where each replica is reached by the others.
  public var peers: [NodeID: SocketAddress]
  /// Where this replica listens, when that is not where the others reach it, as behind a router or in a
  /// container.
  public var listen: SocketAddress?
  /// The replicas that the group began with, the same on all of them; by default all of `peers`. One
  /// that joins later is not among them.
  public var founders: [NodeID]
  /// Whether the group runs already, so that a replica whose data folder is new waits to be given all there
  /// is. Set it when a replica has lost its folder: a founder that was the only one, or finds the others out
  /// of reach, would begin the group anew.
  public var isJoining = false
  /// How many replicas must have a command on their disks before it is done; `nil` for a majority. See
  /// `Membership.acceptances`. The same on all of them.
  public var acceptances: Int?
  /// The data folder of this replica, and of it alone.
  public var directory: String
  /// Election and heartbeat times.
  public var timing = Timing()
  /// Memory and batch bounds.
  public var limits = HostLimits()
  /// Lets the leader answer queries by its clock; see ``HostConfiguration/lease``.
  public var lease: Lease?
  /// What replicas show each other, and the roots that lets them in; ``TLS/Server/any`` of those is a
  /// server. The same roots on all of them. `nil`, the default, is no TLS.
  public var tls: TLS?

  /// Makes a configuration with default timing and limits.
  public init(cluster: String, node: NodeID, peers: [NodeID: SocketAddress], directory: String) {
    self.cluster = cluster
    self.node = node
    self.peers = peers
    self.directory = directory
    founders = peers.keys.sorted()
  }
}

/// Whose copy of the state answers a query.
public enum ReadSource: Sendable {
  /// That of the leader, which the query is carried to and the answer from.
  case leader
  /// That of the replica that is asked, as soon as it has all that was decided when the leader was asked for
  /// that: as fresh as the leader's. Spares the leader large answers and long work.
  case here
  /// That of the replica that is asked, at once and whoever can be reached. It may be old, by any time when
  /// the replica is cut off, and older than an answer given before.
  case hereStale
}

/// A replica of an app's own state machine, on a thread of its own.
///
/// Every replica takes commands: one that does not lead forwards them. A command is applied exactly
/// once, however often leaders change on its way.
///
/// Replicas compare digests of their states as they go on, by what was replied and by
/// ``StateMachine/stateDigest``. One whose state is not what a quorum has logs that, gives its state up
/// and gets it from a peer; ``AuditCounts`` counts it.
///
/// ```swift
/// let replica = try await Replica.start(configuration, logger: logger) { Counter() }
/// let reply = try await replica.propose(command)
/// await replica.stop()
/// ```
public final class Replica: Sendable {
  private let thread: ReactorThread
  private let core: ReplicaCoreReference
  private let patience: Duration

  private init(_ thread: ReactorThread, _ core: ReplicaCoreReference, patience: Duration) {
    self.thread = thread
    self.core = core
    self.patience = patience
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
    let complete = host
    let reference = ReplicaCoreReference()
    do {
      var reactor = ReactorConfiguration()
      reactor.frameTLS = configuration.tls
      let thread = try ReactorThread.start(
        name: "replica-\(configuration.node)", configuration: reactor, logger: logger
      ) { reactor in
        let host = try ReplicaHost(complete, reactor: reactor, logger: logger) { _ in machine() }
        try host.start()
        reference.core = ReplicaCore(host) { [weak reference] error in
          reference?.failure.withLock { $0 = error }
          reactor.stop()
        }
      }
      return Replica(
        thread, reference,
        patience: .nanoseconds(Int64(complete.limits.patienceNanoseconds)))
    } catch let error as ReplicationError {
      throw error
    } catch {
      throw ReplicationError(.ioFailed, "\(error)")
    }
  }

  /// Has the group decide a command, and returns what the machine replied to it.
  ///
  /// Throws `notDone` when it was not and will not be executed, `unknown` when nobody can say. Waits
  /// as long as `HostLimits.patienceNanoseconds`, or until the task is cancelled, and then the outcome
  /// is `unknown`.
  public func propose(_ command: [UInt8]) async throws(ReplicationError) -> [UInt8] {
    let cancelled = ReplicationError(
      .unknown, "the task was cancelled: the command may or may not be executed")
    return try await submit(orCancelled: cancelled) { $0.write(command, $1) }
  }

  /// Has the machine answer a query, linearizably: the answer reflects every command that was
  /// answered before the query was submitted, anywhere.
  public func read(_ query: [UInt8]) async throws(ReplicationError) -> [UInt8] {
    try await read(query, from: .leader)
  }

  /// Has a certain copy of the machine answer a query; ``ReadSource`` says how fresh the answer is then.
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
    let (core, answer) = (core, PendingAnswer())
    let isPosted = thread.mailbox.post {
      guard let core = core.core else { preconditionFailure("a started replica has a core") }
      body(core) { answer.set($0) }
    }
    if !isPosted { throw stopped }
    let result = await withTaskCancellationHandler {
      await answer.wait()
    } onCancel: {
      answer.set(.failure(cancelled))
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

  /// Makes a node a member, to be asked of the leader. The node must run, with the founders that the
  /// others have; it is given all there is, and then becomes a voter by itself.
  ///
  /// Returns when the change is in force. Throws `notDone` when this replica does not lead, or cannot
  /// do it now, and `unknown` when it was proposed and nobody can say what became of it: in time, or
  /// before this replica stopped or the task was cancelled.
  public func addLearner(
    _ node: NodeID, at address: SocketAddress
  ) async throws(ReplicationError) {
    try await change(until: { $0.members.contains { $0.id == node } }) {
      $0.addLearner(node, at: address)
    }
  }

  /// Ends the membership of a node, to be asked of the leader, which may be the node itself.
  ///
  /// Returns and throws as `addLearner` does.
  public func remove(_ node: NodeID) async throws(ReplicationError) {
    try await change(until: { !$0.members.contains { $0.id == node } }) { $0.remove(node) }
  }

  /// Starts to hand leadership over to another voter, to be asked of the leader. It is done when
  /// `status` names the other; if the other cannot take over, this replica goes on leading.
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
    let deadline = ContinuousClock.now + patience
    func unknown(_ reason: String) -> ReplicationError {
      ReplicationError(.unknown, "\(reason): the change may or may not take effect")
    }
    while true {
      guard let membership = await status()?.membership else {
        throw unknown("the replica has stopped, or left the group")
      }
      if isDone(membership) { return }
      if ContinuousClock.now > deadline { throw unknown("not in force in time") }
      do {
        try await Task.sleep(for: .milliseconds(10))
      } catch {
        throw unknown("the task was cancelled")
      }
    }
  }

  /// Hands the leadership over if it has it, stops taking part, and returns when everything is closed.
  /// Callers that wait are told.
  public func stop() async {
    beginStop()
    await thread.finished()
  }

  /// Waits until the replica has stopped: by ``stop()``, because this task is cancelled, or by itself.
  ///
  /// With the package trait `ServiceLifecycle`, a graceful shutdown stops it, too.
  /// - Throws: why it stopped by itself, as when its disk failed. It does not go on after that; another one may be
  ///   started on its folder.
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

/// An answer that one task waits for; the first that is set counts.
private final class PendingAnswer: Sendable {
  typealias Answer = Result<[UInt8], ReplicationError>

  private enum State {
    case open
    case awaited(CheckedContinuation<Answer, Never>)
    case known(Answer)
  }
  private let state = Mutex(State.open)

  func wait() async -> Answer {
    await withCheckedContinuation { waiter in
      let known = state.withLock { state -> Answer? in
        if case .known(let answer) = state { return answer }
        state = .awaited(waiter)
        return nil
      }
      if let known { waiter.resume(returning: known) }
    }
  }

  func set(_ answer: Answer) {
    let before = state.withLock { state in
      let before = state
      if case .known = before { return before }
      state = .known(answer)
      return before
    }
    if case .awaited(let waiter) = before { waiter.resume(returning: answer) }
  }
}
