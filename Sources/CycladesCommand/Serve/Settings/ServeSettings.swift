import CycladesMapReduce
import CycladesSupport
import CycladesTools
import ArgumentParser
import CycladesPaxos
import CycladesReplication
import CycladesServer
import CycladesStore
import CycladesTransport
import Logging

/// The settings of a node, from the command line or from a file.
struct ServeSettings: ParsableArguments {
  @OptionGroup(title: "Node") var node: NodeOptions
  @OptionGroup(title: "Cluster") var membership: MembershipOptions
  @OptionGroup(title: "Clients") var clients: ClientOptions
  @OptionGroup(title: "Memory") var memory: MemoryOptions
  @OptionGroup(title: "Security") var secret: SecretOptions
  @OptionGroup(title: "Security") var access: AccessOptions
  @OptionGroup(title: "Security") var tls: TLSSettings
  @OptionGroup(title: "Monitoring") var monitoring: MonitoringOptions
  @OptionGroup(title: "Tuning") var tuning: TuningOptions

  /// The names of the settings, as a configuration file has them.
  static let names = TLSSettings.names.union([
    "id", "data", "plain", "listen", "sentinel", "peer-listen", "zone", "log-level",
    "peers", "join", "cluster", "shards", "spare-shards", "keep-together", "evict-after",
    "cluster-state", "founding-wait",
    "announce-host", "announce-port", "announce-plain-port", "max-clients", "request-timeout",
    "announce-sentinel-port", "plain-mode", "notify-keyspace-events",
    "max-memory", "max-memory-policy", "max-value",
    "secret-file", "insecure", "password-file", "users-file", "migrate-tls", "migrate-roots",
    "http", "http-hosts", "log-format",
    "reactors", "lease", "leaders", "pipeline-order", "io",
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
    take(\.node.id)
    take(\.node.listen)
    take(\.node.plain)
    take(\.node.sentinel)
    take(\.node.peerListen)
    take(\.clients.announceHost)
    take(\.clients.announcePort)
    take(\.clients.announcePlainPort)
    take(\.clients.announceSentinelPort)
    take(\.clients.plainMode)
    take(\.membership.peers)
    take(\.membership.join)
    take(\.membership.clusterState)
    take(\.membership.foundingWait)
    take(\.node.data)
    take(\.membership.shards)
    take(\.membership.spareShards)
    take(\.membership.cluster)
    take(\.memory.maxValue)
    take(\.memory.maxMemory)
    take(\.memory.maxMemoryPolicy)
    take(\.node.zone)
    take(\.membership.evictAfter)
    take(\.clients.requestTimeout)
    take(\.secret.secretFile)
    take(\.access.passwordFile)
    take(\.access.usersFile)
    take(\.access.migrateTLS)
    take(\.access.migrateRoots)
    take(\.clients.notifyKeyspaceEvents)
    take(\.tls.tlsCertificate)
    take(\.tls.tlsKey)
    take(\.tls.tlsRoots)
    take(\.tls.tlsClientRoots)
    take(\.clients.maxClients)
    take(\.tuning.reactors)
    take(\.tuning.lease)
    take(\.tuning.leaders)
    take(\.tuning.pipelineOrder)
    take(\.tuning.io)
    take(\.node.logLevel)
    take(\.monitoring.http)
    take(\.monitoring.httpHosts)
    take(\.monitoring.logFormat)
    secret.insecure = secret.insecure || file.secret.insecure
    membership.keepTogether += file.membership.keepTogether
    return isChanged || !file.membership.keepTogether.isEmpty
  }

  /// Applies the defaults of a standalone node, one without `--id`, `--peers` and `--join`. It
  /// listens on Redis' default port.
  ///
  /// If the usual cluster and peer ports are taken, any free ones are used: a user who did not set
  /// them does not need them, and a joining node is told.
  mutating func applyStandaloneDefaults() throws {
    guard node.id == nil, membership.peers == nil, membership.join == nil else { return }
    node.id = 1
    membership.peers = "1=\(try node.peerListen ?? "127.0.0.1:\(freePort(preferring: 7201))")"
    node.listen = try node.listen ?? "127.0.0.1:\(freePort(preferring: 7001))"
    node.plain = node.plain ?? "127.0.0.1:6379"
    node.data = node.data ?? "cyclades-data"
  }

  /// Waits for this node's own name in `--peers`. If it does not resolve, the configuration says so.
  func awaitOwnName(_ logger: Logger) async {
    guard let id = node.id, let peers = membership.peers,
      let name = try? PeerList(parsing: peers).texts[NodeID(rawValue: id)]
    else { return }
    _ = await NameResolver.resolve(own: name, logger: logger)
  }

  /// The cluster to join, if any: as `--join` reports it, or as last saved if that node does not
  /// answer.
  func joinedCluster(_ logger: Logger) async throws -> JoinedCluster? {
    guard let join = membership.join else { return nil }
    guard membership.cluster == nil, membership.shards ?? .auto == .auto,
      membership.spareShards == nil
    else {
      throw ValidationError(
        "--join cannot be combined with --cluster, --shards or --spare-shards, which it gets "
          + "from the cluster")
    }
    guard let id = node.id, let data = node.data else {
      throw ValidationError("serve --join requires --id and --data")
    }
    let peers = try membership.peers.map(PeerList.init)
    guard peers?.texts.keys.allSatisfy({ $0.rawValue == id }) ?? true else {
      throw ValidationError(
        "--join gets the other nodes from the cluster, so --peers may list only this node")
    }
    let password = try access.passwordFile.map(Self.password(in:))
    let tls = try clientTLS()
    let saved = try? JoinedCluster(savedIn: data)
    do {
      // A new node has no other source, so it waits out a long command or a stall.
      let report = try await StatusReport.fetch(
        from: try SocketAddress(parsing: join), password: password, tls: tls,
        timeout: .seconds(saved == nil ? 30 : 2))
      try await rejectDuplicateID(id, in: report, password)
      return JoinedCluster(report, without: id)
    } catch let failure as CommandFailure {
      throw failure
    } catch {
      guard let known = saved else {
        if (error as? ServerError)?.code == .refused { throw CommandFailure("--join: \(error)") }
        throw CommandFailure(
          "--join: \(error). Use the client address of a running node of the cluster")
      }
      logger.notice(
        "the --join address does not answer; starting with the saved cluster membership",
        metadata: ["reason": "\(error)", "peers": "\(known.peers.joined(separator: ","))"])
      return known
    }
  }

  /// The settings with which this node connects to another's client port.
  private func clientTLS() throws -> TLS? {
    var credentials = ReactorConfiguration()
    try secret.apply(to: &credentials)
    return credentials.securing(try tls.asClient() ?? environmentCertificates())
  }

  /// Throws if a node with this ID is already running: the others would mistake this one for it.
  private func rejectDuplicateID(
    _ id: UInt32, in report: StatusReport, _ password: String?
  ) async throws {
    // A node whose machine is gone may appear connected for a while, but does not answer.
    guard let address = report.nodes.first(where: { $0.id == id })?.plainAddress,
      let other = try? await StatusReport.fetch(
        from: try SocketAddress(parsing: address), password: password, tls: try clientTLS()),
      other.node == id, other.cluster == report.cluster
    else { return }
    throw CommandFailure(
      "node \(id) is already running at \(address). Choose another --id, or stop that node "
        + "first if this one replaces it")
  }

  /// As `serverConfiguration()`, for a node that has joined a cluster.
  func serverConfiguration(joining joined: JoinedCluster) throws -> StoreServerConfiguration {
    guard let id = node.id, let own = membership.peers ?? node.peerListen.map({ "\(id)=\($0)" })
    else {
      throw ValidationError("serve --join requires --id, and either --peer-listen or --peers")
    }
    var settings = self
    settings.membership.cluster = joined.name
    settings.membership.shards = .fixed(joined.shards)
    settings.membership.spareShards = joined.spareShards
    settings.membership.peers = (joined.peers + [own]).joined(separator: ",")
    var configuration = try settings.serverConfiguration()
    configuration.founders = joined.founders.map { NodeID(rawValue: $0) }
    configuration.hasAutomaticShards = membership.shards == .auto
    configuration.isJoining = true
    return configuration
  }

  func serverConfiguration() throws -> StoreServerConfiguration {
    func required<Value>(_ value: Value?, _ name: String) throws -> Value {
      guard let value else { throw ValidationError("missing required setting --\(name)") }
      return value
    }
    func address(_ text: String, _ name: String) throws -> SocketAddress {
      do {
        return try SocketAddress(parsing: text)
      } catch {
        throw CommandFailure("--\(name): \(error)")
      }
    }
    let id = NodeID(rawValue: try required(node.id, "id"))
    let known = try PeerList(parsing: try required(membership.peers, "peers"))
    var configuration = StoreServerConfiguration(
      node: id, peers: try known.addresses(needed: [id]), directory: try required(node.data, "data")
    )
    configuration.founders = known.texts.keys.sorted()
    configuration.peerNames = known.texts.filter { peer, text in
      peer != id && configuration.peers[peer]?.description != text
    }
    configuration.clusterListen = try address(try required(node.listen, "listen"), "listen")
    configuration.plainListen = try address(try required(node.plain, "plain"), "plain")
    configuration.sentinelListen = try node.sentinel.map { try address($0, "sentinel") }
    let plainMode = clients.plainMode?.lowercased()
    guard [nil, "full", "standalone"].contains(plainMode) else {
      throw ValidationError("--plain-mode must be 'full' or 'standalone'")
    }
    configuration.isPlainPortStandalone = plainMode == "standalone"
    if let peerListen = node.peerListen {
      configuration.peerListen = try address(peerListen, "peer-listen")
    }
    // IPv6 hosts are bracketed only next to a port.
    configuration.announcedHost = clients.announceHost.map { host in
      host.hasPrefix("[") && host.hasSuffix("]") ? String(host.dropFirst().dropLast()) : host
    }
    configuration.announcedPort = clients.announcePort
    configuration.announcedPlainPort = clients.announcePlainPort
    configuration.announcedSentinelPort = clients.announceSentinelPort
    if case .fixed(let count) = membership.shards { configuration.shards = count }
    configuration.spareShards = membership.spareShards
    // A list would be stored for good as one pattern that matches nothing.
    for pattern in membership.keepTogether
    where zip(" " + pattern, pattern).contains(where: {
      $0 != "\\" && ($1.isWhitespace || ",;".contains($1))
    }) {
      throw ValidationError(
        "--keep-together takes one pattern, not the list '\(pattern)'. Repeat it for each pattern, or put a backslash before a comma, semicolon or space of the keys"
      )
    }
    configuration.keepTogether = membership.keepTogether
    guard let order = PipelineOrder(rawValue: tuning.pipelineOrder?.lowercased() ?? "connection")
    else {
      throw ValidationError("--pipeline-order must be 'connection' or 'shard'")
    }
    configuration.pipelineOrder = order
    if let cluster = membership.cluster { configuration.cluster = cluster }
    let clusterState = membership.clusterState?.lowercased()
    guard [nil, "new", "existing"].contains(clusterState) else {
      throw ValidationError("--cluster-state must be 'new' or 'existing'")
    }
    configuration.mayFound = clusterState != "existing"
    if let foundingWait = membership.foundingWait {
      guard (0...86_400).contains(foundingWait) else {
        throw ValidationError("--founding-wait must be from 0 to 86400 seconds")
      }
      configuration.foundingWait = .seconds(foundingWait)
    }
    configuration.usersFile = access.usersFile
    if let notifyKeyspaceEvents = clients.notifyKeyspaceEvents {
      configuration.keyspaceEvents = notifyKeyspaceEvents
    }
    if let passwordFile = access.passwordFile {
      configuration.password = try Self.password(in: passwordFile)
      configuration.passwordFile = passwordFile
    }
    try secret.apply(to: &configuration.reactor)
    configuration.reactor.frameTLS = try tls.forPeers()
    configuration.tls = try tls.forClients()
    try configureMigrate(&configuration)
    if let maxClients = clients.maxClients { configuration.maximumClients = maxClients }
    if let maxValue = memory.maxValue {
      guard let bytes = parseByteSize(maxValue) else {
        throw ValidationError(
          "--max-value: '\(maxValue)' is not a valid size. Use a value such as 64MB")
      }
      configuration.maximumValueBytes = bytes
    }
    if let maxMemory = memory.maxMemory {
      guard let bytes = parseByteSize(maxMemory), bytes > 0 else {
        throw ValidationError(
          "--max-memory: '\(maxMemory)' is not a valid size. Use a value such as 4GB or 1.5GB")
      }
      configuration.maximumMemoryBytes = bytes
    }
    if let maxMemoryPolicy = memory.maxMemoryPolicy {
      guard let policy = MemoryPolicy(rawValue: maxMemoryPolicy.lowercased()) else {
        let known = MemoryPolicy.allCases.map(\.rawValue).joined(separator: ", ")
        throw ValidationError(
          "--max-memory-policy: '\(maxMemoryPolicy)' is not valid. Use one of \(known)")
      }
      configuration.memoryPolicy = policy
    }
    if let zone = node.zone { configuration.zone = zone }
    if let evictAfter = membership.evictAfter {
      guard evictAfter >= 0 else {
        throw ValidationError("--evict-after must be 0 or more seconds")
      }
      configuration.evictionGrace = evictAfter == 0 ? nil : .seconds(evictAfter)
    }
    if let requestTimeout = clients.requestTimeout {
      guard (0.1...3600).contains(requestTimeout) else {
        throw ValidationError("--request-timeout must be from 0.1 to 3600 seconds")
      }
      configuration.timeout = .seconds(requestTimeout)
    }
    if let reactors = tuning.reactors { configuration.reactors = reactors }
    if membership.shards == .auto {
      configuration.hasAutomaticShards = true
      try configuration.adoptShardsOfFolder()
    }
    let leaders = tuning.leaders?.lowercased()
    guard [nil, "spread", "clients"].contains(leaders) else {
      throw ValidationError("--leaders must be 'spread' or 'clients'")
    }
    configuration.leadsNearClients = leaders == "clients"
    if let lease = tuning.lease, lease > 0 {
      guard (60...400).contains(lease) else {
        throw ValidationError(
          "--lease must be from 60 to 400 milliseconds, or 0 to disable it, not \(lease)")
      }
      configuration.lease = Lease(duration: lease * 1_000_000)
    }
    if let io = tuning.io {
      guard let choice = ReactorConfiguration.IO(rawValue: io.lowercased()) else {
        throw ValidationError("--io: '\(io)' is not valid. Use auto, uring or epoll")
      }
      configuration.reactor.io = choice
    }
    return configuration
  }

  private func configureMigrate(_ configuration: inout StoreServerConfiguration) throws {
    let choice = access.migrateTLS?.lowercased()
    guard [nil, "yes", "no"].contains(choice) else {
      throw ValidationError("--migrate-tls must be 'yes' or 'no'")
    }
    configuration.migratesInClearText = choice == "no"
    guard choice == "yes" || access.migrateRoots != nil else { return }
    do {
      configuration.migrateTLS = try TLS(
        certificate: tls.tlsCertificate, key: tls.tlsKey, roots: access.migrateRoots ?? tls.tlsRoots
      )
    } catch {
      throw CommandFailure("--migrate-\(access.migrateRoots == nil ? "tls" : "roots"): \(error)")
    }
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
    guard let logLevel = node.logLevel else { return .notice }
    guard let level = Logger.Level(rawValue: logLevel.lowercased()) else {
      let known = Logger.Level.allCases.map(\.rawValue).joined(separator: ", ")
      throw ValidationError("--log-level: '\(logLevel)' is not valid. Use one of \(known)")
    }
    return level
  }
}
