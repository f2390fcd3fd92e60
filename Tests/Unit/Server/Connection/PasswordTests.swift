import CycladesSupport
import CycladesClient
import CycladesPaxos
import CycladesTransport
import FoundationEssentials
import Logging
import Testing

@testable import CycladesServer

extension ServerTests {
  @Suite("Passwords")
  struct PasswordTests {
    private static let wrong = "WRONGPASS invalid username-password pair or user is disabled."

    @Test("who has not said the password is served nothing but the means to say it")
    func strangers() throws {
      let server = try FakeServer { $0.password = "open sesame" }
      defer { server.stop() }
      let client = try server.client()
      for command in [
        ["PING"], ["GET", "a"], ["MULTI"], ["SUBSCRIBE", "c"], ["INFO"], ["CYCLADES", "STATUS"],
        ["CONFIG", "GET", "requirepass"], ["CLUSTER", "SLOTS"], ["COMMAND"],
      ] {
        #expect(try client.ask(all: command) == .error("NOAUTH Authentication required."))
      }
      #expect(try client.ask("HELLO", "3").isError("NOAUTH"))
      for guess in ["", "open", "open sesamf", "open sesameopen sesame", "OPEN SESAME"] {
        #expect(try client.ask("AUTH", guess) == .error(Self.wrong))
      }
      #expect(try client.ask("AUTH", "somebody", "open sesame") == .error(Self.wrong))
      #expect(try client.ask("HELLO", "3", "AUTH", "default", "x") == .error(Self.wrong))
      #expect(try client.ask("PING").isError("NOAUTH"))
      #expect(try client.ask("AUTH", "open sesame") == .ok)
      #expect(try client.ask("SET", "a", "1") == .ok)
      // RESET forgets who the client is.
      #expect(try client.ask("RESET") == .simple("RESET"))
      #expect(try client.ask("GET", "a").isError("NOAUTH"))
      guard case .map = try client.ask("HELLO", "3", "AUTH", "default", "open sesame") else {
        Issue.record("HELLO 3 answers a map")
        return
      }
      #expect(try client.ask("GET", "a") == .bulk("1"))
    }

    @Test("a stranger's requests are small, but what follows the password need not be")
    func strangersLimits() throws {
      let server = try FakeServer { $0.password = "pw" }
      defer { server.stop() }
      let large = String(repeating: "v", count: 100_000)
      let stranger = try server.client()
      try stranger.send(["SET", "a", large])
      #expect(try stranger.read().text == "ERR Protocol error: invalid bulk length")
      #expect(stranger.isClosed())
      let client = try server.client()
      try client.send(["AUTH", "pw"], ["SET", "a", large], ["STRLEN", "a"])
      #expect(try client.read() == .ok)
      #expect(try client.read() == .ok)
      #expect(try client.read() == .integer(100_000))
    }

    @Test("a stranger cannot queue many replies")
    func strangersReplies() throws {
      let server = try FakeServer { $0.password = "pw" }
      defer { server.stop() }
      let stranger = try server.client()
      try stranger.send(raw: Array(String(repeating: "HELLO 3\r\n", count: 1000).utf8))
      var count = 0
      while count < 1000, (try? stranger.read())?.isError("NOAUTH") == true { count += 1 }
      #expect((1..<1000).contains(count))
    }

    @Test("a stranger that does not read is cut off")
    func silentStranger() throws {
      let server = try FakeServer {
        $0.password = "pw"
        $0.reactor.socketSendBufferBytes = 64 << 10
      }
      defer { server.stop() }
      let stranger = try server.client()
      #expect(throws: TestClient.Failure.self) {
        // The answer to each is a long one.
        try stranger.send(raw: Array(String(repeating: "HELLO 3\r\n", count: 30_000).utf8))
        // Half of the authentication timeout, which would close the connection too.
        for _ in 0..<150 {
          stranger.pause(milliseconds: 100)
          try stranger.send(["PING"])
        }
      }
    }

    @Test("the Swift client and the command line say the password", .timeLimit(.minutes(1)))
    func tools() async throws {
      let folder = FileManager.default.temporaryDirectory.path + "/cyclades-\(UUID().uuidString)"
      defer { try? FileManager.default.removeItem(atPath: folder) }
      let node = NodeID(1)
      let port = try freePorts(1)[0]
      var configuration = StoreServerConfiguration(
        node: node, peers: [node: .loopback(port: port)], directory: folder)
      configuration.password = "pw"
      configuration.reactors = 2
      let logger = Logger(label: "test") { _ in Silent() }
      let server = StoreServer(configuration, logger: logger)
      try server.start()
      let addresses = try #require(server.addresses)

      var clientConfiguration = StoreClientConfiguration()
      clientConfiguration.password = "pw"
      let client = try await StoreClient.connect(
        to: ["\(addresses.cluster)"], configuration: clientConfiguration, logger: logger)
      for number in 0..<20 { try await client.set("key-\(number)", "x") }
      await client.close()
      await #expect(throws: StoreClientError.self) {
        try await StoreClient.connect(to: ["\(addresses.cluster)"], logger: logger)
      }

      let report = try await StatusReport.fetch(from: addresses.plain, password: "pw")
      #expect(report.cluster == "cyclades")
      let info = try await NodeRequest.send(["INFO"], to: addresses.plain, password: "pw")
      #expect(String(decoding: info, as: UTF8.self).contains("unknown_outcomes:0"))
      for (password, hint) in [(nil, "Set CYCLADES_PASSWORD"), ("px", "WRONGPASS")] {
        let error = await #expect(throws: ServerError.self) {
          try await StatusReport.fetch(from: addresses.plain, password: password)
        }
        #expect(error?.code == .refused && "\(error!)".contains(hint))
      }
      await server.stop()
    }
  }
}
