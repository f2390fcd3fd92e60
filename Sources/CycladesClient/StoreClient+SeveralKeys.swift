import FoundationEssentials

/// The plain port of each node, by its cluster port.
///
/// As in Redis Cluster, the cluster port refuses a command with keys of several slots, even of one
/// shard. The plain port takes it, and a session is valid at both. The ports are learnt when they
/// are first needed, so a client that uses hash tags never connects to them.
struct PlainPorts {
  private(set) var addresses: [NodeAddress: NodeAddress] = [:]
  /// What waits for the query that is under way; `nil` if none is.
  var waiters: [(StoreClientError?) -> Void]?

  static let query = StoreCommand("CYCLADES", "STATUS")

  var isKnown: Bool { !addresses.isEmpty }

  /// The plain port of the node that has this port of either kind.
  subscript(node: NodeAddress) -> NodeAddress? {
    addresses[node] ?? (addresses.values.contains(node) ? node : nil)
  }

  /// What to add to the message of a timeout.
  var hint: String {
    let names = addresses.values.map(\.description).sorted().joined(separator: ", ")
    return isKnown ? "; keys of several slots need a plain port, so check \(names)" : ""
  }

  /// Applies a reply to CYCLADES STATUS. Returns false if it names no plain port.
  mutating func update(_ reply: StoreReply) -> Bool {
    struct Status: Decodable {
      struct Node: Decodable { let clusterAddress, plainAddress: String? }
      let nodes: [Node]
    }
    let status = try? JSONDecoder().decode(Status.self, from: Data(reply.bytes ?? []))
    var found: [NodeAddress: NodeAddress] = [:]
    for node in status?.nodes ?? [] {
      guard let cluster = node.clusterAddress.flatMap({ NodeAddress($0[...]) }) else { continue }
      found[cluster] = node.plainAddress.flatMap { NodeAddress($0[...]) }
    }
    if !found.isEmpty { addresses = found }
    return !found.isEmpty
  }
}

/// Commands whose keys have several slots.
extension StoreClient {
  static let crossShardReason = "the keys belong to different shards; give them the same {tag}"

  /// The plain port of a node or, while that is unreachable, of another. Until the ports are known
  /// it is the given address, which is a plain port already if the client was connected to one.
  func plainPort(near node: NodeAddress) -> NodeAddress {
    let address = plainPorts.isKnown ? plainPorts[node] : node
    if let address, links[address]?.isBackingOff != true { return address }
    // The node may have restarted with other ports.
    if address == nil { refresh() }
    return anyNode(of: plainPorts.isKnown ? Array(plainPorts.addresses.values) : nil)
  }

  /// Asks any node for the plain ports of all, then calls `done` with the failure, if any.
  func learnPlainPorts(then done: @escaping (StoreClientError?) -> Void = { _ in }) {
    let isUnderWay = plainPorts.waiters != nil
    if !isUnderWay { plainPorts.waiters = [] }
    plainPorts.waiters?.append(done)
    if isUnderWay { return }
    begin(PlainPorts.query, Route(effect: .none), within: configuration.timeout) { result in
      var failure: StoreClientError?
      switch result {
      case .success(let reply) where self.plainPorts.update(reply): break
      case .success: failure = StoreClientError(.badReply, .notDone, "it names no plain port")
      case .failure(let error): failure = error
      }
      for waiter in self.plainPorts.waiters.take() ?? [] { waiter(failure) }
    }
  }

  func failAcrossShards(_ call: Call, _ error: StoreServerError? = nil) {
    guard let group = call.group, call.number != nil, call.mayHaveRun, !group.isProbing else {
      return fail(call, .crossSlot, Self.crossShardReason, error)
    }
    group.isProbing = true
    call.route = group.members[0].route
    dispatch(call)
  }

  func handleCrossSlot(_ call: Call, _ error: StoreServerError, from node: NodeAddress) {
    let isAtPlainPort = plainPorts[node] == node
    // A shard may have been split.
    if !error.isOfClusterPort { refresh() }
    guard error.isOfClusterPort || call.group == nil, !isAtPlainPort, call.route.slots != nil else {
      return failAcrossShards(call, error)
    }
    // The client does not find all keys of every command: not the destination of SORT, for one.
    moveToPlainPort(call, after: error)
  }

  func moveToPlainPort(_ call: Call, after error: StoreServerError?) {
    call.route.needsPlainPort = true
    if plainPorts.isKnown { return dispatch(call) }
    learnPlainPorts { failure in
      guard let failure else { return self.dispatch(call) }
      let isRefused = failure.code == .server || failure.code == .badReply
      guard isRefused else { return self.retryLater(call) }
      self.fail(call, .crossSlot, Self.noPlainPortReason(failure), error)
    }
  }

  static func noPlainPortReason(_ failure: StoreClientError) -> String {
    "keys of several slots need a plain port, and CYCLADES STATUS did not give one "
      + "(\(failure.message)); connect to the plain ports, or give the keys the same {tag}"
  }
}

extension StoreServerError {
  /// Whether a CROSSSLOT reply is about slots, not shards, so that a plain port may take the command.
  var isOfClusterPort: Bool { description.hasSuffix("the same slot") }
}
