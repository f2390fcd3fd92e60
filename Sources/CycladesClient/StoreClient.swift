public import CycladesTransport
public import Logging

/// A client for a Cyclades cluster that applies writes exactly once across failovers.
///
/// ```swift
/// let client = try await StoreClient.connect(
///   to: ["10.0.0.1:7001", "10.0.0.2:7001"], logger: logger)
/// try await client.set("greeting", "hello")
/// let visits = try await client.increment("visits")
/// let fields = try await client.send("HGETALL", "user:1000")
/// await client.close()
/// ```
///
/// The client learns which node leads each shard, follows leaders through failovers, shard moves
/// and membership changes, and pipelines the commands of all tasks over one connection per node.
/// Every command that writes keys has a sequence number in a session, which the shard uses to
/// deduplicate it. A write can therefore be retried after a lost connection or a failed leader, and
/// still runs exactly once. Its outcome is unknown only if ``StoreClientConfiguration/timeout``
/// expires before a reply arrives, and the error says so.
///
/// Commands that a task awaits one by one take effect in that order; concurrent commands take
/// effect in any order. An error's ``StoreClientError/outcome`` distinguishes *done*, *not done*
/// and *unknown*. A blocking command, such as BLPOP, runs on a connection of its own. Commands that
/// depend on connection state are refused: use ``transaction(_:)`` for MULTI,
/// ``withConnection(_:)`` for WATCH, and ``subscribe(to:)`` for SUBSCRIBE.
///
/// The client is an actor that runs on the reactor (event loop) of its connections. Pass one of
/// yours, or it starts its own thread. Any task may use it.
public actor StoreClient {
  /// The executor of the client and its connections.
  public nonisolated let executor: ReactorExecutor
  /// The reactor thread that the client started itself, if any.
  let ownThread: ReactorGroup?
  let configuration: StoreClientConfiguration
  let logger: Logger

  var topology = Topology()
  var plainPorts = PlainPorts()
  /// Callers route their commands with it on their own threads. It is set before `connect` returns
  /// the client, and never changes.
  @safe @exclusivity(unchecked) nonisolated(unsafe) private(set) var table = CommandTable(.null)
  var links: [NodeAddress: NodeLink] = [:]
  let inbox = Inbox()
  /// All pending calls, in no order, and the number of commands in them.
  var calls: [Call] = []
  var pendingCount = 0
  var pool = DedicatedPool()
  let hub: SubscriptionHub
  var isRefreshing = false
  /// The command that asks for the slot map.
  var slotsQuery = StoreCommand("CLUSTER", "SLOTS")
  var isTicking = false
  var isClosed = false
  let seeds: [NodeAddress]
  /// The client's counters.
  public internal(set) var statistics = StoreClientStatistics()
  /// The round-robin counter for calls that can go to any node.
  var roundRobin = 0

  private init(
    _ seeds: [NodeAddress], on executor: ReactorExecutor, owning thread: ReactorGroup?,
    _ configuration: StoreClientConfiguration, _ logger: Logger
  ) {
    self.seeds = seeds
    self.executor = executor
    ownThread = thread
    hub = SubscriptionHub(on: executor)
    self.configuration = configuration
    self.logger = logger
  }

  deinit {
    for connection in pool.idle { Task { await connection.close() } }
    if let ownThread { Task.detached { await ownThread.shutdown() } }
  }

  /// The client runs on the thread of its reactor.
  public nonisolated var unownedExecutor: UnownedSerialExecutor { executor.actorExecutor }

  /// Connects to a cluster through the first of its nodes that answers.
  ///
  /// - Parameters:
  ///   - servers: The client addresses of some nodes, as `host:port`. Prefer the cluster ports: a
  ///     plain port works too, but forwards commands.
  ///   - executor: The reactor to run on. Without one, the client starts its own thread.
  ///   - configuration: The timeouts, credentials and limits.
  ///   - logger: The logger for connection events.
  /// - Throws: ``StoreClientError`` with code `unreachable` if no server answers in time; see
  ///   ``StoreClientConfiguration/timeout``.
  public static func connect(
    to servers: [String], on executor: ReactorExecutor? = nil,
    configuration: StoreClientConfiguration = StoreClientConfiguration(),
    logger: Logger = Logger(label: "cyclades.client")
  ) async throws(StoreClientError) -> StoreClient {
    var seeds: [NodeAddress] = []
    for server in servers {
      guard let address = NodeAddress(server[...]) else {
        throw StoreClientError(
          .unreachable, .notDone, "'\(server)' is not an address of the form host:port")
      }
      seeds.append(address)
    }
    guard !seeds.isEmpty else {
      throw StoreClientError(
        .unreachable, .notDone, "no server address was given; pass at least one host:port")
    }
    var thread: ReactorGroup?
    if executor == nil {
      do {
        thread = try ReactorGroup(count: 1, name: "store-client", logger: logger)
      } catch {
        throw StoreClientError(.unreachable, .notDone, "the client cannot start: \(error)")
      }
    }
    let client = StoreClient(
      seeds, on: executor ?? thread!.next(), owning: thread, configuration, logger)
    do throws(StoreClientError) {
      try await client.learn()
    } catch {
      await client.close()
      throw error
    }
    return client
  }

  private func learn() async throws(StoreClientError) {
    for seed in seeds { topology.learn(seed) }
    let deadline = ContinuousClock.now + configuration.timeout
    let slots = try await slots(by: deadline)
    guard topology.update(slots) else {
      throw StoreClientError(
        .badReply, .notDone, "the server's reply to CLUSTER SLOTS is not a list of shards")
    }
    let commands = CommandTable(try await ask(StoreCommand("COMMAND"), by: deadline))
    guard !commands.isEmpty else {
      throw StoreClientError(
        .badReply, .notDone, "the server's reply to COMMAND is not a list of commands")
    }
    table = commands
  }

  /// A plain port in standalone mode answers CLUSTER only within CYCLADES.
  private func slots(by deadline: ContinuousClock.Instant) async throws(StoreClientError)
    -> StoreReply
  {
    do throws(StoreClientError) {
      return try await ask(slotsQuery, by: deadline)
    } catch {
      guard error.code == .server else { throw error }
      slotsQuery = StoreCommand("CYCLADES", "CLUSTER", "SLOTS")
      guard let slots = try? await ask(slotsQuery, by: deadline) else { throw error }
      return slots
    }
  }

  private func ask(
    _ command: StoreCommand, by deadline: ContinuousClock.Instant
  ) async throws(StoreClientError) -> StoreReply {
    do throws(StoreClientError) {
      return try await perform([Call(command, Route(effect: .none))], by: deadline)[0].get()
    } catch {
      guard error.code == .timedOut else { throw error }
      let names = seeds.map(\.description).joined(separator: ", ")
      throw StoreClientError(
        .unreachable, .notDone,
        "no server answered within \(configuration.timeout); check that one is running at \(names)")
    }
  }

  /// Closes all connections. Pending and blocked commands and subscriptions fail with `closed`.
  /// Safe to call more than once.
  public func close() async { await close(because: "the client was closed") }

  func close(because reason: String) async {
    guard !isClosed else { return }
    isClosed = true
    for call in calls { fail(call, .closed, reason) }
    for link in links.values { link.task?.cancel() }
    let tasks = links.values.compactMap(\.task)
    links = [:]
    for task in tasks { await task.value }
    await closeDedicatedConnections()
    // The actor cannot wait for the thread that it runs on.
    if let ownThread { Task.detached { await ownThread.shutdown() } }
  }
}
