import CycladesTransport

/// The dedicated connections of a client.
struct DedicatedPool: Sendable {
  /// All that are open, and those of them that nobody uses, the latest last.
  var open: [ObjectIdentifier: DedicatedConnection] = [:]
  var idle: [DedicatedConnection] = []
  /// The number that are in use or being opened.
  var busyCount = 0

  static let idleMax = 32
}

/// The search for a node that will take a request on a dedicated connection.
struct NodeSearch {
  /// What is to be done, for messages.
  let subject: String
  /// The slot whose leader is preferred.
  var slot: Int?
  var prefersPlainPort = false
  /// Whether it fails when too many connections are in use.
  var isLimited = true
  var deadline: ContinuousClock.Instant
  /// A node that has just failed, and is tried last.
  var avoided: NodeAddress?
}

extension StoreClient {
  /// Takes an idle connection or opens one. Hand it to `release` afterwards.
  func acquire(_ search: NodeSearch) async throws(StoreClientError) -> DedicatedConnection {
    guard pool.busyCount < configuration.dedicatedConnectionsMax || !search.isLimited else {
      throw StoreClientError(
        .overloaded, .notDone,
        "\(search.subject): \(pool.busyCount) dedicated connections are in use; block or watch in "
          + "fewer tasks at once, or raise dedicatedConnectionsMax")
    }
    pool.busyCount += 1
    do throws(StoreClientError) {
      return try await findConnection(search)
    } catch {
      pool.busyCount -= 1
      throw error
    }
  }

  /// Returns a connection to the pool, or closes it if it may have replies or state left.
  func release(_ connection: DedicatedConnection, isReusable: Bool) async {
    pool.busyCount -= 1
    guard isReusable, !isClosed else { return await discard(connection) }
    pool.idle.append(connection)
    if pool.idle.count > DedicatedPool.idleMax { await discard(pool.idle.removeFirst()) }
  }

  private func discard(_ connection: DedicatedConnection) async {
    pool.open[ObjectIdentifier(connection)] = nil
    await connection.close()
  }

  /// Half-closes before it closes, so that an element on its way to a blocked task is not lost.
  func closeDedicatedConnections() async {
    let (connections, limit) = (pool.open.values, configuration.connectTimeout)
    (pool.open, pool.idle) = ([:], [])
    await withDiscardingTaskGroup { group in
      for connection in connections {
        group.addTask {
          await connection.finish()
          await connection.close(after: limit)
        }
      }
    }
  }

  /// Waits before another attempt, or throws why there is none. Nothing has been done so far.
  func pause(_ search: NodeSearch, after failure: String) async throws(StoreClientError) {
    refresh()
    let hasSlept = (try? await executor.sleep(for: Self.retryDelay * .random(in: 1...4))) != nil
    if !hasSlept, !Task.isCancelled { await close(because: "the client's reactor has stopped") }
    try checkRunning(search.subject)
    guard ContinuousClock.now >= search.deadline else { return }
    throw StoreClientError(
      .timedOut, .notDone,
      "\(search.subject): no node took it within \(configuration.timeout); the last failure was: "
        + failure)
  }

  /// Throws if the task was cancelled or the client closed.
  func checkRunning(
    _ subject: String, _ outcome: StoreClientError.Outcome = .notDone, _ remark: String = ""
  ) throws(StoreClientError) {
    if Task.isCancelled {
      throw StoreClientError(.cancelled, outcome, "\(subject): the task was cancelled\(remark)")
    }
    if isClosed {
      throw StoreClientError(.closed, outcome, "\(subject): the client was closed\(remark)")
    }
  }

  /// Throws an error reply unless another attempt may succeed, at the node that it names if any.
  func checkRetryable(_ error: StoreServerError, _ subject: String) throws(StoreClientError) {
    if ["CLUSTERDOWN", "TRYAGAIN", "LOADING"].contains(error.kind) { return }
    if error.kind == "MOVED", learn(fromRedirect: error) != nil { return }
    guard error.kind == "CROSSSLOT" else {
      throw StoreClientError(.server, .notDone, "\(subject): \(error)", error)
    }
    let reason =
      error.isOfClusterPort
      ? "keys of several slots need a plain port, and none was found; connect to the plain "
        + "ports, or give the keys the same {tag}" : Self.crossShardReason
    throw StoreClientError(.crossSlot, .notDone, "\(subject): \(reason)", error)
  }

  private func findConnection(
    _ search: NodeSearch
  ) async throws(StoreClientError) -> DedicatedConnection {
    if search.prefersPlainPort, !plainPorts.isKnown {
      let status = Call(PlainPorts.query, Route(effect: .none))
      // Without them, the cluster port still takes keys of one slot.
      if case .success(let reply) = await perform([status], by: search.deadline)[0] {
        _ = plainPorts.update(reply)
      }
    }
    while true {
      var failure = ""
      for address in candidates(search) {
        try checkRunning(search.subject)
        if let connection = await takeIdle(address) { return connection }
        if let connection = try await open(address, search, &failure) { return connection }
        statistics.lostConnections += 1
        if ContinuousClock.now >= search.deadline { break }
      }
      try await pause(search, after: failure)
    }
  }

  /// The addresses to try, the best first.
  private func candidates(_ search: NodeSearch) -> [NodeAddress] {
    let first = search.slot.flatMap { topology.shard(of: $0)?.leader } ?? anyNode()
    var nodes = [first] + topology.nodes.filter { $0 != first }.shuffled()
    if search.prefersPlainPort {
      var seen: Set<NodeAddress> = []
      nodes = (nodes.compactMap { plainPorts[$0] } + plainPorts.addresses.values + nodes)
        .filter { seen.insert($0).inserted }
    }
    return nodes.filter { $0 != search.avoided } + nodes.filter { $0 == search.avoided }
  }

  private func takeIdle(_ address: NodeAddress) async -> DedicatedConnection? {
    while let index = pool.idle.lastIndex(where: { $0.address == address }) {
      let connection = pool.idle.remove(at: index)
      if await connection.isQuiet { return connection }
      await discard(connection)
    }
    return nil
  }

  /// Returns `nil`, and sets `failure`, if another node may do better.
  private func open(
    _ address: NodeAddress, _ search: NodeSearch, _ failure: inout String
  ) async throws(StoreClientError) -> DedicatedConnection? {
    let connection: DedicatedConnection
    do {
      connection = DedicatedConnection(
        try await configuration.connect(to: address, on: executor), to: address)
    } catch {
      failure = "cannot connect to \(address): \(error)"
      return nil
    }
    let arrival = await connection.greet(configuration.greeting, within: configuration.replyTimeout)
    if case .item(.reply) = arrival, !isClosed {
      pool.open[ObjectIdentifier(connection)] = connection
      return connection
    }
    await connection.close()
    failure = "\(address) did not answer HELLO"
    guard case .item(.failure(let error)) = arrival else { return nil }
    failure = "\(address) rejected HELLO: \(error)"
    // Such as a node that has too many clients.
    if error.kind == "ERR" { return nil }
    throw StoreClientError(
      .server, .notDone, "\(search.subject): \(failure); check the user and password", error)
  }
}

/// Whether a node is in contact with the cluster. A node that is cut off still answers, but learns
/// of no write and no message.
struct NodeHealth {
  private var failures = 0
  /// A plain port in standalone mode answers CLUSTER only within CYCLADES.
  private var isWrapped = false

  var probe: StoreCommand {
    isWrapped ? StoreCommand("CYCLADES", "CLUSTER", "INFO") : StoreCommand("CLUSTER", "INFO")
  }

  /// Takes the reply to a probe. One failure may be a mere election, so it takes two in a row.
  mutating func isCutOff(after reply: StoreReply?) -> Bool {
    if reply == nil { isWrapped.toggle() }
    let lines = reply?.string?.split(whereSeparator: \.isNewline) ?? []
    failures = lines.contains("cluster_state:fail") ? failures + 1 : 0
    return failures >= 2
  }
}
