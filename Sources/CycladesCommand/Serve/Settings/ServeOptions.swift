import CycladesTools
import ArgumentParser

// The option groups of `ServeSettings`, one for each section of `cyclades serve --help`.
// Property names determine the names of flags and of settings in the configuration file.

/// A node's identity, addresses and data folder.
struct NodeOptions: ParsableArguments {
  @Option(
    help: ArgumentHelp(
      "This node's ID, unique in the cluster. A founding node must be listed in --peers.",
      valueName: "id"))
  var id: UInt32?

  @Option(
    help: ArgumentHelp(
      "The data folder. Created if missing; refused if it belongs to another node.",
      valueName: "dir"))
  var data: String?

  @Option(
    help: ArgumentHelp(
      "The plain port, for any Redis client. Commands are forwarded to the right node.",
      valueName: "host:port"))
  var plain: String?

  @Option(
    help: ArgumentHelp(
      "The cluster port, for Redis Cluster clients, which are redirected with MOVED.",
      valueName: "host:port"))
  var listen: String?

  @Option(
    help: ArgumentHelp(
      "The sentinel port, a Redis Sentinel that names a node's plain port. (default: none)",
      valueName: "host:port"))
  var sentinel: String?

  @Option(
    help: ArgumentHelp(
      "The peer port, for other nodes. (default: this node's address in --peers)",
      valueName: "host:port"))
  var peerListen: String?

  @Option(
    help: ArgumentHelp(
      """
      This node's failure domain, such as a rack. A shard's replicas are spread over zones. \
      (default: a zone of its own)
      """, valueName: "zone"))
  var zone: String?

  @Option(
    help: ArgumentHelp(
      """
      The lowest level logged to standard error: trace, debug, info, notice, warning, error or \
      critical. (default: notice)
      """, valueName: "level"))
  var logLevel: String?
}

/// How a node founds or joins its cluster.
struct MembershipOptions: ParsableArguments {
  @Option(
    help: ArgumentHelp(
      """
      The peer addresses of the founding nodes; the same at every start. A host name need not \
      resolve until its node runs. Once all of them run with empty data folders, they found a \
      new cluster. So if a cluster's only founding node has lost its data, start it with --join \
      instead.
      """, valueName: "id=host:port,..."))
  var peers: String?

  @Option(
    help: ArgumentHelp(
      """
      Join the running cluster that has this client address. Replaces --cluster, --shards and \
      --spare-shards. Requires --peer-listen, or --peers with only this node. Once joined, the \
      node can restart even if this address does not answer.
      """, valueName: "host:port"))
  var join: String?

  @Option(
    help: ArgumentHelp(
      """
      'new' lets founders with empty data folders found the cluster. Set 'existing' once it runs, so \
      that they found no second one even if all of them lose their volumes. (default: new)
      """, valueName: "state"))
  var clusterState: String?

  @Option(
    help: ArgumentHelp(
      """
      Let a majority of the founders found the cluster once they have waited this long for the \
      others. Use it for a first start only: a missing founder may have the cluster's data. \
      (default: only all founders found it)
      """, valueName: "seconds"))
  var foundingWait: Double?

  @Option(
    help: ArgumentHelp(
      "The cluster name. Fixed when the cluster is created. (default: cyclades)", valueName: "name")
  )
  var cluster: String?

  @Option(
    help: ArgumentHelp(
      """
      The initial number of shards, a power of two; the same at every start. With 'auto', \
      shards are split and merged by size and load, also in an existing cluster. (default: 1)
      """, valueName: "count"))
  var shards: ShardCount?

  @Option(
    help: ArgumentHelp(
      """
      Keep the keys that match a glob pattern in one shard, which makes scripts on them faster. \
      Repeatable. The cluster remembers every pattern.
      """, valueName: "pattern"))
  var keepTogether: [String] = []

  @Option(
    help: ArgumentHelp(
      """
      How many shards 'cyclades nodes split' can add. Fixed when the cluster is created. (default: \
      7 with one shard, otherwise 0, which rules out splits)
      """, valueName: "count"))
  var spareShards: Int?

  @Option(
    help: ArgumentHelp(
      """
      Re-replicate an unreachable node's shards after this many seconds; 0 disables it. (default: \
      300)
      """, valueName: "seconds"))
  var evictAfter: Int?
}

/// How a node serves clients.
struct ClientOptions: ParsableArguments {
  @Option(
    help: ArgumentHelp(
      """
      The host name or address announced to clients, as in MOVED. Set it in a container, behind \
      NAT, or to match a certificate. (default: this node's host in --peers)
      """, valueName: "host"))
  var announceHost: String?

  @Option(
    help: ArgumentHelp(
      "The cluster port announced to clients. (default: the port of --listen)", valueName: "port"))
  var announcePort: UInt16?

  @Option(
    help: ArgumentHelp(
      "The plain port announced to clients. (default: the port of --plain)", valueName: "port"))
  var announcePlainPort: UInt16?

  @Option(
    help: ArgumentHelp(
      "The sentinel port announced to clients. (default: the port of --sentinel)", valueName: "port"
    ))
  var announceSentinelPort: UInt16?

  @Option(
    help: ArgumentHelp(
      """
      With 'standalone', the plain port answers neither CLUSTER nor SENTINEL, for clients that \
      probe what kind of server it is. (default: full)
      """, valueName: "mode"))
  var plainMode: String?

  @Option(
    help: ArgumentHelp(
      "The maximum number of connected clients. (default: 10000)", valueName: "count"))
  var maxClients: Int?

  @Option(
    help: ArgumentHelp(
      """
      How long a command waits for its shard before it fails with CLUSTERDOWN or UNKNOWNOUTCOME. \
      Keep it below the clients' own timeout. (default: 4)
      """, valueName: "seconds"))
  var requestTimeout: Double?

  @Option(
    help: ArgumentHelp(
      """
      Keyspace notification flags, as in Redis: Ex for expired keys, KEA for all events. The same \
      on all nodes. (default: none)
      """, valueName: "flags"))
  var notifyKeyspaceEvents: String?
}

/// Limits on the size of the data.
struct MemoryOptions: ParsableArguments {
  @Option(
    help: ArgumentHelp(
      """
      The memory limit for keys and values, in bytes or with a unit such as MB or GB. At the \
      limit, commands that may need more memory are refused. (default: no limit)
      """, valueName: "size"))
  var maxMemory: String?

  @Option(
    help: ArgumentHelp(
      """
      Evict keys at the limit instead, as Redis' maxmemory-policy does: allkeys-lru, volatile-lru, \
      volatile-ttl and so on. The same on all nodes. (default: noeviction)
      """, valueName: "policy"))
  var maxMemoryPolicy: String?

  @Option(
    help: ArgumentHelp(
      """
      The largest value a client may send, up to 512MB. A larger one is refused and its connection \
      is closed. (default: 512MB)
      """, valueName: "size"))
  var maxValue: String?
}

/// How clients authenticate. `TLSSettings` has the certificates.
struct AccessOptions: ParsableArguments {
  @Option(
    help: ArgumentHelp(
      """
      Require the password on the first line of this file. The same on all nodes. Other 'cyclades' \
      commands read it from $CYCLADES_PASSWORD. (default: no password)
      """, valueName: "file"))
  var passwordFile: String?

  @Option(
    help: ArgumentHelp(
      """
      Users and their permissions, in Redis' ACL file format. The same on all nodes. (default: one \
      user with all permissions)
      """, valueName: "file"))
  var usersFile: String?

  @Option(
    help: ArgumentHelp(
      """
      Whether MIGRATE connects to its target with TLS: yes or no. (default: yes with \
      --tls-certificate or --migrate-roots)
      """, valueName: "choice"))
  var migrateTLS: String?

  @Option(
    help: ArgumentHelp(
      """
      CA certificates for verifying the targets of MIGRATE. (default: --tls-roots, or else the \
      system's)
      """, valueName: "file"))
  var migrateRoots: String?
}

/// Threads, leases, leader placement and the I/O backend.
struct TuningOptions: ParsableArguments {
  @Option(
    help: ArgumentHelp(
      """
      Event loop threads, each with a part of the shards and clients. Use one per processor, and \
      at most one per shard, spare shards included. Fixed when the data folder is created; nodes \
      may differ. (default: 1)
      """, valueName: "count"))
  var reactors: Int?

  @Option(
    help: ArgumentHelp(
      """
      The leader lease, from 60 to 400 milliseconds, during which a leader serves reads without a \
      quorum round trip. Clocks must not drift by more than 1 %. The same on all nodes. (default: \
      0, disabled)
      """, valueName: "ms"))
  var lease: UInt64?

  @Option(
    help: ArgumentHelp(
      """
      Leader placement: 'spread' balances leaders over the nodes; 'clients' moves each to the node \
      whose plain port receives most of its shard's commands. A cluster with one shard always does \
      the latter. (default: spread)
      """, valueName: "policy"))
  var leaders: String?

  @Option(
    help: ArgumentHelp(
      """
      With 'connection', pipelined commands of the plain port take effect in their order. With \
      'shard', they do only within each shard, which is faster. (default: connection)
      """, valueName: "scope"))
  var pipelineOrder: String?

  @Option(
    help: ArgumentHelp(
      """
      The I/O backend: uring, epoll, or auto (io_uring, or epoll if the kernel refuses it). \
      (default: $CYCLADES_IO, or auto)
      """, valueName: "backend"))
  var io: String?
}
