import CycladesPaxos
package import CycladesTransport
package import Logging
import Synchronization

/// A client's connection to one node of a cluster at a time, on a thread of its own.
///
/// It sends every pending call again to the next node if one fails, so commands must be idempotent.
package final class ClientLink: CallSink {
  private let thread: ReactorThread
  private let dialer: Confined<ClientDialer>
  private let hasClosed = Atomic(false)
  private let readiness: Lock<Bool>
  private let outdated: Lock<Bool>
  private let strayed: Lock<Bool>
  /// The number of groups that the cluster serves.
  package let groupCount: Int

  /// Returns when a node has accepted the client.
  ///
  /// - Parameter connectTimeout: For the first connection; by default `timeout`.
  /// - Parameter prefersFirst: Whether it begins with the first address, and not with a random one.
  package init(
    cluster: String, addresses: [String], tls: TLS?, secret: Secret? = nil, timeout: Duration,
    connectTimeout: Duration? = nil, prefersFirst: Bool = false, logger: Logger
  ) async throws(ReplicationError) {
    var configuration = ReactorConfiguration()
    configuration.frameTLS = tls
    configuration.secret = secret
    do { try configuration.readSecret() } catch {
      throw ReplicationError(.badConfiguration, "\(error) (not done)")
    }
    let (greetings, greeting) = AsyncStream<Result<Int, ReplicationError>>.makeStream()
    do {
      thread = try ReactorThread.start(name: "client", configuration: configuration, logger: logger)
      {
        _ in
      }
      dialer = try await thread.executor.withReactor {
        Confined(
          ClientDialer(
            cluster, addresses, timeout, $0, NameResolver($0), connectTimeout: connectTimeout,
            prefersFirst: prefersFirst
          ) { greeting.yield($0) })
      }
    } catch {
      throw ReplicationError(.ioFailed, "\(error)")
    }
    readiness = dialer.value.readiness
    outdated = dialer.value.outdated
    strayed = dialer.value.strayed
    switch await greetings.first(where: { _ in true }) ?? .failure(.cancelled) {
    case .success(let count): groupCount = count
    case .failure(let error):
      thread.stop()
      await thread.finished()
      throw error
    }
  }

  deinit { beginClose() }

  package var isClosed: Bool { hasClosed.load(ordering: .relaxed) }
  /// Whether a node has accepted the current connection.
  package var isConnected: Bool { readiness.withLock { $0 } }
  /// Whether the last node that it has reached has another number of groups, as after a restore.
  package var isOutdated: Bool { outdated.withLock { $0 } }

  /// Whether it has had to give up a node.
  package var hasStrayed: Bool { strayed.withLock { $0 } }

  package func submit(_ call: ReplicaCall, _ bytes: RawSpan) {
    let (isWrite, bytes) = (call.kind == .command, [UInt8](copying: bytes))
    let slow = SlowCall(isWrite: isWrite)
    post(slow, for: call.caller) { $0.submit(isWrite: isWrite, group: call.group, bytes, slow) }
  }

  /// Sends a query that has effects and may take long. The node keeps it for as long as it reaches
  /// the group's leader.
  ///
  /// - Returns: The reply, and whether another attempt may have run or still may.
  package func perform(_ query: [UInt8], group: UInt32) async throws(ReplicationError)
    -> (reply: SmallBytes, wasResent: Bool)
  {
    let slow = SlowCall(isWrite: true)
    let operation = ClientDialer.Operation()
    let reply = try await ReplicaCaller.wait { caller in
      post(slow, for: caller) { $0.submit(isWrite: false, group: group, query, slow, operation) }
    }
    return (reply, operation.wasResent.load(ordering: .relaxed))
  }

  private func post(
    _ slow: SlowCall, for caller: ReplicaCaller,
    _ submit: @escaping @Sendable (ClientDialer) -> Void
  ) {
    thread.mailbox.post { [dialer] _ in
      submit(dialer.value)
    } orDropped: {
      slow.complete(.failure(ClientDialer.closed))
    }
    caller.resume(.slow(slow))
  }

  private func beginClose() {
    hasClosed.store(true, ordering: .relaxed)
    thread.mailbox.post { [dialer] reactor in
      dialer.value.close()
      reactor.stop()
    }
  }

  /// Waits until the link is closed. It does not retain the link, which closes when it is released.
  package var finished: @Sendable () async -> Void { { [thread] in await thread.finished() } }

  /// Fails the pending calls, and returns when the thread has ended.
  package func close() async {
    beginClose()
    await thread.finished()
  }
}

/// The part of a `ClientLink` that runs on its reactor.
final class ClientDialer: Endpoint {
  /// Marks a call of `ClientLink.perform`.
  final class Operation: Sendable {
    let wasResent = Atomic(false)
  }

  private struct Call {
    let header: WireHeader
    let body: [UInt8]
    let deadline: Instant
    let caller: SlowCall
    let operation: Operation?
    /// How often it was sent without being refused.
    var attempts = 0
    /// How many nodes have found no leader for it.
    var leaderlessNodes = 0
  }

  private let cluster: (name: String, hash: UInt64)
  private let addresses: [String]
  private let timeout: Duration
  private let reactor: Reactor
  private let resolver: NameResolver
  private var greeting: (deadline: Instant, done: (Result<Int, ReplicationError>) -> Void)?
  private var connection: ConnectionID?
  private var isReady = false { didSet { readiness.withLock { $0 = isReady } } }
  /// `isReady`, for other threads.
  let readiness = Lock(false)
  let outdated = Lock(false)
  let strayed = Lock(false)
  private var prefersFirst: Bool
  private var isClosed = false
  private var current = 0
  /// Since when the node has owed a frame.
  private var waitingSince: Instant?
  private var lastFailure = "no name has resolved"
  private var calls: [UInt64: Call] = [:]
  private var nextID: UInt64 = 0
  /// The last query that `probe` has made.
  private var probeID: UInt64 = 0
  /// The last call that was sent on `connection`. Later ones queue.
  private var lastSent: UInt64 = 0
  /// The replies that `connection` owes, including those to calls that have ended.
  private var inFlight = 0
  /// Connections to nodes that fell silent. Such a node may only be slow, so its results still count.
  private var draining: [(connection: ConnectionID, lastSent: UInt64)] = []
  /// As the first node told it. Callers map keys to groups by it.
  private var groupCount: Int?

  static let closed = ReplicationError(.notDone, "the client is closed (not done)")
  /// How the refusal of `PendingCalls` begins, in every release.
  private static let noLeader = "not executed: \(Refusal.noLeader.explanation)"
  /// A node that is silent for this long may be paused or cut off, so the next one is tried.
  private static let patience = Duration.seconds(3)
  private static let drainingMax = 8

  init(
    _ cluster: String, _ addresses: [String], _ timeout: Duration, _ reactor: Reactor,
    _ resolver: NameResolver, connectTimeout: Duration? = nil, prefersFirst: Bool = false,
    greeted: @escaping (Result<Int, ReplicationError>) -> Void
  ) {
    self.cluster = (cluster, HostConfiguration.hash(ofCluster: cluster))
    self.addresses = addresses
    self.timeout = timeout
    self.reactor = reactor
    self.resolver = resolver
    self.prefersFirst = prefersFirst
    greeting = (reactor.now + (connectTimeout ?? timeout), greeted)
    current = Int(reactor.random() % UInt64(addresses.count))
    for address in addresses { _ = resolver.resolve(address) }
    tick()
  }

  private func tick() {
    if isClosed { return }
    let now = reactor.now
    let patience = min(Self.patience, timeout / 3)
    if isReady, let waitingSince, now - waitingSince > patience / 3 { probe() }
    if let waitingSince, now - waitingSince > patience {
      drainConnection()
      disconnect("it does not answer")
    }
    closeDrained()
    if connection == nil { connect() }
    let reason = "no reply before the timeout" + (isReady ? "" : "; \(lastFailure)")
    for (id, call) in calls where call.deadline <= now { fail(id, reason) }
    if let deadline = greeting?.deadline, deadline <= now {
      let message = "cannot connect to cluster \"\(cluster.name)\" (not done): \(lastFailure)"
      greeting.take()?.done(.failure(ReplicationError(.notDone, message)))
    }
    reactor.schedule(after: .milliseconds(20)) { self.tick() }
  }

  /// Tells a slow operation from a node that is paused or cut off, by an empty read of its group.
  private func probe() {
    guard calls[probeID] == nil,
      let oldest = calls.lazy.filter({ $0.value.operation != nil }).min(by: { $0.key < $1.key })
    else { return }
    submit(isWrite: false, group: oldest.value.header.group, [], SlowCall(isWrite: false))
    probeID = nextID
  }

  private func connect() {
    current = prefersFirst ? 0 : (current + 1) % addresses.count
    switch resolver.resolve(addresses[current]) {
    case .success(let address):
      prefersFirst = false
      connection = reactor.connect(
        to: address, mode: PeerFrames.mode, tls: reactor.frameTLS(naming: address), endpoint: self)
      waitingSince = reactor.now
    case .failure(let error): lastFailure = "\(error)"
    case nil: break
    }
  }

  private func disconnect(_ reason: String) {
    lastFailure = "\(addresses[current]): \(reason)"
    strayed.withLock { $0 = true }
    (isReady, waitingSince) = (false, nil)
    if let old = connection.take() { reactor.close(old, flush: false) }
  }

  private func drainConnection() {
    // Unsent frames would hold buffers that the next connection needs.
    guard isReady, let connection, draining.count < Self.drainingMax,
      reactor.queuedBytes(connection) == 0
    else { return }
    draining.append((connection, lastSent))
    self.connection = nil
  }

  private func closeDrained() {
    if draining.isEmpty { return }
    let oldest = calls.keys.min() ?? .max
    let drained = draining.filter { $0.lastSent < oldest }
    draining.removeAll { $0.lastSent < oldest }
    for old in drained { reactor.close(old.connection, flush: false) }
  }

  func close() {
    isClosed = true
    disconnect("closed")
    for id in calls.keys { fail(id, "the client was closed") }
    closeDrained()
  }

  // MARK: Calls

  func submit(
    isWrite: Bool, group: UInt32, _ body: [UInt8], _ caller: SlowCall, _ operation: Operation? = nil
  ) {
    if isClosed { return caller.complete(.failure(Self.closed)) }
    nextID += 1
    var header = ClientFrames.header(
      isWrite ? .request : .query, cluster: cluster.hash, group: group, body)
    (header.slot, header.time) = (nextID, reactor.wallClockMilliseconds)
    calls[nextID] = Call(
      header: header, body: body, deadline: reactor.now + timeout, caller: caller,
      operation: operation)
    sendQueued()
  }

  /// Sends calls in order, as many as the node accepts at a time.
  private func sendQueued() {
    while isReady, let connection, lastSent < nextID, inFlight < ClientGateway.pendingMax {
      lastSent += 1
      guard let call = calls[lastSent] else { continue }
      var header = call.header
      reactor.send(connection, &header, call.body.rawSpan)
      if call.attempts > 0 { call.operation?.wasResent.store(true, ordering: .relaxed) }
      calls[lastSent]?.attempts += 1
      inFlight += 1
      waitingSince = waitingSince ?? reactor.now
    }
  }

  private func complete(_ id: UInt64, with frame: Bytes) {
    let body = frame.span.extracting(droppingFirst: WireHeader.byteCount)
    calls.removeValue(forKey: id)?.caller.complete(.success(SmallBytes(copying: body)))
  }

  private func fail(_ id: UInt64, _ reason: String) {
    guard let call = calls.removeValue(forKey: id) else { return }
    let mayBeApplied = (call.header.kind == .request || call.operation != nil) && call.attempts > 0
    call.caller.complete(.failure(.abandoned(isWrite: mayBeApplied, because: reason)))
  }

  // MARK: Endpoint

  func opened(_ connection: ConnectionID) {
    var hello = ClientFrames.header(.hello, cluster: cluster.hash, [])
    reactor.send(connection, &hello, RawSpan())
  }

  func received(_ connection: ConnectionID, frame: Bytes) {
    let header = try? WireHeader(verifying: frame.span, cluster: cluster.hash)
    guard connection == self.connection else {
      // A refusal says nothing about the attempts on later connections.
      if let header, header.kind == .reply, header.flags == ClientFrames.Status.done.rawValue {
        complete(header.slot, with: frame)
      }
      return
    }
    guard let header else { return disconnect("it belongs to another cluster") }
    guard header.sender == 0 else {
      return disconnect("it is starting, or is not a Replicated or Sharded that accepts clients")
    }
    waitingSince = nil
    if header.kind == .hello { return greeted(groupCount: Int(header.count)) }
    inFlight -= 1
    let body = frame.span.extracting(droppingFirst: WireHeader.byteCount)
    let message = String(decoding: header.flags == 0 ? [] : [UInt8](copying: body), as: UTF8.self)
    switch ClientFrames.Status(rawValue: header.flags) {
    case .done: complete(header.slot, with: frame)
    case .notDone:
      calls[header.slot]?.attempts -= 1
      // The node may be cut off from a majority that the others still have.
      if message.hasPrefix(Self.noLeader), let call = calls[header.slot],
        call.leaderlessNodes + 1 < addresses.count
      {
        calls[header.slot]?.leaderlessNodes += 1
        return disconnect(message)
      }
      fail(header.slot, message)
    case .unknown, nil: return disconnect(message)
    }
    if !calls.isEmpty { waitingSince = reactor.now }
    sendQueued()
  }

  private func greeted(groupCount count: Int) {
    outdated.withLock { $0 = groupCount ?? count != count }
    if let groupCount, groupCount != count {
      return disconnect(
        "it has \(count) shards, but this client connected to a cluster with \(groupCount): "
          + "connect a new client")
    }
    groupCount = count
    isReady = true
    inFlight = 0
    lastSent = calls.keys.min().map { $0 - 1 } ?? nextID
    greeting.take()?.done(.success(count))
    sendQueued()
  }

  func closed(_ connection: ConnectionID, _ reason: CloseReason) {
    draining.removeAll { $0.connection == connection }
    guard connection == self.connection else { return }
    self.connection = nil
    disconnect("\(reason)")
  }
}
