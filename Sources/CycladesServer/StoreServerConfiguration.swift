public import CycladesPaxos
package import CycladesReplication
public import CycladesStore
public import CycladesTransport

/// How one node of a store serves.
///
/// All nodes of a cluster must agree on `cluster`, `founders`, `shards` and `spareShards`: together they
/// say where the keys were when the cluster was made. What disagrees is refused when nodes connect.
public struct StoreServerConfiguration: Sendable {
  /// This node's number, one of those in `peers`.
  public var node: NodeID
  /// The cluster's name; a data folder belongs to one cluster for good.
  public var cluster = "cyclades"
  /// Where nodes reach each other: this one, and enough others to find the rest.
  public var peers: [NodeID: SocketAddress]
  /// The names of other nodes, each as `HOST:PORT`. While a node cannot be reached, its name is looked up again
  /// every few seconds: a container has none until it runs, and another address each time.
  ///
  /// One whose name has no address yet may be missing in `peers`, but not in `founders`.
  public var peerNames: [NodeID: String] = [:]
  /// The nodes that the cluster began with; by default all of `peers`. A node that joins later is
  /// not among them, and learns of them from one that is there.
  public var founders: [NodeID]
  /// Whether the cluster runs already, and this node joins it, or has. One that founded it and has lost its
  /// data folder would otherwise found another, if it did so alone.
  public var isJoining = false
  /// Where to listen for cluster clients. MOVED sends them to this node's host in `peers`, so it must
  /// listen there, or at every address, unless `announcedHost` says otherwise. Port 0 takes a free one.
  public var clusterListen: SocketAddress
  /// Where to listen for any client; commands are forwarded to where they belong.
  public var plainListen: SocketAddress
  /// The name or address by which clients reach this node, where it is not that in `peers`: behind a router, in
  /// a container, or because certificates have names. At most 255 bytes without blanks.
  public var announcedHost: String?
  /// The port at which cluster clients reach this node, where it is not the one that it listens at.
  public var announcedPort: UInt16?
  /// The same for the clients of `plainListen`.
  public var announcedPlainPort: UInt16?
  /// Where to listen for other nodes; `nil` is this node's address in `peers`.
  public var peerListen: SocketAddress?
  /// The data folder; made when missing, refused when it is another node's or something else.
  public var directory: String
  /// The number of shards that the cluster begins with; a power of two up to 1024. Transactions, scripts and
  /// others that combine keys need these in one shard.
  public var shards = 1
  /// The number of reactors, each a thread with an even part of the shards and of the clients: as many as
  /// there are processors to use, and not more than shards, spare ones included. A shard that is the only one has
  /// a thread to itself, and others take part in its work as soon as it is split.
  ///
  /// Fixed when the data folder is made. The nodes of a cluster may have different numbers.
  public var reactors = 1
  /// How many more it can get, by splitting those that there are. Each costs a little memory and some
  /// messages also while it is not used. Fixed when the cluster is made. `nil` is 7 where it begins with one
  /// shard, and else 0.
  public var spareShards: Int?
  /// The largest argument of a command in bytes, 512 MiB at most.
  ///
  /// A longer one is a protocol error, as in Redis. It bounds what a client may send, not what APPEND
  /// and SETRANGE may build up, whose bound is 512 MiB on every node.
  public var maximumValueBytes = 16 << 20
  /// What keys and values of this node may take, in bytes; `nil` is no limit.
  ///
  /// When a node has reached it, no node of the cluster takes commands that may need more: they are
  /// refused with Redis' `OOM` error, unless ``memoryPolicy`` lets keys go instead. Looked at once a turn
  /// and told to the other nodes, so it may be exceeded by what is under way. What commands such as `COPY` make of
  /// a few bytes has to fit into what each shard finds left. These are refused without a limit, too, when keys and
  /// values would take more than three quarters of the machine's memory. `CONFIG SET maxmemory` changes it while the
  /// node runs.
  public var maximumMemoryBytes: Int?
  /// What keys and values may come to without a limit; set where a server starts, and not in simulations.
  var memoryCeiling: Int?
  /// Which keys go when this node has reached its limit.
  ///
  /// Commands are refused only if memory grows all the same, by a sixteenth of the limit or 16 MiB, whichever is
  /// more. Best the same on all nodes. `CONFIG SET maxmemory-policy` changes it while the node runs.
  public var memoryPolicy = MemoryPolicy.noEviction
  /// Where this node stands, such as a rack or a data centre. The replicas of a shard are spread over
  /// zones as far as there are enough. At most 64 bytes without blanks; empty is a zone of its own.
  public var zone = ""
  /// How long a node may be out of reach before others get what it holds; `nil` is for ever. Only
  /// done when at least three nodes are left. A node that comes back gets its share again.
  public var evictionGrace: Duration? = .seconds(300)
  /// How many bytes of messages may wait for a client that listens to channels and does not read; one
  /// with more is closed when the next message comes.
  public var listenerBytesMax = 8 << 20
  /// What happens to keys and is published, in the letters of Redis' `notify-keyspace-events`: `KEA` for all of
  /// it. `CONFIG SET` changes it on all nodes while they run.
  public var keyspaceEvents = ""
  /// What clients must say before they are served, with AUTH or HELLO, at most 512 bytes; `nil` is nothing.
  /// The same on all nodes, or clients that follow MOVED are refused.
  ///
  /// Nodes do not ask each other for one, but for certificates: see `reactor.frameTLS`. Without, keep
  /// the peers' port to the nodes.
  public var password: String?
  /// The path of a file with the users that may log in, and what each may do, in the form of Redis' ACL files;
  /// `nil` is one user, who may do everything. The same on all nodes. It may change while they run: a login
  /// finds what it says by then.
  public var usersFile: String?
  /// What clients are shown, and with roots asked for, on both ports; `nil`, the default, is no TLS.
  public var tls: TLS?
  /// The clients served at once, both listeners together; others are refused with an error.
  public var maximumClients = 10_000
  /// Lets the leader of a shard answer reads by its clock, without asking a quorum; `nil`, the default,
  /// never. Reads stay linearizable as long as no node's clock drifts beyond the lease's bound.
  ///
  /// The same on all nodes; to change it, stop all of them first, for longer than it lasts.
  public var lease: Lease?
  /// Has a shard led by the node at whose plain port most of its commands come in, instead of spreading
  /// leaders evenly: that takes a quarter less CPU where all clients talk to one node, but leaders move
  /// with the load, and clients of the cluster port are sent after them. The same on all nodes. A shard that
  /// is the only one is led there in any case.
  public var leadsNearClients = false
  /// How long a command waits for its shard to have a leader before the client is told that there is
  /// none, or that the outcome is unknown.
  ///
  /// An election may take three seconds. And many clients give up after five, and send the command again.
  public var timeout = Duration.seconds(4)
  /// The request timeout: another name for ``timeout``.
  public var patience: Duration {
    get { timeout }
    set { timeout = newValue }
  }
  /// How long `stop` waits for answers that are still owed to clients.
  public var drainTimeout = Duration.seconds(5)
  /// Bounds of the replication layer, where nothing above decides them.
  package var hostLimits = HostLimits()
  /// The highest cluster version that this node takes part in; tests stand in for other builds with it.
  package var supportedVersion = ClusterVersion.latest
  /// Shards depend on it: `INCRBYFLOAT` adds in `long double`, and Lua converts numbers as the processor does.
  package var architecture = Architecture.native
  /// The reactor's limits and backend.
  public var reactor = ReactorConfiguration()

  /// A configuration with loopback client listeners on free ports: for nodes on one machine.
  public init(node: NodeID, peers: [NodeID: SocketAddress], directory: String) {
    self.node = node
    self.peers = peers
    self.directory = directory
    founders = peers.keys.sorted()
    clusterListen = .loopback()
    plainListen = .loopback()
  }

  /// Checks what can be checked before anything is opened.
  ///
  /// - Throws: `ServerError` with code `badConfiguration`, naming the setting.
  package func validate() throws(ServerError) {
    func require(_ condition: Bool, _ message: @autoclosure () -> String) throws(ServerError) {
      if !condition { throw ServerError(.badConfiguration, message()) }
    }
    let known = peers.keys.sorted().map { String($0.rawValue) }.joined(separator: ", ")
    try require(peers[node] != nil, "node \(node.rawValue) is not among the peers (\(known))")
    try require(
      peers.keys.allSatisfy { $0.rawValue > 0 }, "node numbers begin with 1; a peer has number 0")
    try require(
      Set(peers.values).count == peers.count, "two peers have the same address; each needs its own")
    let host = peers[node]!.host
    try require(
      host != "0.0.0.0" && host != "::",
      "others cannot reach node \(node.rawValue) at \(host): give its address or name")
    try require(
      clusterListen != .loopback() || announcedHost != nil || host.hasPrefix("127.")
        || host == "::1",
      "cluster clients are sent to \(host), but clusterListen is not set: listen there")
    try require(
      announcedHost.map { (1...255).contains($0.utf8.count) && !$0.contains(where: \.isWhitespace) }
        ?? true,
      "the announced host '\(announcedHost ?? "")' is no name or address")
    try require(!founders.isEmpty, "a cluster needs founders")
    try require(!cluster.isEmpty, "the cluster needs a name")
    try require(!directory.isEmpty, "the data folder needs a path")
    try require(
      shards > 0 && shards <= 1024 && shards & (shards - 1) == 0,
      "\(shards) shards: the number must be a power of two from 1 to 1024")
    try require(
      shardGroups >= shards && shardGroups <= 2048,
      "\(shardGroups - shards) spare shards: with the others they must be no more than 2048")
    try require(
      (1...min(shardGroups, Self.reactorsMax)).contains(reactors),
      "\(reactors) reactors: there must be at least 1, and at most \(Self.reactorsMax) or as "
        + "many as shards, spare ones included (\(shardGroups))")
    try require(
      maximumValueBytes > 0 && maximumValueBytes <= 512 << 20,
      "a value limit of \(maximumValueBytes) bytes: it must be from 1 to 512 MiB")
    try require(
      maximumMemoryBytes.map { $0 > 0 } ?? true, "a memory limit is above 0, or there is none")
    try require(
      zone.utf8.count <= 64 && !zone.contains(where: \.isWhitespace),
      "the zone '\(zone)' is longer than 64 bytes or has blanks")
    try require(
      evictionGrace.map { $0 > .zero } ?? true, "nodes are given some time to come back")
    try require(
      password.map { (1...512).contains($0.utf8.count) } ?? true,
      "a password has 1 to 512 bytes, or there is none")
    try require(
      KeyEvents.Kinds(keyspaceEvents) != nil,
      "the events '\(keyspaceEvents)' are not letters of '\(KeyEvents.Kinds.known)'")
    try require(timeout > .zero, "commands need some patience with their shard")
    try require(listenerBytesMax > 0, "listeners need some room for messages")
    try require(maximumClients > 0, "at least one client must be allowed")
  }
}
