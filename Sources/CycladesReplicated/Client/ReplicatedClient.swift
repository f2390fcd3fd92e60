package import CycladesReplication
public import CycladesState
public import CycladesStateMachine
public import CycladesTransport
public import Logging
import Synchronization

/// How a client reaches the nodes of a `Replicated` or ``Sharded`` state.
public struct ReplicatedClientConfiguration: Sendable {
  /// The cluster's name.
  public var cluster: String
  /// The `HOST:PORT` of some nodes, as in ``ReplicatedConfiguration/peers``.
  public var addresses: [String]
  /// How long connecting, a command or a read may take; at most 30 minutes.
  public var requestTimeout = Duration.seconds(10)
  /// The cluster's secret. By default, that in the file which `CYCLADES_SECRET_FILE` names.
  public var secret: Secret?
  /// A certificate that the nodes accept, as they do each other's.
  public var tls: TLS?
  /// Receives the client's log messages.
  public var logger = Logger(label: "cyclades")

  /// Makes a configuration with the defaults.
  public init(cluster: String, addresses: [String]) {
    self.cluster = cluster
    self.addresses = addresses
  }

  /// - Parameter preferred: The address of a node that it tries first.
  package func connect(within connectTimeout: Duration? = nil, preferring preferred: String? = nil)
    async throws(ReplicationError)
    -> ClientLink
  {
    guard !addresses.isEmpty, .zero < requestTimeout, requestTimeout <= CallKeys.timeoutMax else {
      throw ReplicationError(
        .badConfiguration,
        "`addresses` must name a node, and `requestTimeout` must be positive and at most 30 "
          + "minutes (not done)")
    }
    for address in addresses { try ReplicationError.check(address: address, field: "addresses") }
    return try await ClientLink(
      cluster: cluster, addresses: (preferred.map { [$0] } ?? []) + addresses, tls: tls,
      secret: secret, timeout: requestTimeout, connectTimeout: connectTimeout,
      prefersFirst: preferred != nil, logger: logger)
  }
}

/// A connection to a ``Sharded`` state, from a process that has no node ID, port or data folder.
///
/// It uses one node at a time, and sends its pending calls to another if that one fails. A command
/// is applied once however often it is sent.
public final class ShardedClient<State: ReplicatedState>: Sendable {
  let link: ClientLink
  private let coder = CommandCoder<State>()
  private let keys = Mutex(CallKeys(random: .random(in: 0 ... .max)))

  private init(_ link: ClientLink) { self.link = link }

  /// Returns when a node has accepted the connection, and throws `notDone` if none does in time.
  public static func connect(_ configuration: ReplicatedClientConfiguration)
    async throws(ReplicationError) -> ShardedClient
  {
    ShardedClient(try await configuration.connect())
  }

  /// The indices of all shards.
  public var shards: Range<Int> { 0..<link.groupCount }

  /// The shard of a key, as ``Sharded/shard(of:)`` computes it.
  public func shard(of key: String) -> Int { key.shard(among: link.groupCount) }

  /// Like ``Sharded/propose(_:key:)``.
  @discardableResult
  public func propose(_ command: State.Command, key: String) async throws -> State.Output {
    let group = UInt32(shard(of: key))
    let call = keys.withLock { $0.take(for: group) }
    defer { keys.withLock { $0.release(call, of: group) } }
    return try await coder.propose(command, call, group: group, in: link)
  }

  /// Like ``Sharded/propose(_:key:idempotencyKey:lifetime:)``.
  @discardableResult
  public func propose(
    _ command: State.Command, key: String, idempotencyKey: String,
    lifetime: Duration = .seconds(86400)
  ) async throws -> State.Output {
    try await coder.propose(
      command, .named(idempotencyKey, lifetime: lifetime), group: UInt32(shard(of: key)), in: link)
  }

  /// Fetches the **whole state** of a key's shard, linearizably, and passes it to `body`. It throws
  /// `notDone` if that exceeds the nodes' ``ReplicatedConfiguration/commandBytesMax``.
  public func read<Value>(key: String, _ body: (State) -> Value) async throws -> Value {
    let reply = try await link.call(
      .leaderRead, [GroupQuery.state.rawValue], group: UInt32(shard(of: key)))
    return body(try FetchedState<State>(GroupQuery.answer(in: reply).get()).state())
  }

  private func groupEvents(_ shard: Int) throws(ReplicationError) -> GroupEvents {
    guard shards.contains(shard) else {
      throw ReplicationError(.notDone, "`shard` is \(shard), but must be in \(shards) (not done)")
    }
    return GroupEvents(link, group: UInt32(shard), replica: nil)
  }

  /// Like ``Sharded/events(_:shard:after:)``.
  public func events<Event: Codable & Sendable>(
    _ type: Event.Type, shard: Int, after position: EventPosition? = nil
  ) -> EventStream<Event> {
    EventStream(
      source: Result { () throws(ReplicationError) in try groupEvents(shard) }, start: position)
  }

  /// Like ``Sharded/lastEventPosition(shard:)``.
  public func lastEventPosition(shard: Int) async throws(ReplicationError) -> EventPosition {
    try await groupEvents(shard).lastPosition()
  }

  /// Closes the connection. Pending calls throw, and streams end.
  public func close() async { await link.close() }
}

extension ShardedClient where State: QueryableState {
  /// Like ``Sharded/query(_:key:)``.
  public func query(_ query: State.Query, key: String) async throws(ReplicationError)
    -> State.Answer
  {
    try await State.ask(query, of: UInt32(shard(of: key)), in: link)
  }
}

/// A connection to a `Replicated` state, from a process that has no node ID, port or data folder.
///
/// ```swift
/// let bank = try await ReplicatedClient<Bank>.connect(
///   .init(cluster: "bank", addresses: ["bank-1:7300", "bank-2:7300", "bank-3:7300"]))
/// try await bank.propose(.open("alice", deposit: 100))
/// await bank.close()
/// ```
///
/// It fails over as a ``ShardedClient`` does.
public final class ReplicatedClient<State: ReplicatedState>: Sendable {
  let client: ShardedClient<State>

  private init(_ client: ShardedClient<State>) { self.client = client }

  /// Returns when a node has accepted the connection, and throws `notDone` if none does in time.
  public static func connect(_ configuration: ReplicatedClientConfiguration)
    async throws(ReplicationError) -> ReplicatedClient
  {
    let client = try await ShardedClient<State>.connect(configuration)
    guard client.shards.count == 1 else {
      await client.close()
      throw ReplicationError(
        .badConfiguration,
        "cluster \"\(configuration.cluster)\" has \(client.shards.count) shards: use ShardedClient")
    }
    return ReplicatedClient(client)
  }

  /// Like `Replicated.propose(_:)`.
  @discardableResult
  public func propose(_ command: State.Command) async throws -> State.Output {
    try await client.propose(command, key: "")
  }

  /// Like `Replicated.propose(_:idempotencyKey:lifetime:)`.
  @discardableResult
  public func propose(
    _ command: State.Command, idempotencyKey: String, lifetime: Duration = .seconds(86400)
  ) async throws -> State.Output {
    try await client.propose(command, key: "", idempotencyKey: idempotencyKey, lifetime: lifetime)
  }

  /// Fetches the **whole state**, linearizably, and passes it to `body`. It throws `notDone` if that
  /// exceeds the nodes' ``ReplicatedConfiguration/commandBytesMax``.
  public func read<Value>(_ body: (State) -> Value) async throws -> Value {
    try await client.read(key: "", body)
  }

  /// Like `Replicated.events(_:after:)`.
  public func events<Event: Codable & Sendable>(
    _ type: Event.Type, after position: EventPosition? = nil
  ) -> EventStream<Event> {
    client.events(type, shard: 0, after: position)
  }

  /// The position of the newest event, read linearizably.
  public func lastEventPosition() async throws(ReplicationError) -> EventPosition {
    try await client.lastEventPosition(shard: 0)
  }

  /// Closes the connection. Pending calls throw, and streams end.
  public func close() async { await client.close() }
}

extension ReplicatedClient where State: QueryableState {
  /// Has the leader answer a query, linearizably.
  public func query(_ query: State.Query) async throws(ReplicationError) -> State.Answer {
    try await client.query(query, key: "")
  }
}
