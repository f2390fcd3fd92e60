import CycladesClient
import CycladesStore

/// The masters of a Redis Cluster that serves all hash slots and is not moving any.
struct RedisCluster {
  struct Master {
    let id: String
    let endpoint: RedisEndpoint
    let slots: Set<Int>
  }

  /// A line of CLUSTER NODES: `id host:port@bus[,hostname] flags master ping pong epoch link
  /// slots...`.
  private struct Node {
    package let id: String
    let address: Substring
    let flags: [Substring]
    var slots: Set<Int> = []
    var isMigrating = false

    init?(_ line: Substring) {
      let fields = line.split(separator: " ")
      guard fields.count >= 8 else { return nil }
      (id, address, flags) = (String(fields[0]), fields[1], fields[2].split(separator: ","))
      for field in fields[8...] {
        let bounds = field.split(separator: "-").compactMap { Int($0) }
        if field.hasPrefix("[") {
          isMigrating = true
        } else if let first = bounds.first, let last = bounds.last, last < KeySlot.count {
          slots.formUnion(stride(from: first, through: last, by: 1))
        }
      }
    }
  }

  let masters: [Master]
  private let seed: RedisEndpoint

  /// Whether a server is a cluster node; `nil` if it refuses to tell.
  static func isEnabled(on server: RedisServer) async throws -> Bool? {
    if let fields = try await server.info("cluster") { return fields["cluster_enabled"] == "1" }
    // No ACL rule forbids HELLO.
    guard case .success(let reply) = try await server.ask(["HELLO", "2"]) else { return nil }
    return reply["mode"]?.string.map { $0 == "cluster" }
  }

  /// Asks any node for the masters, and each of them to confirm its slots.
  init(seed: RedisEndpoint) async throws {
    self.seed = seed
    let owners = try await Self.nodes(at: seed).filter {
      $0.flags.contains("master") && !$0.slots.isEmpty
    }
    masters = try owners.sorted { $0.id < $1.id }.map {
      Master(id: $0.id, endpoint: try Self.endpoint(of: $0, seed), slots: $0.slots)
    }
    let uncovered = masters.reduce(Set(0..<KeySlot.count)) { $0.subtracting($1.slots) }
    if let first = uncovered.min() {
      throw CommandFailure(
        "\(uncovered.count.grouped) hash slots of the Redis Cluster, the first of them \(first), are not covered by "
          + "a master. Repair the cluster, or import single masters with --single-node")
    }
    for master in masters {
      let own = try await Self.nodes(at: master.endpoint).first { $0.flags.contains("myself") }
      guard let own, own.id == master.id, own.slots == master.slots, !own.isMigrating else {
        throw CommandFailure(
          "\(master.endpoint.name) of the Redis Cluster is migrating hash slots or failing over. Import when "
            + "'redis-cli --cluster check' reports no problem")
      }
    }
  }

  /// Throws if slots have moved: a key that moves between the copies of two masters may be in
  /// neither.
  func verifyUnchanged() async throws {
    let now = try await RedisCluster(seed: seed)
    guard masters.elementsEqual(now.masters, by: { $0.id == $1.id && $0.slots == $1.slots }) else {
      throw CommandFailure(
        "the Redis Cluster moved hash slots or failed over during the import. Import again when it is stable"
      )
    }
  }

  private static func nodes(at endpoint: RedisEndpoint) async throws -> [Node] {
    let server = try await RedisServer(endpoint)
    switch try await server.ask(["CLUSTER", "NODES"]) {
    case .success(let reply):
      return (reply.string ?? "").split(whereSeparator: \.isNewline).compactMap { Node($0) }
    case .failure(let error):
      throw CommandFailure(
        "\(endpoint.name) is a node of a Redis Cluster, but refused CLUSTER NODES: \(error). Allow that command, or "
          + "import each master with --single-node")
    }
  }

  private static func endpoint(of node: Node, _ seed: RedisEndpoint) throws -> RedisEndpoint {
    // A node that has met no other does not know its own address.
    if node.flags.contains("myself") { return seed }
    let parts = node.address.split(separator: ",", omittingEmptySubsequences: false)
    let address = parts[0].prefix { $0 != "@" }
    guard let colon = address.lastIndex(of: ":"), colon > address.startIndex,
      let port = Int(address[colon...].dropFirst())
    else { throw CommandFailure("master \(node.id) of the Redis Cluster has no address") }
    var endpoint = seed
    (endpoint.host, endpoint.port) = (String(address[..<colon].filter { !"[]".contains($0) }), port)
    let hostname = parts.count > 1 && !parts[1].isEmpty ? [String(parts[1])] : []
    // Nodes often share one certificate, and announce only their IP addresses.
    endpoint.certificateNames = hostname + [endpoint.host] + seed.certificateNames
    return endpoint
  }
}
