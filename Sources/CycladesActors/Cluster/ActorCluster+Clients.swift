import CycladesOperations
import CycladesReplicated
import CycladesReplication
public import CycladesState
public import CycladesTransport
public import Logging

extension ActorCluster {
  /// Connects to a cluster as a client, which has no node ID, port or data folder and runs no actor.
  ///
  /// ```swift
  /// let client = try await ActorCluster.connect(
  ///   cluster: "carts", to: ["carts-1:17371", "carts-2:17371"], actors: [Cart.self])
  /// try await client.actor(Cart.self, "alice").add("tea")
  /// await client.stop()
  /// ```
  ///
  /// It calls each actor's leader directly if it can reach that, and else through any node. If a node fails, its
  /// pending calls move to another, and each takes effect once all the same.
  ///
  /// - Parameters:
  ///   - cluster: The cluster's name.
  ///   - addresses: The `HOST:PORT` of some nodes, as in their `peers`.
  ///   - actors: The types that the client calls.
  ///   - options: Only `callTimeout` and `messageBytesMax` apply to a client.
  ///   - secret: The cluster's secret. By default, that in the file which `CYCLADES_SECRET_FILE` names.
  ///   - tls: A certificate that the nodes accept.
  ///   - logger: Receives the client's log messages.
  /// - Throws: `notDone` if no node accepts the client within 10 seconds, or if they run no actors.
  public static func connect(
    cluster: String, to addresses: [String], actors: [any DurableActor.Type],
    options: ActorOptions = ActorOptions(), secret: Secret? = nil, tls: TLS? = nil,
    logger: Logger? = nil
  ) async throws(ReplicationError) -> ActorCluster {
    try options.validate()
    let types = try ActorTypes(actors)
    var configuration = ReplicatedClientConfiguration(cluster: cluster, addresses: addresses)
    configuration.requestTimeout = options.callTimeout
    configuration.secret = secret
    configuration.tls = tls
    if let logger { configuration.logger = logger }
    let client = try await ActorClient(configuration)
    var options = options
    options.shards = client.link.groupCount
    let backend = Backend(stop: client.close, finished: client.link.finished)
    return ActorCluster(node: 0, types, options, [], backend, client: client)
  }

  // MARK: The node's side

  /// Answers a `ClientRequest`. It throws only to send the client to another node.
  func answer(client bytes: [UInt8]) async throws(ReplicationError) -> [UInt8] {
    let result: CallResult
    do {
      result = try await answer(ClientRequest(decoding: bytes))
    } catch let error as ActorError {
      result = .failure(error.code, error.outcome, error.message)
    } catch {
      result = .failure(.coding, "node \(node) cannot read the client's request: \(error)")
    }
    if case .failure(.interrupted, _, let message) = result, message == OutgoingCalls.stopped.reason
    {
      throw ReplicationError(.unknown, message)
    }
    return result.encoded.withBytes { [UInt8](copying: $0) }
  }

  private func answer(_ request: ClientRequest) async throws -> CallResult {
    var answer = ClientRequest.NodesAnswer()
    do {
      switch request {
      case .hello: return .value(.empty)
      case .call(let call, let identity, let shard):
        return try await forward(call, identity, to: Int(shard))
      case .leaders: return .value(try await SmallBytes(encoding: leadersAnswer()))
      case .nodes: answer.nodes = try await nodes().map(\.rawValue)
      case .remove(let node): try await remove(node)
      }
    } catch let error as ReplicationError {
      answer.failure = error.message
      answer.isUnknown = error.code == .unknown
    }
    return .value(try SmallBytes(encoding: answer))
  }

  private func leadersAnswer() async -> ClientRequest.LeadersAnswer {
    let leaders = await leadersOfShards()
    let addresses = await runtimes[0].call { runtime in
      Set(leaders ?? []).reduce(into: [UInt32: String]()) {
        $0[$1] = runtime.access.address(of: NodeID($1))
      }
    }
    return .init(
      node: node.rawValue, groupCount: layout.groupCount, leaders: leaders,
      addresses: addresses ?? [:])
  }

  private func forward(_ request: Request, _ identity: CallIdentity, to shard: Int) async throws
    -> CallResult
  {
    let actor = request.actor
    if actor.isShard {
      guard shard < options.shards,
        ![Delivery.method, ArchiveRenewal.method].contains(request.invocation.method)
      else {
        return .failure(.misuse, "a client cannot make this request of shard \(shard)")
      }
      if request.invocation.method == WatchRequest.method {
        return await runtime(of: shard).ask(request, of: UInt32(shard))
      }
      return try await result(of: identity.wrapping(request), at: shard)
    }
    try checkSizes(actor, request.invocation)
    return try await result(
      of: identity.wrapping(request), at: actor.key.shard(among: options.shards))
  }
}
