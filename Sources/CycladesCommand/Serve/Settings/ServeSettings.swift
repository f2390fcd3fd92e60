import ArgumentParser
import CycladesPaxos
import CycladesReplication
import CycladesServer
import CycladesStore
import CycladesTransport
import Logging

/// The settings of a node, from the command line or from a file.
struct ServeSettings: ParsableArguments {
  @Option(help: "This node's number, one of those in --peers.")
  var id: UInt32?

  @Option(help: "HOST:PORT for cluster clients, which are sent to the right node with MOVED.")
  var listen: String?

  @Option(help: "HOST:PORT for any client; commands are forwarded to the right node.")
  var plain: String?

  @Option(help: "HOST:PORT for other nodes. (default: this node's address in --peers)")
  var peerListen: String?

  @Option(
    help: """
      The name or address by which clients reach this node, as MOVED tells them: in a container, behind a \
      router, or because certificates have names. (default: this node's host in --peers)
      """)
  var announceHost: String?

  @Option(help: "The port at which cluster clients reach this node. (default: that of --listen)")
  var announcePort: UInt16?

  @Option(help: "The port at which other clients reach this node. (default: that of --plain)")
  var announcePlainPort: UInt16?

  @Option(
    help: """
      The first nodes' addresses for each other: 1=HOST:PORT,2=HOST:PORT,... The same at every start; a \
      name needs no address before its node runs. With \
      an empty data folder they found a cluster: when the one node that founded yours has lost its data, \
      start it with --join, not with this.
      """)
  var peers: String?

  @Option(
    help: """
      Join the running cluster that a client can reach at HOST:PORT, in place of --cluster, --shards and \
      --spare-shards. Needs --peer-listen, or --peers with this node alone. A node that has joined starts \
      again also when nobody answers there.
      """)
  var join: String?

  @Option(help: "The data folder; made when missing, refused when it is another node's.")
  var data: String?

  @Option(
    help: """
      Shards that the cluster begins with, a power of two; the same at every start. Transactions and scripts \
      use keys of one shard. (default: 1, for any keys)
      """)
  var shards: Int?

  @Option(
    help: """
      How many shards more it may get by 'cyclades nodes split'; fixed for good when the cluster is \
      created. (default: 7 where it begins with one, else 0, so none can be split)
      """)
  var spareShards: Int?

  @Option(
    help: """
      The cluster's name. It seeds the hash tables: where strangers choose the keys, take one that they \
      cannot guess. (default: cyclades)
      """)
  var cluster: String?

  @Option(
    help: """
      The largest value a client may send, in bytes or with KB, MB, GB behind: at most 512MB. A \
      longer one is refused and its connection closed. (default: 16MB)
      """)
  var maxValue: String?

  @Option(
    help: """
      What keys and values may take, in bytes or with KB, MB, GB behind; commands that may need more \
      are refused then. (default: no limit)
      """)
  var maxMemory: String?

  @Option(
    help: """
      Which keys go instead, as Redis' maxmemory-policy: allkeys-lru, volatile-lru, volatile-ttl and so \
      on. For caches; the same on all nodes. (default: noeviction, none)
      """)
  var maxMemoryPolicy: String?

  @Option(help: "Where the node stands; replicas are spread over zones. (default: by itself)")
  var zone: String?

  @Option(
    help: """
      Seconds after which others get what a node holds that cannot be reached; 0 is never. \
      (default: 300)
      """)
  var evictAfter: Int?

  @Option(
    help: """
      Seconds that a command waits for its shard before its client is told that there is no leader, or \
      that the outcome is unknown: less than clients wait for a reply. (default: 4)
      """)
  var patience: Double?

  @Option(
    help: """
      The file whose first line clients must say as a password; the same on all nodes. 'cyclades' itself \
      takes it from $CYCLADES_PASSWORD. (default: none is wanted)
      """)
  var passwordFile: String?

  @Option(
    help: """
      The file with the users and what each may do, as Redis' ACL files have them; the same on all nodes. \
      (default: one user, who may do everything)
      """)
  var usersFile: String?

  @Option(
    help: """
      What happens to keys and is published, in the letters of Redis, such as Ex for keys that end; KEA is \
      all of it. The same on all nodes. (default: nothing)
      """)
  var notifyKeyspaceEvents: String?

  @OptionGroup var tls: TLSSettings

  @Option(help: "Clients served at once. (default: 10000)")
  var maxClients: Int?

  @Option(
    help: """
      Threads, each with a part of the shards and of the clients: as many as there are processors to \
      use, and no more than shards, spare ones included. Fixed when the data folder is made; nodes may \
      differ. (default: 1)
      """)
  var reactors: Int?

  @Option(
    help: """
      Milliseconds, from 60 to 400, for which leaders may answer reads by their clocks without asking \
      a quorum; clocks must not drift by more than 1 %. The same on all nodes. (default: 0, never)
      """)
  var lease: UInt64?

  @Option(
    help: """
      Who leads a shard: 'spread' for as many shards on each node, 'clients' for the node at whose \
      plain port most of its commands come in, as a sole shard always is. (default: spread)
      """)
  var leaders: String?

  @Option(
    help: """
      How to reach the kernel: auto (io_uring, or epoll where the kernel refuses it), uring or \
      epoll. (default: $CYCLADES_IO, or auto)
      """)
  var io: String?

  @Option(
    help:
      "What to log on stderr: trace, debug, info, notice, warning, error, critical. (default: notice)"
  )
  var logLevel: String?

  /// The names of the settings, as a configuration file has them.
  static let names = TLSSettings.names.union([
    "id", "listen", "plain", "peer-listen", "announce-host", "announce-port", "announce-plain-port",
    "peers", "join", "data", "shards", "spare-shards",
    "cluster", "max-value", "max-memory", "max-memory-policy", "zone", "evict-after",
    "patience", "password-file", "users-file", "notify-keyspace-events", "max-clients", "reactors",
    "lease",
    "leaders", "io", "log-level",
  ])

  /// Fills in the settings that no flag has set; returns whether it changed any.
  @discardableResult
  mutating func fill(from file: ServeSettings) -> Bool {
    var isChanged = false
    func take<Value>(_ setting: WritableKeyPath<ServeSettings, Value?>) {
      guard self[keyPath: setting] == nil, let value = file[keyPath: setting] else { return }
      self[keyPath: setting] = value
      isChanged = true
    }
    take(\.id)
    take(\.listen)
    take(\.plain)
    take(\.peerListen)
    take(\.announceHost)
    take(\.announcePort)
    take(\.announcePlainPort)
    take(\.peers)
    take(\.join)
    take(\.data)
    take(\.shards)
    take(\.spareShards)
    take(\.cluster)
    take(\.maxValue)
    take(\.maxMemory)
    take(\.maxMemoryPolicy)
    take(\.zone)
    take(\.evictAfter)
    take(\.patience)
    take(\.passwordFile)
    take(\.usersFile)
    take(\.notifyKeyspaceEvents)
    take(\.tls.tlsCertificate)
    take(\.tls.tlsKey)
    take(\.tls.tlsRoots)
    take(\.tls.tlsClientRoots)
    take(\.maxClients)
    take(\.reactors)
    take(\.lease)
    take(\.leaders)
    take(\.io)
    take(\.logLevel)
    return isChanged
  }

  /// Applies the defaults of a standalone node, one without `--id`, `--peers` and `--join`. It
  /// listens on Redis' default port.
  ///
  /// If the usual cluster and peer ports are taken, any free ones are used: a user who did not set
  /// them does not need them, and a joining node is told.
  mutating func applyStandaloneDefaults() throws {
    guard id == nil, peers == nil, join == nil else { return }
    id = 1
    peers = "1=\(try peerListen ?? "127.0.0.1:\(freePort(preferring: 7201))")"
    listen = try listen ?? "127.0.0.1:\(freePort(preferring: 7001))"
    plain = plain ?? "127.0.0.1:6379"
    data = data ?? "cyclades-data"
  }

  /// The cluster to join, if any: as `--join` reports it, or as last saved if that node does not
  /// answer.
  func joinedCluster(_ logger: Logger) async throws -> JoinedCluster? {
    guard let join else { return nil }
    guard cluster == nil, shards == nil, spareShards == nil else {
      throw ValidationError("--join learns --cluster, --shards and --spare-shards from the cluster")
    }
    guard let id, let data else { throw ValidationError("serve --join needs --id and --data") }
    guard try peers.map(PeerList.init)?.texts.keys.allSatisfy({ $0.rawValue == id }) ?? true else {
      throw ValidationError(
        "--join learns of other nodes from the cluster: --peers is for this one")
    }
    let password = try passwordFile.map(Self.password(in:))
    do {
      let report = try await StatusReport.fetch(
        from: try SocketAddress(parsing: join), password: password, tls: try tls.asClient())
      try await rejectDuplicateID(id, in: report, password)
      return JoinedCluster(report, without: id)
    } catch let failure as CommandFailure {
      throw failure
    } catch {
      guard let known = try? JoinedCluster(savedIn: data) else {
        throw CommandFailure("--join: \(error); name a node of the cluster that runs")
      }
      logger.notice(
        "nobody answers at --join: going on with what this node knows of its cluster",
        metadata: ["reason": "\(error)", "peers": "\(known.peers.joined(separator: ","))"])
      return known
    }
  }

  /// Throws if a node with this ID is already running: the others would mistake this one for it.
  private func rejectDuplicateID(
    _ id: UInt32, in report: StatusReport, _ password: String?
  ) async throws {
    // A node whose machine is gone may appear connected for a while, but does not answer.
    guard let address = report.nodes.first(where: { $0.id == id })?.plainAddress,
      let other = try? await StatusReport.fetch(
        from: try SocketAddress(parsing: address), password: password, tls: try tls.asClient()),
      other.node == id, other.cluster == report.cluster
    else { return }
    throw CommandFailure(
      "node \(id) runs already, at \(address): give this one another --id; if it is to take that one's "
        + "place, stop that one first")
  }

  /// As `serverConfiguration()`, for a node that has joined a cluster.
  func serverConfiguration(joining joined: JoinedCluster) throws -> StoreServerConfiguration {
    guard let id, let own = peers ?? peerListen.map({ "\(id)=\($0)" }) else {
      throw ValidationError("serve --join needs --id, and --peer-listen or --peers")
    }
    var settings = self
    settings.cluster = joined.name
    settings.shards = joined.shards
    settings.spareShards = joined.spareShards
    settings.peers = (joined.peers + [own]).joined(separator: ",")
    var configuration = try settings.serverConfiguration()
    configuration.founders = joined.founders.map { NodeID(rawValue: $0) }
    configuration.isJoining = true
    return configuration
  }

  func serverConfiguration() throws -> StoreServerConfiguration {
    func required<Value>(_ value: Value?, _ name: String) throws -> Value {
      guard let value else { throw ValidationError("serve needs --\(name)") }
      return value
    }
    func address(_ text: String, _ name: String) throws -> SocketAddress {
      do {
        return try SocketAddress(parsing: text)
      } catch {
        throw CommandFailure("--\(name): \(error)")
      }
    }
    let node = NodeID(rawValue: try required(id, "id"))
    let known = try PeerList(parsing: try required(peers, "peers"))
    var configuration = StoreServerConfiguration(
      node: node, peers: try known.addresses(needed: [node]), directory: try required(data, "data"))
    configuration.founders = known.texts.keys.sorted()
    configuration.peerNames = known.texts.filter { peer, text in
      peer != node && configuration.peers[peer]?.description != text
    }
    configuration.clusterListen = try address(try required(listen, "listen"), "listen")
    configuration.plainListen = try address(try required(plain, "plain"), "plain")
    if let peerListen { configuration.peerListen = try address(peerListen, "peer-listen") }
    // IPv6 hosts are bracketed only next to a port.
    configuration.announcedHost = announceHost.map { host in
      host.hasPrefix("[") && host.hasSuffix("]") ? String(host.dropFirst().dropLast()) : host
    }
    configuration.announcedPort = announcePort
    configuration.announcedPlainPort = announcePlainPort
    if let shards { configuration.shards = shards }
    configuration.spareShards = spareShards
    if let cluster { configuration.cluster = cluster }
    configuration.usersFile = usersFile
    if let notifyKeyspaceEvents { configuration.keyspaceEvents = notifyKeyspaceEvents }
    if let passwordFile { configuration.password = try Self.password(in: passwordFile) }
    configuration.reactor.frameTLS = try tls.forPeers()
    configuration.tls = try tls.forClients()
    if let maxClients { configuration.maximumClients = maxClients }
    if let maxValue {
      guard let bytes = parseByteSize(maxValue) else {
        throw ValidationError("--max-value: '\(maxValue)' is not a size such as 64MB")
      }
      configuration.maximumValueBytes = bytes
    }
    if let maxMemory {
      guard let bytes = parseByteSize(maxMemory), bytes > 0 else {
        throw ValidationError("--max-memory: '\(maxMemory)' is not a size such as 4GB or 1.5GB")
      }
      configuration.maximumMemoryBytes = bytes
    }
    if let maxMemoryPolicy {
      guard let policy = MemoryPolicy(rawValue: maxMemoryPolicy.lowercased()) else {
        let known = MemoryPolicy.allCases.map(\.rawValue).joined(separator: ", ")
        throw ValidationError("--max-memory-policy: '\(maxMemoryPolicy)' is none of \(known)")
      }
      configuration.memoryPolicy = policy
    }
    if let zone { configuration.zone = zone }
    if let evictAfter {
      guard evictAfter >= 0 else { throw ValidationError("--evict-after takes 0 or more seconds") }
      configuration.evictionGrace = evictAfter == 0 ? nil : .seconds(evictAfter)
    }
    if let patience {
      guard (0.1...3600).contains(patience) else {
        throw ValidationError("--patience takes from 0.1 to 3600 seconds")
      }
      configuration.patience = .seconds(patience)
    }
    if let reactors { configuration.reactors = reactors }
    let leaders = leaders?.lowercased()
    guard [nil, "spread", "clients"].contains(leaders) else {
      throw ValidationError("--leaders takes 'spread' or 'clients'")
    }
    configuration.leadsNearClients = leaders == "clients"
    if let lease, lease > 0 {
      guard (60...400).contains(lease) else {
        throw ValidationError("--lease: \(lease) is not from 60 to 400 milliseconds, or 0 for none")
      }
      configuration.lease = Lease(duration: lease * 1_000_000)
    }
    if let io {
      guard let choice = ReactorConfiguration.IO(rawValue: io.lowercased()) else {
        throw ValidationError("--io: '\(io)' is none of auto, uring, epoll")
      }
      configuration.reactor.io = choice
    }
    return configuration
  }

  private static func password(in path: String) throws -> String {
    let line: Substring
    do {
      line = TextFile.lines(of: try TextFile.read(path, kind: "file"))[0]
    } catch {
      throw CommandFailure("--password-file: \(error)")
    }
    if let problem = TextFile.encodingProblem(in: line) {
      throw CommandFailure("--password-file: \(path), line 1: the password has \(problem)")
    }
    guard !line.isEmpty else {
      throw CommandFailure("--password-file: the first line of \(path) is empty")
    }
    return String(line)
  }

  func parsedLogLevel() throws -> Logger.Level {
    guard let logLevel else { return .notice }
    guard let level = Logger.Level(rawValue: logLevel.lowercased()) else {
      let known = Logger.Level.allCases.map(\.rawValue).joined(separator: ", ")
      throw ValidationError("--log-level: there is no level '\(logLevel)'; use one of \(known)")
    }
    return level
  }
}
