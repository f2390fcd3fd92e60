import CycladesOperations
public import CycladesPaxos
package import CycladesReplication
public import CycladesState
import CycladesStateMachine
public import CycladesTransport
public import Logging

/// The configuration of one node of a replicated state.
///
/// ```swift
/// let configuration = ReplicatedConfiguration(
///   cluster: "bank", node: 1, peers: [1: "bank-1:7300", 2: "bank-2:7300", 3: "bank-3:7300"],
///   directory: "/var/lib/bank")
/// ```
public struct ReplicatedConfiguration: Sendable {
  /// The cluster's name; all nodes must give the same.
  public var cluster: String
  /// This node, a key of `peers`.
  public var node: NodeID
  /// The `HOST:PORT` at which the others reach each node.
  ///
  /// The start waits up to 40 seconds for this node's own name to resolve. The others are resolved again
  /// whenever they are unreachable.
  public var peers: [NodeID: String]
  /// The data folder, which no other node may use.
  public var directory: String
  /// The `HOST:PORT` to listen on, if it differs from the one in `peers`, as in `0.0.0.0:7300`.
  public var listen: String?
  /// Whether the group is already running. Set it for a node that will be added, and for one that
  /// has lost its data folder.
  public var isJoining = false
  /// Whether the node finds out by itself if it founds the cluster or joins it, and adds itself at its
  /// start unless it is a member. `founders` then counts only if no cluster exists.
  ///
  /// With an empty data folder, `start` waits until a running member answers, or all founders with
  /// lower IDs have started. ``init(environment:)`` sets this.
  public var joinsAutomatically = false
  /// Whether a founder with an empty data folder may found the cluster. Turn it off once the cluster
  /// exists: such a node then starts only while another runs it.
  public var mayFound = true
  /// How long founders with empty data folders wait for the other founders, before a majority of them
  /// founds the cluster. With `nil`, the default, only all of them found it.
  ///
  /// Set it for a first start only: a missing founder may have the data of an existing cluster.
  public var foundingWait: Duration?
  /// For `Sharded` and actors: this node's failure zone, which it sets at each start. The replicas of
  /// a shard are spread over zones. `nil` keeps the zone that the cluster has for it.
  public var zone: String?
  /// For `Sharded` and actors: this node's relative share of the shards, from 0.01 to 100, which it
  /// sets at each start. `nil` keeps the weight that the cluster has for it, at first 1.
  public var weight: Double?
  /// The founding members, identical on all nodes.
  ///
  /// By default a node uses those that its data folder remembers. With a new folder it asks its
  /// peers for them if it `isJoining`, and otherwise takes all of `peers`.
  public var founders: [NodeID]?
  /// The interval between a leader's heartbeats.
  public var heartbeatInterval = Duration.milliseconds(50)
  /// How long a follower waits for a silent leader, and a leader for a silent quorum.
  public var electionTimeout = Duration.milliseconds(500)
  /// How long a command or read waits before it fails as *not done* or *unknown*.
  public var requestTimeout = Duration.seconds(10)
  /// For `Sharded`: how long a node may be unreachable before its shards are re-replicated elsewhere;
  /// `nil` means never. A node that returns gets them back.
  public var evictionGrace: Duration? = .seconds(300)
  /// For `Sharded`: the number of reactors (event loops) among which the node divides its shards, from
  /// 1 to 64. It is fixed for the lifetime of a data folder, and may differ between nodes.
  public var reactors = 1
  /// The largest encoded command, in bytes.
  public var commandBytesMax = HostLimits().commandBytesMax
  /// The most bytes in the encoded states of this node's replicas; `nil` for no limit. Beyond it, the
  /// commands for which the state's `mayGrow` is true are refused as *not done*.
  public var storedBytesMax: Int?
  /// The logged commands that are answered *not done* instead of being applied, because `apply`
  /// traps on them. Identical on all nodes.
  public var skippedCommands: Set<CommandPosition> = []
  /// Whether the node starts although replaying its log gives other results than it acknowledged.
  ///
  /// That rewrites history, so set it for one start only. Prefer to run the previous release once
  /// more and to end it with `stop()`, which leaves nothing to replay.
  public var acceptsChangedResults = false
  /// The cluster's secret, which authenticates and encrypts the connections of nodes and clients. By
  /// default, that in the file which `CYCLADES_SECRET_FILE` names. A node that listens beyond loopback
  /// needs it, ``tls`` or ``isInsecure``.
  public var secret: Secret?
  /// Mutual TLS between the nodes; `nil` for none.
  public var tls: TLS?
  /// Whether other machines are served without a secret, a certificate or a password; also set by
  /// `CYCLADES_INSECURE=1`. With ``secret`` or ``tls``, peers that lack them still get plaintext.
  public var isInsecure = false
  /// The `HOST:PORT` on which the node serves its probes, `/metrics` and a live page; `nil`
  /// for none. It uses ``tls``, and needs the package trait `HTTP`.
  public var http: String?
  /// A file whose first line is the password of the HTTP port, for Basic authentication with any user
  /// name. Without it or ``tls``, other machines get only the probes.
  public var httpPasswordFile: String?
  /// Further host names under which the HTTP port answers requests that have no password, such as a
  /// proxy's. Addresses, `localhost` and the node's own names need no entry.
  public var httpHosts: [String] = []
  /// Receives the node's log messages.
  public var logger = Logger(label: "cyclades")
  /// Replaces `State.appVersion` for actors, whose state is built in.
  package var appVersion: Int?
  /// Whether the app version waits for `ShardAccess.holdAppVersion(false)`.
  package var holdsAppVersion = false
  /// Whether a new cluster's shards share groups, as those of actors do. Tests clear it to found one as 0.5.0 did.
  package var sharesGroups = true
  /// What `findCluster` has found for an empty data folder.
  var search: FoundingStart?
  /// Set during a start; see `beginStart`.
  var monitor: AppMonitor?
  /// Whether errors name variables instead of fields.
  var isFromEnvironment = false

  /// Makes a configuration with the defaults, which suit nodes in one data centre.
  public init(cluster: String, node: NodeID, peers: [NodeID: String], directory: String) {
    self.cluster = cluster
    self.node = node
    self.peers = peers
    self.directory = directory
  }

  /// Checks the configuration, resolves this node's own addresses, and converts it for the byte
  /// tier. The other peers are only in `peerNames`.
  package func resolved() async throws(ReplicationError) -> ReplicaConfiguration {
    try validate()
    let own = try await resolve(
      own: peers[node]!, field: isFromEnvironment ? "CYCLADES_PEERS" : "peers[\(node)]")
    var result = ReplicaConfiguration(
      cluster: cluster, node: node, peers: [node: own], directory: directory)
    result.peerNames = peers
    if let listen {
      result.listen = try await resolve(
        own: listen, field: isFromEnvironment ? "CYCLADES_LISTEN" : "listen")
    }
    if let founders { result.founders = founders }
    result.isJoining = isJoining
    result.joinsAutomatically = joinsAutomatically
    result.mayFound = mayFound
    result.foundingWait = foundingWait
    result.requiresFounders = true
    result.timing = Timing(heartbeat: heartbeatInterval, electionTimeout: electionTimeout)
    result.limits.timeout = requestTimeout
    result.limits.commandBytesMax = commandBytesMax
    result.tls = tls
    result.secret = secret
    result.isInsecure = isInsecure
    try result.resolveCredentials()
    return result
  }

  private func validate() throws(ReplicationError) {
    func require(_ holds: Bool, _ message: String) throws(ReplicationError) {
      if !holds { throw ReplicationError(.badConfiguration, message + " (not done)") }
    }
    try require((1...255).contains(cluster.utf8.count), "`cluster` must have 1 to 255 bytes")
    try require(!directory.isEmpty, "`directory` is empty: name the data folder")
    try require(
      !SeededFolder.isUnfinished(directory),
      "a restore into \(directory) was interrupted: start with `restoringFrom` again, or empty it")
    try require(peers[node] != nil, "`peers` has no entry for `node` \(node): add its address")
    try require(peers[0] == nil, "`peers` has node 0, which is reserved: use IDs from 1")
    for (peer, address) in peers.sorted(by: { $0.key < $1.key }) {
      try ReplicationError.check(address: address, field: "peers[\(peer)]")
    }
    if let founders {
      try require(
        (1...Membership.limit).contains(founders.count) && Set(founders).count == founders.count
          && !founders.contains(0),
        "`founders` is \(founders): list 1 to \(Membership.limit) different IDs from 1")
    }
    try require(
      .zero < heartbeatInterval && heartbeatInterval < electionTimeout
        && electionTimeout <= .seconds(3600),
      "`heartbeatInterval` must be positive and shorter than `electionTimeout`, which may be an "
        + "hour at most")
    try require((1...64).contains(reactors), "`reactors` must be between 1 and 64")
    try require(storedBytesMax ?? 1 > 0, "`storedBytesMax` must be positive")
    try require(zone?.utf8.count ?? 0 <= 255, "`zone` may have at most 255 bytes")
    try require(Self.weights.contains(weight ?? 1), "`weight` must be between 0.01 and 100")
    try require(
      (.zero ... .seconds(86_400)).contains(foundingWait ?? .zero),
      "`foundingWait` must be from zero to a day")
    try require(requestTimeout > .zero, "`requestTimeout` must be positive")
    try require(
      (1...Self.commandBytesLimit).contains(commandBytesMax),
      "`commandBytesMax` must be between 1 and \(Self.commandBytesLimit)")
  }

  static let weights = 0.01...100
  /// A larger command would not fit into the bytes that may be pending.
  private static let commandBytesLimit = HostLimits().requestBytesPendingMax

  /// Resolves an address of this node, whose name may be published only after its start.
  func resolve(own name: String, field: String) async throws(ReplicationError) -> SocketAddress {
    let resolution = await NameResolver.resolve(own: name, logger: logger)
    if case .failure = resolution, Task.isCancelled { throw .cancelled }
    return try Self.address(in: resolution, field: field)
  }

  static func resolve(
    _ name: String, field: String
  ) async throws(ReplicationError) -> SocketAddress {
    try address(in: await NameResolver.resolve(name), field: field)
  }

  private static func address(in resolution: NameResolver.Resolution, field: String)
    throws(ReplicationError) -> SocketAddress
  {
    switch resolution {
    case .success(let address): return address
    case .failure(let error):
      throw ReplicationError(.badConfiguration, "`\(field)`: \(error) (not done)")
    }
  }
}
