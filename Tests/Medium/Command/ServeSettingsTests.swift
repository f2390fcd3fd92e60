import ArgumentParser
import CycladesPaxos
import CycladesServer
import CycladesSupport
import CycladesTransport
import FoundationEssentials
import Logging
import Testing

@testable import CycladesCommand
@testable import CycladesCommandTests
@testable import CycladesTools

@Suite("Settings of serve")
struct ServeSettingsTests {
  @Test("a configuration file becomes flags, with comments, blanks and quotes taken off")
  func file() throws {
    let text = """
      # a comment
      id 1

        listen\t10.0.0.1:7001
      data "/var/lib/with # and blank"  # the large disk\r
      cluster  my name\t# not yours
      zone a#1
      """
    let file = try ConfigurationFile(text: text, path: "f", names: ServeSettings.names)
    #expect(
      file.arguments == [
        "--id", "1", "--listen", "10.0.0.1:7001", "--data", "/var/lib/with # and blank",
        "--cluster", "my name", "--zone", "a#1",
      ])
  }

  @Test(
    "a line that is no setting is named with its file and number",
    arguments: [
      ("id 1\nfrob 2", "f, line 2: unknown setting 'frob'"),
      ("\n\nid", "f, line 3: 'id' needs a value"),
      ("id # 1", "f, line 1: 'id' needs a value"),
      ("id 1\nid 2", "f, line 2: 'id' is set twice"),
    ])
  func badFile(text: String, message: String) {
    #expect {
      try ConfigurationFile(text: text, path: "f", names: ServeSettings.names)
    } throws: {
      "\($0)" == message
    }
  }

  @Test("a file that is not there is named")
  func missingFile() {
    #expect {
      try ConfigurationFile(path: "/nonexistent/c", names: ServeSettings.names)
    } throws: {
      "\($0)" == "cannot read the configuration file /nonexistent/c"
    }
  }

  @Test("every setting has a flag of its name, and flags win over the file")
  func flagsWin() throws {
    let values = [
      "id": "2", "listen": "a:1", "plain": "a:2", "peer-listen": "a:3", "peers": "2=127.0.0.1:4",
      "announce-host": "db", "announce-port": "17001", "announce-plain-port": "16379",
      "sentinel": "a:4", "announce-sentinel-port": "26379", "plain-mode": "standalone",
      "data": "d", "shards": "8", "cluster": "c", "max-value": "1MB", "max-clients": "5",
      "reactors": "1", "io": "uring", "log-level": "debug", "join": "127.0.0.1:5",
      "lease": "200", "leaders": "clients", "http": "a:5", "log-format": "json",
      "keep-together": "q:*", "pipeline-order": "shard", "spare-shards": "3", "max-memory": "2GB",
      "max-memory-policy": "allkeys-lru", "zone": "east",
      "evict-after": "60", "request-timeout": "2.5",
      "password-file": "p", "users-file": "u", "notify-keyspace-events": "Ex",
      "migrate-tls": "no", "migrate-roots": "m", "http-hosts": "a,b",
      "tls-certificate": "n", "tls-key": "k",
      "tls-roots": "r",
      "tls-client-roots": "c", "cluster-state": "existing", "founding-wait": "1.5",
      "secret-file": "s",
    ]
    #expect(Set(values.keys).union(["insecure"]) == ServeSettings.names)
    let file = try ServeSettings.parse(
      values.flatMap { ["--\($0.key)", $0.value] } + ["--insecure"])
    var settings = try ServeSettings.parse(["--id", "7", "--cluster", "mine"])
    settings.fill(from: file)
    #expect(settings.node.id == 7 && settings.membership.cluster == "mine")
    #expect(
      settings.membership.shards == .fixed(8) && settings.clients.maxClients == 5
        && settings.node.logLevel == "debug")
    #expect(settings.membership.spareShards == 3)
    #expect(
      settings.membership.clusterState == "existing" && settings.membership.foundingWait == 1.5)
    #expect(settings.tuning.reactors == 1 && settings.tuning.io == "uring")
    #expect(
      settings.memory.maxMemory == "2GB" && settings.node.zone == "east"
        && settings.membership.evictAfter == 60)
    #expect(
      settings.memory.maxMemoryPolicy == "allkeys-lru" && settings.clients.requestTimeout == 2.5)
    #expect(
      settings.node.listen == "a:1" && settings.node.plain == "a:2"
        && settings.node.peerListen == "a:3")
    #expect(settings.clients.announceHost == "db" && settings.clients.announcePort == 17001)
    #expect(settings.node.sentinel == "a:4" && settings.clients.announceSentinelPort == 26379)
    #expect(settings.monitoring.http == "a:5" && settings.monitoring.logFormat == "json")
    #expect(settings.access.migrateTLS == "no" && settings.access.migrateRoots == "m")
    #expect(settings.monitoring.httpHosts == "a,b")
    #expect(settings.clients.plainMode == "standalone")
    #expect(settings.clients.notifyKeyspaceEvents == "Ex")
    #expect(settings.access.passwordFile == "p" && settings.clients.announcePlainPort == 16379)
    let flags = ["--tls-certificate", "n", "--tls-key", "k", "--tls-roots", "r"]
    #expect(settings.tls.arguments == flags + ["--tls-client-roots", "c"])
  }

  @Test("settings become a configuration, or an error that names the flag")
  func configuration() throws {
    let base = [
      "--id", "2", "--listen", "127.0.0.1:1", "--plain", "127.0.0.1:2", "--peers",
      "1=127.0.0.1:3,2=127.0.0.1:4", "--data", "d",
    ]
    let settings = try ServeSettings.parse(
      base + [
        "--max-value", "128MB", "--max-memory", "2g", "--shards", "4", "--io", "epoll", "--lease",
        "200", "--reactors", "2", "--request-timeout", "2.5",
      ])
    let configuration = try settings.serverConfiguration()
    #expect(configuration.node == NodeID(2))
    #expect(configuration.peers[NodeID(1)] == .loopback(port: 3))
    #expect(configuration.maximumValueBytes == 128 << 20)
    // As redis.conf and CONFIG SET have it.
    #expect(configuration.maximumMemoryBytes == 2_000_000_000)
    #expect(configuration.shards == 4 && configuration.reactors == 2)
    #expect(configuration.timeout == .milliseconds(2500))
    #expect(configuration.lease == Lease(duration: 200_000_000))
    #expect(configuration.reactor.io == .epoll)
    #expect(configuration.peerListen == nil && configuration.password == nil)
    #expect(
      try ServeSettings.parse(base + ["--keep-together", #"a\,*"#]).serverConfiguration()
        .keepTogether == [#"a\,*"#])
    let wrong = [
      (["--keep-together", "a:*,b:*"], "--keep-together"),
      (["--keep-together", "a:* b:*"], "--keep-together"),
      (["--plain", "nowhere"], "--plain"), (["--peers", "1"], "--peers"),
      (["--peers", "1=127.0.0.1:1,1=127.0.0.1:2"], "listed twice"),
      (["--max-value", "much"], "--max-value"), (["--io", "smoke"], "not valid"),
      (["--lease", "5000"], "--lease"), (["--password-file", "/nonexistent"], "cannot read"),
      (["--tls-certificate", "n"], "all of --tls-certificate"),
      (["--tls-certificate", "n", "--tls-key", "k", "--tls-roots", "r"], "the certificate n: "),
    ]
    for (flags, words) in wrong {
      // Of a flag given twice the last one counts.
      let settings = try ServeSettings.parse(base + flags)
      #expect {
        try settings.serverConfiguration()
      } throws: {
        "\($0)".contains(words)
      }
    }
    #expect(throws: (any Error).self) { try ServeSettings.parse([]).serverConfiguration() }
  }

  @Test("a node that is told of no other needs no settings; one that has a number does")
  func alone() throws {
    var settings = try ServeSettings.parse(["--data", "d", "--plain", "127.0.0.1:16379"])
    try settings.applyStandaloneDefaults()
    let configuration = try settings.serverConfiguration()
    #expect(configuration.plainListen == .loopback(port: 16379))
    // 7201, unless somebody listens there.
    #expect(configuration.peers[NodeID(1)]?.host == "127.0.0.1")
    #expect(configuration.directory == "d")
    #expect(configuration.shards == 1 && configuration.shardGroups == 8)
    var wide = try ServeSettings.parse(["--reactors", "2", "--shards", "4"])
    try wide.applyStandaloneDefaults()
    let several = try wide.serverConfiguration()
    #expect(several.shards == 4 && several.shardGroups == 4)
    var numbered = try ServeSettings.parse(["--id", "2", "--data", "d"])
    try numbered.applyStandaloneDefaults()
    #expect(throws: (any Error).self) { try numbered.serverConfiguration() }
  }

  @Test("a folder that was made with other settings tells which", .timeLimit(.minutes(1)))
  func folderSettings() throws {
    let folder = FileManager.default.temporaryDirectory.path + "/cyclades-\(UUID().uuidString)"
    try FileManager.default.createDirectory(atPath: folder, withIntermediateDirectories: true)
    defer { try? FileManager.default.removeItem(atPath: folder) }
    let configuration = try ServeSettings.parse([
      "--id", "1", "--listen", "127.0.0.1:1", "--plain", "127.0.0.1:2", "--data", folder,
      "--peers", "1=127.0.0.1:3,2=localhost:4",
    ]).serverConfiguration()
    #expect(FolderSettings.advice(for: configuration) == nil)
    FolderSettings(configuration).save(in: folder)
    let advice = try #require(FolderSettings.advice(for: configuration))
    let flags = "--peers 1=127.0.0.1:3,2=localhost:4 --shards 1 --spare-shards 7"
    #expect(advice.contains(flags))
  }

  @Test("a peer's name may have no address yet, this node's must; only names are looked up again")
  func names() throws {
    func configuration(_ peers: String) throws -> StoreServerConfiguration {
      try ServeSettings.parse([
        "--id", "1", "--listen", "127.0.0.1:1", "--plain", "127.0.0.1:2", "--data", "d", "--peers",
        peers,
      ]).serverConfiguration()
    }
    let known = try configuration("1=localhost:1,2=localhost:2,3=127.0.0.1:3,4=nobody.invalid:4")
    #expect(known.shards == 1 && known.shardGroups == 8)
    #expect(known.peers.keys.sorted() == [1, 2, 3].map { NodeID(rawValue: $0) })
    #expect(known.founders == [1, 2, 3, 4].map { NodeID(rawValue: $0) })
    #expect(known.peerNames == [NodeID(2): "localhost:2", NodeID(4): "nobody.invalid:4"])
    #expect(throws: TransportError.self) { try configuration("1=nobody.invalid:1,2=localhost:2") }
    #expect(throws: TransportError.self) { try configuration("1=localhost:1,2=localhost") }
  }

  @Test("a node that has joined starts with what it knows when nobody answers")
  func joined() async throws {
    let folder = FileManager.default.temporaryDirectory.path + "/cyclades-\(UUID().uuidString)"
    try FileManager.default.createDirectory(atPath: folder, withIntermediateDirectories: true)
    defer { try? FileManager.default.removeItem(atPath: folder) }
    let settings = try ServeSettings.parse([
      "--id", "2", "--join", "127.0.0.1:1", "--listen", "127.0.0.1:2", "--plain", "127.0.0.1:3",
      "--peer-listen", "127.0.0.1:4", "--data", folder,
    ])
    let logger = Logger(label: "test") { _ in SwiftLogNoOpLogHandler() }
    await #expect(throws: CommandFailure.self) { try await settings.joinedCluster(logger) }
    let text = #"{"founders":[1],"name":"c","peers":["1=127.0.0.1:5"],"shards":4,"spareShards":2}"#
    let known = try JSONDecoder().decode(JoinedCluster.self, from: Data(text.utf8))
    try known.save(in: folder)
    let found = try #require(try await settings.joinedCluster(logger))
    #expect(found == known)
    let configuration = try settings.serverConfiguration(joining: found)
    #expect(configuration.founders == [NodeID(1)] && configuration.isJoining)
    #expect(configuration.peers == [NodeID(1): .loopback(port: 5), NodeID(2): .loopback(port: 4)])
    #expect(configuration.shards == 4 && configuration.spareShards == 2)
    // Where others reach it may be another address than that at which it listens.
    var elsewhere = settings
    elsewhere.membership.peers = "2=127.0.0.9:6"
    #expect(try await elsewhere.joinedCluster(logger) == known)
    let announced = try elsewhere.serverConfiguration(joining: found)
    #expect(announced.peers[2] == (try SocketAddress(parsing: "127.0.0.9:6")))
    #expect(announced.peerListen == .loopback(port: 4))
    elsewhere.membership.peers = "1=127.0.0.1:5,2=127.0.0.9:6"
    await #expect(throws: ValidationError.self) { try await elsewhere.joinedCluster(logger) }
  }

  @Test("a node that joins says the password of its file", .timeLimit(.minutes(1)))
  func joinsWithPassword() async throws {
    let folder = FileManager.default.temporaryDirectory.path + "/cyclades-\(UUID().uuidString)"
    defer { try? FileManager.default.removeItem(atPath: folder) }
    let node = NodeID(1)
    var configuration = StoreServerConfiguration(
      node: node, peers: [node: .loopback(port: try freePorts(1)[0])], directory: folder)
    configuration.password = "open sesame"
    let logger = Logger(label: "test") { _ in SwiftLogNoOpLogHandler() }
    let server = StoreServer(configuration, logger: logger)
    try server.start()
    let file = folder + "/password"
    try Data("open sesame\n".utf8).write(to: URL(filePath: file))
    let settings = try ServeSettings.parse([
      "--id", "2", "--join", "\(server.addresses!.plain)", "--data", folder + "/2",
      "--password-file", file,
    ])
    let joined = try? await settings.joinedCluster(logger)
    await server.stop()
    #expect(joined?.founders == [1])
  }

  @Test("the password is the first line of its file")
  func password() throws {
    let path = FileManager.default.temporaryDirectory.path + "/cyclades-\(UUID().uuidString)"
    defer { try? FileManager.default.removeItem(atPath: path) }
    try Data("open sesame\nnot this\n".utf8).write(to: URL(filePath: path))
    let settings = try ServeSettings.parse([
      "--id", "1", "--listen", "127.0.0.1:1", "--plain", "127.0.0.1:2", "--peers", "1=127.0.0.1:3",
      "--data", "d", "--password-file", path,
    ])
    #expect(try settings.serverConfiguration().password == "open sesame")
    try Data("\nopen sesame".utf8).write(to: URL(filePath: path))
    #expect(throws: CommandFailure.self) { try settings.serverConfiguration() }
  }
}
