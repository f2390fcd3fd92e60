/// An app's cluster, as one node sees it after asking the others.
///
/// The figures are samples, not a consistent cut. Those of nodes that did not answer are missing.
public struct AppStatus: Codable, Sendable, Equatable {
  /// A change of the cluster that is held up.
  public typealias Wait = StatusReport.Wait

  /// A member of the cluster.
  public struct Node: Codable, Sendable, Equatable {
    /// The node's ID.
    public let id: UInt32
    /// The address at which other nodes reach it.
    public let address: String
    /// Its failure zone; empty if it has none.
    public let zone: String
    /// Its share of the shards relative to other nodes.
    public let weight: Double
    /// `up`, `draining`, `silent` (connected, but did not answer in time) or `down`.
    public let state: String
    /// The app version that its release declares; `nil` if it is down.
    public let appVersion: Int?
    /// `nil` if the node did not answer, or runs Cyclades 0.3.0 or earlier.
    public let figures: Figures?
    /// `slow` or `stalled`; `nil` if its disk works.
    public internal(set) var diskFault: String?
  }

  /// What a node reports about itself.
  public struct Figures: Codable, Sendable, Equatable {
    /// Whether it should get clients.
    public internal(set) var isReady: Bool
    /// The most log entries by which one of its replicas trails its leader.
    public internal(set) var lag = 0
    /// The size of its replicas' states. A `Replicated` or `Sharded` measures it only with a limit.
    public internal(set) var storedBytes: Int?
    /// Its limit on that size; `nil` if it has none.
    public internal(set) var storedBytesMax: Int?
    /// Seconds since it started.
    public let uptimeSeconds: Int
    /// The resident set size of its process.
    public let residentBytes: Int
    /// The size of its log.
    public let logBytes: Int
    /// Whether its disk is almost full.
    public let isDiskFull: Bool
    /// How often replicas were found to differ.
    public let divergences: Int
    /// When its TLS certificate expires, in seconds since 1970.
    public let certificateExpiry: Int?
  }

  /// One shard of the app's state. All but its `id` are those of the Paxos group that holds it.
  public struct Shard: Codable, Sendable, Equatable {
    /// The shard's index.
    public let id: UInt32
    /// The group that holds it, perhaps with other shards of actors; `nil` if the reporting node runs Cyclades
    /// 0.5.0 or earlier, where each shard has its own.
    public let group: UInt32?
    /// `nil` during an election, and without a quorum.
    public let leader: UInt32?
    /// The nodes that hold it, including the learners, in ascending order.
    public let members: [UInt32]
    /// The members that do not vote yet.
    public let learners: [UInt32]
    /// The nodes that should hold it.
    public let planned: [UInt32]
    /// The last log slot known to be committed.
    public let commit: Int
    /// The log entries by which the slowest replica that answered trails.
    public let lag: Int
    /// The app version in force; `nil` if no replica answered.
    public let appVersion: Int?
  }

  /// Something that needs an operator's attention.
  public struct Problem: Codable, Sendable, Equatable {
    /// `critical` or `warning`.
    public let severity: String
    /// What is wrong, and what to do.
    public let text: String
  }

  /// The cluster's name.
  public let cluster: String
  /// The reporting node.
  public let node: UInt32
  /// The lowest app version in force among the shards; `nil` if no replica answered.
  public let appVersion: Int?
  /// All nodes, sorted by ID.
  public let nodes: [Node]
  /// All shards, by index. A `Replicated` has one.
  public let shards: [Shard]
  /// What joins, moves and upgrades wait for.
  public let waits: [Wait]
  /// Critical ones first; empty if the cluster is healthy.
  public let problems: [Problem]
  /// `nil` unless the app is an `ActorCluster`.
  public let actors: Actors?
}

extension AppStatus {
  /// The status of a node without peers or a data folder.
  package init(inMemory node: UInt32, appVersion: Int, actors: Actors? = nil) {
    let own = Node(
      id: node, address: "", zone: "", weight: 1, state: "up", appVersion: appVersion, figures: nil)
    let shard = Shard(
      id: 0, group: 0, leader: node, members: [node], learners: [], planned: [node], commit: 0,
      lag: 0,
      appVersion: appVersion)
    self.init(
      cluster: "", node: node, appVersion: appVersion, nodes: [own], shards: [shard], waits: [],
      problems: actors?.problems ?? [], actors: actors)
  }
}
