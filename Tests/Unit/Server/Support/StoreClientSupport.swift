import CycladesSupport
import CycladesClient
import CycladesPaxos
import CycladesServer
import CycladesTransport
import FoundationEssentials
import Logging
import Testing

/// A cluster of one node, which has no elections to disturb a test, and users with passwords.
struct SingleNode {
  let plain: SocketAddress
  let cluster: SocketAddress
  static let logger = Logger(label: "test") { _ in Silent() }

  static func with(shards: Int = 1, _ body: (SingleNode, StoreClient) async throws -> Void)
    async throws
  {
    let folder = FileManager.default.temporaryDirectory.path + "/cyclades-test-\(UUID())"
    try FileManager.default.createDirectory(atPath: folder, withIntermediateDirectories: true)
    defer { try? FileManager.default.removeItem(atPath: folder) }
    let users = """
      user default off
      user admin on >secret ~* &* +@all
      user full on >secret ~* &* +@all
      user app on >secret ~* &news +@all -@dangerous
      """
    try Data(users.utf8).write(to: URL(filePath: folder + "/users"))
    var configuration = StoreServerConfiguration(
      node: 1, peers: [1: .loopback(port: try freePorts(1)[0])], directory: folder + "/data")
    (configuration.shards, configuration.usersFile) = (shards, folder + "/users")
    let server = StoreServer(configuration, logger: logger)
    try server.start()
    let addresses = try #require(server.addresses)
    let node = SingleNode(plain: addresses.plain, cluster: addresses.cluster)
    do {
      let client = try await node.connect { $0.user = "admin" }
      try await body(node, client)
      await client.close()
    } catch {
      Issue.record(error)
    }
    await server.stop()
  }

  /// A connection for the commands that `StoreClient` refuses.
  func admin() throws -> TestClient {
    let admin = try TestClient(port: plain.port)
    _ = try admin.ask("AUTH", "admin", "secret")
    return admin
  }

  /// Closes the connections of the user that `connect` takes by default.
  func cutConnections() throws { _ = try admin().ask("CLIENT", "KILL", "USER", "full") }

  func connect(
    _ address: SocketAddress? = nil, _ adjust: (inout StoreClientConfiguration) -> Void = { _ in }
  ) async throws -> StoreClient {
    var configuration = StoreClientConfiguration.patient
    (configuration.user, configuration.password) = ("full", "secret")
    adjust(&configuration)
    return try await StoreClient.connect(
      to: ["\(address ?? cluster)"], configuration: configuration, logger: Self.logger)
  }
}

extension StoreClientConfiguration {
  /// With timeouts that a stalled machine does not reach.
  static var patient: Self {
    var configuration = Self()
    let minute = Duration.seconds(60)
    (configuration.timeout, configuration.replyTimeout) = (minute, minute)
    configuration.connectTimeout = minute
    return configuration
  }
}

extension StoreClient {
  /// Sends a command whose words are separated by spaces, and returns the strings and numbers of its
  /// reply in the same form.
  nonisolated func ask(_ line: String) async throws -> String {
    func flat(_ reply: StoreReply) -> [String] {
      if case .map(let pairs) = reply { return pairs.flatMap { flat($0.key) + flat($0.value) } }
      return reply.array?.flatMap(flat) ?? [reply.string ?? reply.integer.map { "\($0)" } ?? "nil"]
    }
    let words = line.split(separator: " ")
    let command = StoreCommand(String(words[0]), arguments: Array(words.dropFirst()))
    return flat(try await send(command)).joined(separator: " ")
  }

  /// Asks until the reply contains a string. The suite's time limit ends the wait.
  nonisolated func poll(_ line: String, until text: String) async throws {
    while try await !ask(line).contains(text) { try await Task.sleep(for: .milliseconds(2)) }
  }

  nonisolated func awaitBlocked(_ count: Int) async throws {
    try await poll("INFO clients", until: "blocked_clients:\(count)\r\n")
  }
}

/// The result of an operation, or the code and outcome of its error.
func verdict(_ operation: () async throws -> Any?) async -> String {
  do {
    return "\(try await operation() ?? "nil")"
  } catch {
    return (error as? StoreClientError).map { "\($0.code) \($0.outcome)" } ?? "\(error)"
  }
}

func expectVerdict(
  _ expected: String, at location: SourceLocation = #_sourceLocation,
  _ operation: () async throws -> Any?
) async {
  let actual = await verdict(operation)
  #expect(actual == expected, sourceLocation: location)
}

func expectReplies(
  _ client: StoreClient, at location: SourceLocation = #_sourceLocation,
  _ replies: KeyValuePairs<String, String>
) async {
  for (line, reply) in replies {
    let actual = await verdict { try await client.ask(line) }
    #expect(actual == reply, "\(line)", sourceLocation: location)
  }
}

extension StoreSubscription {
  func read() async throws -> String? {
    for try await message in self {
      return "\(message.pattern ?? "-") \(message.channel) \(message.string)"
    }
    return nil
  }
}
