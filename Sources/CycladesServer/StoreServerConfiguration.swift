public import CycladesPaxos
package import CycladesReplication
public import CycladesStore
public import CycladesTransport

/// The order in which the commands of one connection take effect.
public enum PipelineOrder: String, CaseIterable, Sendable {
  /// The order in which they were sent, as on a single server.
  case connection
  /// That order within each shard. Commands for different shards are concurrent, which is faster.
  case shard
}

/// The configuration of one store node.
///
/// All nodes of a cluster must agree on ``cluster``, ``founders``, ``shards`` and ``spareShards``,
/// which together determine the initial placement of keys. Nodes that disagree refuse to connect.
public struct StoreServerConfiguration: Sendable {
  /// This node's ID, which must be a key of ``peers``.
  public var node: NodeID
  /// The cluster's name. A data folder belongs to one cluster permanently.
  public var cluster = "cyclades"
  /// The peer addresses of this node and of enough others to discover the rest.
  public var peers: [NodeID: SocketAddress]
  /// The host names of other nodes, each as `HOST:PORT`.
  ///
  /// While a node is unreachable, its name is resolved again every few seconds: a container has no
  /// address until it runs, and a different one each time. A node whose name does not resolve yet
  /// may be missing from ``peers``, but not from ``founders``.
  public var peerNames: [NodeID: String] = [:]
  /// The nodes that founded the cluster; by default all of ``peers``. A node that joins later is
  /// not a founder, and learns the founders from a member.
  public var founders: [NodeID]
  /// Whether this node joins, or has joined, a running cluster. Without it, a sole founder that has
  /// lost its data folder would found a new cluster.
  public var isJoining = false
  /// Whether a founder with an empty data folder may found the cluster. Turn it off once the cluster
  /// exists: such a node then starts only while another runs it.
  public var mayFound = true
  /// How long founders with empty data folders wait for the other founders, before a majority of them
  /// founds the cluster. With `nil`, the default, only all of them found it.
  ///
  /// Set it for a first start only: a missing founder may have the data of an existing cluster.
  public var foundingWait: Duration?
  /// The address of the cluster port, for Redis Cluster clients. Port 0 picks a free port.
  ///
  /// MOVED sends clients to this node's host in ``peers``, so listen there or on all addresses,
  /// unless ``announcedHost`` is set.
  public var clusterListen: SocketAddress
  /// The address of the plain port, for any client. Commands are forwarded to their shard's leader.
  public var plainListen: SocketAddress
  /// The address of the sentinel port, which is a Redis Sentinel and serves no keys; `nil`, the
  /// default, for none. The sentinel ports of all nodes name the same node's plain port.
  public var sentinelListen: SocketAddress?
  /// Whether the plain port answers as a standalone Redis does, without `CLUSTER` and `SENTINEL`.
  /// Some clients take a server that answers those for a cluster or a sentinel.
  public var isPlainPortStandalone = false
  /// The host name or address that clients are told, if it differs from that in ``peers``: behind
  /// NAT, in a container, or to match a certificate. At most 255 bytes, without whitespace.
  public var announcedHost: String?
  /// The cluster port that clients are told, if it differs from that of ``clusterListen``.
  public var announcedPort: UInt16?
  /// The plain port that clients are told, if it differs from that of ``plainListen``.
  public var announcedPlainPort: UInt16?
  /// The sentinel port that clients are told, if it differs from that of ``sentinelListen``.
  public var announcedSentinelPort: UInt16?
  /// The address on which to listen for other nodes; `nil` uses this node's address in ``peers``.
  public var peerListen: SocketAddress?
  /// The data folder. It is created if missing, and refused if it belongs to another node or holds
  /// something else.
  public var directory: String
  /// The initial number of shards: a power of two up to 4096.
  public var shards = 1
  /// Whether shards are split and merged by their size and load. It holds for the whole cluster from
  /// the start of any node that has it, and ``spareShards`` is no limit then.
  public var hasAutomaticShards = false
  /// Glob patterns of keys that stay in one shard, which makes scripts on them faster.
  ///
  /// The cluster keeps every pattern that any node has been started with.
  public var keepTogether: [String] = []
  /// In which order the pipelined commands of the plain port take effect.
  public var pipelineOrder = PipelineOrder.connection
  /// The number of reactors: event loop threads, each with an equal part of the shards and clients.
  ///
  /// Use one per available core, and no more than there are shards, including spare ones. A single
  /// shard runs on one thread; others share its work once it is split.
  ///
  /// Fixed when the data folder is created. The nodes of a cluster may have different numbers.
  public var reactors = 1
  /// How many more shards the cluster can gain by splitting.
  ///
  /// Each costs a little memory and some messages even while unused. Fixed when the cluster is
  /// founded. `nil` means 7 for a cluster of one shard, and 0 otherwise.
  public var spareShards: Int?
  /// The largest argument of a command in bytes, 512 MiB at most.
  ///
  /// A longer one is a protocol error, as in Redis. This limits what a client may send. APPEND and
  /// SETRANGE may build values of up to 512 MiB on every node.
  public var maximumValueBytes = StoreServerConfiguration.defaultValueBytes
  private static let defaultValueBytes = 512 << 20
  /// Larger values are uploaded in pieces, so timeouts need not allow for them.
  static let usualEntryValueBytes = 16 << 20
  /// The largest value that fits into one log entry. A log below cluster version 6 has no uploads in
  /// pieces, so a limit other than the default applies here too.
  var entryValueBytes: Int {
    maximumValueBytes == Self.defaultValueBytes ? Self.usualEntryValueBytes : maximumValueBytes
  }
  /// The memory limit for this node's keys and values (`maxmemory`), in bytes; `nil` for no limit.
  ///
  /// Once any node reaches its limit, all nodes refuse commands that may need more memory with
  /// Redis' `OOM` error, unless ``memoryPolicy`` evicts keys instead. Usage is measured once per
  /// event loop iteration and broadcast, so commands in flight may exceed the limit.
  ///
  /// The values that commands such as `COPY` create from a few bytes must fit into what each shard
  /// has left. Even without a limit, those commands are refused if keys and values would exceed
  /// three quarters of the machine's memory.
  ///
  /// `CONFIG SET maxmemory` changes the limit at run time.
  public var maximumMemoryBytes: Int?
  /// The bound on keys and values without a limit; set when a server starts, but not in
  /// simulations.
  var memoryCeiling: Int?
  /// The eviction policy: which keys are evicted when this node reaches its memory limit.
  ///
  /// Writers that outrun eviction wait for it, and are refused only if nothing can be evicted. Use
  /// the same policy on all nodes. `CONFIG SET maxmemory-policy` changes it at run time.
  public var memoryPolicy = MemoryPolicy.noEviction
  /// This node's failure zone, such as a rack or data centre.
  ///
  /// A shard's replicas are spread over zones if there are enough. At most 64 bytes, without
  /// whitespace. A node with an empty zone is in a zone of its own.
  public var zone = ""
  /// How long a node may be unreachable before its shards are re-replicated elsewhere; `nil` means
  /// never.
  ///
  /// This happens only if at least three nodes remain. A node that returns gets its share back.
  public var evictionGrace: Duration? = .seconds(300)
  /// The output buffer limit of a subscriber, in bytes. One that has more unread messages is
  /// disconnected when the next message arrives. It also limits the names of its subscriptions.
  public var subscriberBytesMax = 32 << 20
  /// The keyspace notifications to publish, in the letters of Redis' `notify-keyspace-events`;
  /// `KEA` selects all. `CONFIG SET` changes it on all nodes at run time.
  public var keyspaceEvents = ""
  /// The password that clients must send with AUTH or HELLO, at most 512 bytes; `nil` for none.
  ///
  /// Use the same on all nodes, or clients that follow MOVED are refused. Nodes authenticate each
  /// other with `reactor.secret` or `reactor.frameTLS` instead.
  public var password: String?
  /// The file from which ``password`` was read.
  package var passwordFile: String?
  /// The path of a file of users and their permissions, in Redis' ACL format; `nil` means one user
  /// with all permissions. Use the same on all nodes. The file is reloaded when it changes.
  public var usersFile: String?
  /// The TLS configuration of the client ports; `nil`, the default, disables TLS. If it has trust
  /// roots, clients must present a certificate.
  public var tls: TLS?
  /// Whether other machines are served without a secret, a certificate or a password.
  public var isInsecure: Bool {
    get { reactor.isInsecure }
    set { reactor.isInsecure = newValue }
  }
  /// The TLS configuration with which MIGRATE connects to its target. By default a node with TLS
  /// uses its certificate and the roots of its peers, and checks the target's name or address.
  public var migrateTLS: TLS?
  /// Whether MIGRATE sends values and the target's password in clear text, although the node has TLS.
  public var migratesInClearText = false
  /// The most clients served at once on all ports together (`maxclients`). Others get an error.
  public var maximumClients = 10_000
  /// The leader lease, which lets a shard's leader serve reads without asking a quorum; `nil`, the
  /// default, disables it. Reads stay linearizable as long as no clock drifts beyond the lease's
  /// bound.
  ///
  /// Use the same on all nodes. To change it, first stop all nodes for longer than the lease lasts.
  public var lease: Lease?
  /// Whether leadership follows the workload: each shard is led by the node at whose plain port
  /// most of its commands arrive, instead of leaders being spread evenly.
  ///
  /// This saves a quarter of the CPU time when all clients talk to one node, but leaders move with
  /// the load, and clients of the cluster port are redirected after them. Use the same on all
  /// nodes. A cluster with a single shard always behaves this way.
  public var leadsNearClients = false
  /// The request timeout: how long a command waits for its shard's leader before it fails with
  /// CLUSTERDOWN or UNKNOWNOUTCOME.
  ///
  /// The default of four seconds is longer than an election, which may take three, and shorter than
  /// the five after which many clients retry.
  public var timeout = Duration.seconds(4)
  /// How long a graceful shutdown waits for pending commands.
  public var drainTimeout = Duration.seconds(5)
  /// The limits of the replication layer that no other setting determines.
  package var hostLimits = HostLimits()
  /// The highest cluster version that this node supports; tests set it to imitate other builds.
  package var supportedVersion = ClusterVersion.latest
  /// The lowest one that it serves. Tests lower it with `supportedVersion`, to write an old log.
  var versionFloor: ClusterVersion { min(.floor, supportedVersion) }
  /// Shards depend on it: `INCRBYFLOAT` adds in `long double`, and Lua converts numbers as the
  /// processor does.
  package var architecture = Architecture.native
  package var scaling = ScalingPolicy()
  /// Whether a folder that has never taken part in a group may have other numbers of shards.
  package var refitsBlankFolder = false
  /// Whether this founder has an empty folder, although it has been part of the cluster.
  var hasLostFolder = false
  /// The reactor's limits and backend.
  public var reactor = ReactorConfiguration()

  /// Creates a configuration whose client ports are free ports on loopback, for nodes on one
  /// machine.
  public init(node: NodeID, peers: [NodeID: SocketAddress], directory: String) {
    self.node = node
    self.peers = peers
    self.directory = directory
    founders = peers.keys.sorted()
    clusterListen = .loopback()
    plainListen = .loopback()
  }

  /// The TLS settings of the client ports. They accept the secret too, and without a certificate
  /// they need no TLS.
  var clientTLS: TLS? {
    var all = reactor.securing(tls)
    if tls == nil { all?.isOptional = true }
    return all
  }

  /// Completes the credentials from the environment, and throws if the peer port would be open.
  package mutating func resolveCredentials() throws(ServerError) {
    do {
      try reactor.readSecret()
      if let address = peerListen ?? peers[node] {
        try reactor.requireCredentials(toListenOn: address, as: "the peer port")
      }
    } catch {
      throw ServerError(.badConfiguration, "\(error)")
    }
  }

  /// Checks the settings before anything is opened.
  ///
  /// - Throws: `ServerError` with code `badConfiguration`, naming the setting.
  package func validate() throws(ServerError) {
    func require(_ condition: Bool, _ message: @autoclosure () -> String) throws(ServerError) {
      if !condition { throw ServerError(.badConfiguration, message()) }
    }
    let known = peers.keys.sorted().map { String($0.rawValue) }.joined(separator: ", ")
    try require(peers[node] != nil, "node \(node.rawValue) is not among the peers (\(known))")
    try require(
      peers.keys.allSatisfy { $0.rawValue > 0 }, "a peer has the node ID 0; node IDs start at 1")
    try require(
      Set(peers.values).count == peers.count, "two peers have the same address; each needs its own")
    let host = peers[node]!.host
    try require(
      host != "0.0.0.0" && host != "::",
      "other nodes cannot reach node \(node.rawValue) at \(host); use its real address or name")
    try require(
      clusterListen != .loopback() || announcedHost != nil || host.hasPrefix("127.")
        || host == "::1",
      "cluster clients are sent to \(host), but clusterListen is not set; set it to that address")
    try require(
      announcedHost.map { (1...255).contains($0.utf8.count) && !$0.contains(where: \.isWhitespace) }
        ?? true,
      "the announced host '\(announcedHost ?? "")' must be 1 to 255 bytes without whitespace")
    try require(!founders.isEmpty, "the list of founders is empty")
    try require(!cluster.isEmpty, "the cluster name is empty")
    try require(!directory.isEmpty, "the path of the data folder is empty")
    try require(
      shards > 0 && shards <= 4096 && shards & (shards - 1) == 0,
      "\(shards) shards: the number must be a power of two from 1 to 4096")
    try require(
      shardGroups >= shards && shardGroups <= 4096,
      "\(shardGroups - shards) spare shards: the number must be 0 or more, and at most 4096 with the other shards"
    )
    try require(
      (1...min(shardGroups, Self.reactorsMax)).contains(reactors),
      "\(reactors) reactors: the number must be from 1 to \(Self.reactorsMax), and at most "
        + "the number of shards, including spare ones (\(shardGroups))")
    try require(
      maximumValueBytes > 0 && maximumValueBytes <= 512 << 20,
      "the value limit of \(maximumValueBytes) bytes must be from 1 byte to 512 MiB")
    try require(
      maximumMemoryBytes.map { $0 > 0 } ?? true, "the memory limit must be greater than 0, or unset"
    )
    try require(
      zone.utf8.count <= 64 && !zone.contains(where: \.isWhitespace),
      "the zone '\(zone)' is longer than 64 bytes or contains whitespace")
    try require(
      evictionGrace.map { $0 > .zero } ?? true, "the eviction grace period must be greater than 0")
    try require(
      password.map { (1...512).contains($0.utf8.count) } ?? true,
      "the password must be 1 to 512 bytes long, or unset")
    try require(
      KeyEvents.Kinds(keyspaceEvents) != nil,
      "the keyspace events '\(keyspaceEvents)' may contain only the letters '\(KeyEvents.Kinds.known)'"
    )
    try require(
      keepTogether.count <= 64 && keepTogether.allSatisfy { (1...256).contains($0.utf8.count) },
      "keep-together takes at most 64 patterns, each of 1 to 256 bytes")
    try require(timeout > .zero, "the request timeout must be greater than 0")
    try require(subscriberBytesMax > 0, "subscriberBytesMax must be greater than 0")
    try require(maximumClients > 0, "the client limit must be at least 1")
  }
}
