import CycladesReplicated
import CycladesReplication
import CycladesState
import Glibc
import Synchronization

/// Calls actors through a node. A call carries an ID of the client's own, by which its shard
/// deduplicates it when the link sends it through another node.
final class ActorClient: Sendable {
  /// Of one shard; see `CallID.slot`.
  private struct Slots {
    var free: [UInt32] = []
    var count: UInt32 = 0
    var sequence: UInt64 = 0

    mutating func take(session: UInt64) -> CallID {
      sequence += 1
      if free.isEmpty {
        free.append(count)
        count += 1
      }
      return CallID(session: session, slot: free.removeLast(), sequence: sequence)
    }
  }

  /// To any of the client's addresses.
  let link: ClientLink
  let leaders: LeaderLinks
  private let session = UInt64.random(in: 0 ... .max)
  private let slots: Mutex<[Slots]>

  private static let connectTimeout = Duration.seconds(10)

  init(_ configuration: ReplicatedClientConfiguration) async throws(ReplicationError) {
    let link = try await Self.connect(configuration)
    self.link = link
    leaders = LeaderLinks(configuration, shardCount: link.groupCount)
    slots = Mutex(Array(repeating: Slots(), count: link.groupCount))
    do {
      _ = try await perform(.hello, shard: 0)
      await refreshLeaders()
    } catch {
      await link.close()
      throw ReplicationError(
        error.code == .incompatibleVersion ? error.code : .notDone,
        "cannot call the actors of cluster \"\(configuration.cluster)\": \(error)")
    }
  }

  /// Its errors name the parameters of `ActorCluster.connect`.
  private static func connect(_ configuration: ReplicatedClientConfiguration)
    async throws(ReplicationError) -> ClientLink
  {
    if configuration.addresses.isEmpty {
      throw ReplicationError(.badConfiguration, "`to` is empty: list some nodes (not done)")
    }
    for address in configuration.addresses {
      try ReplicationError.check(address: address, field: "to")
    }
    do {
      return try await configuration.connect(
        within: min(configuration.requestTimeout, connectTimeout))
    } catch {
      guard error.code == .notDone, !Task.isCancelled else { throw error }
      throw ReplicationError(
        .notDone,
        "\(error.message). Check that `to` has peer addresses of running nodes, and that `secret` "
          + "or `tls` is what they accept")
    }
  }

  func close() async {
    await link.close()
    await leaders.close()
  }

  private func refreshLeaders() async {
    guard case .value(let bytes)? = try? await perform(.leaders, shard: 0).result else {
      return leaders.refresh(with: nil)
    }
    leaders.refresh(with: try? bytes.decoded(droppingUnknownFields: true))
  }

  private nonisolated(nonsending) func perform(
    _ request: ClientRequest, shard: Int, on direct: ClientLink? = nil
  ) async throws(ReplicationError)
    -> (result: CallResult, wasResent: Bool)
  {
    let (reply, wasResent) = try await (direct ?? link).perform(request.query, group: UInt32(shard))
    guard reply.withBytes({ $0.littleEndianInteger(as: UInt8.self) }) == 0 else {
      throw ReplicationError(
        wasResent ? .unknown : .incompatibleVersion,
        "the node hosts no actors; check the address and the name of the cluster")
    }
    return (CallResult(decoding: reply[1..<reply.count]), wasResent)
  }

  /// Returns the encoded result.
  func call(_ request: Request, key: CallKey?, to shard: Int) async throws -> SmallBytes {
    let id = slots.withLock { $0[shard].take(session: session) }
    defer { slots.withLock { $0[shard].free.append(id.slot) } }
    var identity = CallIdentity(
      key: key, client: .init(id: id, madeAt: UInt64(clamping: time(nil)) * 1000))
    let first = await attempt(request, identity, to: shard)
    guard first.wasResent, !first.result.isUnknown else {
      return try first.result.get(request.actor)
    }
    // A run that changes nothing commits nothing, so the copy at another node could still take
    // effect. This fetches the committed result, or commits one.
    identity.client?.isRetry = true
    let last = await attempt(request, identity, to: shard).result
    // These may come from before the shard has looked for a result.
    if case .failure(let code, _, let message) = last,
      [.timeout, .overloaded, .interrupted, .unknownMethod, .tooLarge].contains(code)
    {
      throw ActorError(code, request.actor, .unknown, message)
    }
    return try last.get(request.actor)
  }

  private func attempt(_ request: Request, _ identity: CallIdentity, to shard: Int) async
    -> (result: CallResult, wasResent: Bool)
  {
    let (direct, isStale) = leaders.link(to: shard, atSecond: time(nil))
    if isStale { Task.detached { await self.refreshLeaders() } }
    do {
      return try await perform(
        .call(request, identity, shard: UInt32(shard)), shard: shard, on: direct)
    } catch {
      var code: ActorError.Code = Task.isCancelled || link.isClosed ? .interrupted : .timeout
      if error.code == .incompatibleVersion { code = .unknownMethod }
      return (.failure(code, error.code == .unknown ? .unknown : .notDone, error.message), false)
    }
  }

  /// Makes a request that gives a `NodesAnswer`.
  @discardableResult func nodes(_ request: ClientRequest) async throws(ReplicationError) -> [NodeID]
  {
    let (result, wasResent) = try await perform(request, shard: 0)
    guard case .value(let bytes) = result,
      let answer: ClientRequest.NodesAnswer = try? bytes.decoded(droppingUnknownFields: true)
    else { throw ReplicationError(.unknown, "the node gave no answer: \(result.reason)") }
    if let failure = answer.failure {
      throw ReplicationError(answer.isUnknown || wasResent ? .unknown : .notDone, failure)
    }
    return answer.nodes.map { NodeID($0) }
  }
}

extension CallResult {
  fileprivate var isUnknown: Bool {
    if case .failure(_, .unknown, _) = self { true } else { false }
  }
}
