public import CycladesPaxos
public import CycladesTransport

/// The configuration of a ``Replica``: one group, replicated on all peers.
public struct ReplicaConfiguration: Sendable {
  /// The cluster's name; all replicas must give the same.
  public var cluster: String
  /// This replica, a key of `peers`.
  public var node: NodeID
  /// The address at which the others reach each replica.
  public var peers: [NodeID: SocketAddress]
  /// The `HOST:PORT` names of replicas, which are resolved again while a replica is unreachable.
  /// Only this replica needs an entry in `peers` as well.
  public var peerNames: [NodeID: String] = [:]
  /// The address to listen on, if it differs from the one in `peers`, as behind NAT or in a
  /// container.
  public var listen: SocketAddress?
  /// The founding members, identical on all replicas. A replica that joins later is not among them.
  ///
  /// Unless it is set, the replica uses the founders that its data folder remembers. With a new
  /// folder it asks its peers for them if it `isJoining`, and otherwise takes all of `peers`.
  public var founders: [NodeID] {
    get { givenFounders ?? initialPeers.union(peerNames.keys).sorted() }
    set { givenFounders = newValue }
  }
  private(set) var givenFounders: [NodeID]?
  private let initialPeers: Set<NodeID>
  /// Whether the group is already running, so that a replica with a new data folder waits for its
  /// state. Set it for a replica that will be added, and for one that has lost its folder: a founder
  /// that was the only one, or cannot reach the others, would otherwise found the group again.
  public var isJoining = false
  /// Whether a joining replica fails to start, rather than assume the default, if no peer tells it
  /// the founders.
  package var requiresFounders = false
  /// Whether the founders come from the peers, and the replica adds itself to the group.
  package var joinsAutomatically = false
  /// See `HostConfiguration`.
  package var mayFound = true
  /// How long founders with empty data folders wait for the other founders, before a majority of them
  /// founds the cluster. With `nil`, the default, only all of them found it.
  ///
  /// Set it for a first start only: a missing founder may have the data of an existing cluster.
  public var foundingWait: Duration?
  package var app: AppSettings?
  /// The write quorum: how many replicas must have a command on disk before it is decided; `nil`
  /// for a majority. Identical on all replicas. See `Membership.acceptances`.
  public var acceptances: Int?
  /// The data folder, which no other replica may use.
  public var directory: String
  /// Election and heartbeat times.
  public var timing = Timing()
  /// Memory and batch bounds.
  public var limits = HostLimits()
  /// Leader leases for reads; see ``HostConfiguration/lease``.
  public var lease: Lease?
  /// Mutual TLS between replicas: this one's certificate and the trusted roots, which must be the
  /// same on all. Any certificate from those roots is accepted as a server. `nil`,
  /// the default, disables TLS.
  public var tls: TLS?
  /// The cluster's secret. By default, that in the file which `CYCLADES_SECRET_FILE` names.
  public var secret: Secret?
  /// Whether other machines are served without ``secret`` or ``tls``; also set by
  /// `CYCLADES_INSECURE=1`.
  public var isInsecure = false

  /// Makes a configuration with default timing and limits.
  public init(cluster: String, node: NodeID, peers: [NodeID: SocketAddress], directory: String) {
    self.cluster = cluster
    self.node = node
    self.peers = peers
    self.directory = directory
    initialPeers = Set(peers.keys)
  }

  /// The configuration of the host of this replica's one group.
  package func host(founders: [NodeID]) throws(ReplicationError) -> HostConfiguration {
    guard let address = peers[node] else {
      throw ReplicationError(.badConfiguration, "node \(node) is not in the list of peers")
    }
    var host = HostConfiguration(
      cluster: cluster, node: node, peers: peers, peerListen: listen ?? address,
      directory: directory,
      groups: [GroupConfiguration(id: 0, members: founders, acceptances: acceptances)])
    host.timing = timing
    host.limits = limits
    host.lease = lease
    host.isJoining = isJoining
    host.mayFound = mayFound
    host.foundingWait = foundingWait
    host.founders = founders
    host.refitsBlankFolder = joinsAutomatically
    host.app = app
    return host
  }
}

/// The replica that answers a query.
public enum ReadSource: Sendable {
  /// The leader, to which the query is forwarded. Linearizable.
  case leader
  /// A follower read: the local replica answers once it has reached the leader's read index.
  /// Linearizable, and it spares the leader large replies and long queries.
  case here
  /// A stale read: the local replica answers at once, without contacting any peer. The reply can be
  /// arbitrarily old during a partition, and older than an earlier reply.
  case hereStale
}
