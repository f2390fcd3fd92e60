import CycladesPaxos
import CycladesReplication

/// One of the ports that clients connect to.
enum ClientPort {
  /// Speaks the Redis Cluster protocol: a key whose shard is led elsewhere gets MOVED.
  case cluster
  /// Serves every key, by forwarding to the shard's leader.
  case plain
  /// Is a Redis Sentinel, and serves no keys.
  case sentinel

  /// The server mode that INFO and HELLO report.
  var mode: String {
    switch self {
    case .cluster: "cluster"
    case .plain: "standalone"
    case .sentinel: "sentinel"
    }
  }
}

/// The address at which clients reach a listener: a host name or IP address, and a port.
struct ClientAddress: Hashable, Sendable, CustomStringConvertible {
  var host: String
  var port: UInt16

  var description: String { host.contains(":") ? "[\(host)]:\(port)" : "\(host):\(port)" }
}

/// The client addresses that a node sends to its peers in the handshake.
///
/// Nodes are configured only with each other's peer addresses; client ports may be ephemeral.
struct NodeAnnouncement: Equatable, Sendable {
  var host: String
  var clusterPort: UInt16
  var plainPort: UInt16
  /// Not in the handshake, whose format earlier releases fix, but in ``SentinelHello``.
  var sentinelPort: UInt16?

  init(host: String, clusterPort: UInt16, plainPort: UInt16) {
    self.host = host
    self.clusterPort = clusterPort
    self.plainPort = plainPort
  }

  /// Parses a peer's announcement; `nil` if it is malformed.
  init?(_ bytes: [UInt8]) {
    let fields = String(decoding: bytes, as: UTF8.self)
      .split(separator: " ", maxSplits: 2, omittingEmptySubsequences: false)
    guard fields.count == 3, let cluster = UInt16(fields[0]), let plain = UInt16(fields[1]),
      !fields[2].isEmpty
    else { return nil }
    self.init(host: String(fields[2]), clusterPort: cluster, plainPort: plain)
  }

  /// The string `clusterPort plainPort host`. The host is last, so it may contain anything.
  var bytes: [UInt8] { Array("\(clusterPort) \(plainPort) \(host)".utf8) }

  func address(for port: ClientPort) -> ClientAddress? {
    let number = port == .sentinel ? sentinelPort : port == .cluster ? clusterPort : plainPort
    return number.map { ClientAddress(host: host, port: $0) }
  }
}

/// The client addresses of the cluster's nodes, and which nodes are connected.
final class NodeDirectory {
  private let own: NodeID
  private var ownAnnouncement: NodeAnnouncement?
  private unowned let host: any ShardHost

  init(own: NodeID, _ host: any ShardHost) {
    self.own = own
    self.host = host
  }

  /// Records this node's client addresses, and announces them to its peers.
  func announce(_ announcement: NodeAnnouncement) {
    ownAnnouncement = announcement
    host.announcement = announcement.bytes
  }

  /// A node's address for a client port; `nil` until it has connected or, for this node, is
  /// listening.
  func address(of node: NodeID, for port: ClientPort) -> ClientAddress? {
    if node == own { return ownAnnouncement?.address(for: port) }
    let announced = host.peer(node)?.announcement
    return announced.flatMap(NodeAnnouncement.init)?.address(for: port)
  }

  /// Whether a node is this one or is connected to it.
  func isConnected(to node: NodeID) -> Bool {
    node == own || host.peer(node)?.isConnected == true
  }

  /// The Redis Cluster node ID: 40 hexadecimal digits, the same on every node.
  func clusterID(of node: NodeID) -> String {
    let digits = String(node.rawValue, radix: 16)
    return String(repeating: "0", count: 40 - digits.count) + digits
  }
}

extension NodeID {
  /// The node that a member of the placement ring stands for.
  init(member: String) { self.init(rawValue: UInt32(member)!) }
}
