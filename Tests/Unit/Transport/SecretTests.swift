import CycladesTransport
import Foundation
import Testing

extension TransportTests {
  @Suite("Secrets", .serialized)
  struct SecretTests {
    private static let (old, new) = (Secret.makeText(), Secret.makeText())
    private static let frames = Mode.frames(maximumSize: 1 << 30)

    private func side(
      _ secrets: String? = nil, _ certificates: TLS? = nil, isInsecure: Bool = false,
      on io: ReactorConfiguration.IO = .auto
    ) throws -> ReactorConfiguration {
      var configuration = ReactorConfiguration.on(io)
      configuration.secret = try secrets.map { try Secret(text: $0) }
      configuration.frameTLS = certificates
      configuration.isInsecure = isInsecure
      return configuration
    }

    /// Has a server echo a message. Returns "secret" or "other" by what the server saw, or the error.
    private func exchange(
      from client: ReactorConfiguration, to server: ReactorConfiguration, mode: Mode = frames
    ) async throws -> String {
      var result = ""
      let hasShownSecret = Shared(false)
      let setUp: @Sendable (Reactor) throws -> SocketAddress = { reactor in
        let recorder = Recorder()
        recorder.onFrame = { connection, frame in
          hasShownSecret.set(reactor.hasShownSecret(connection))
          reactor.send(connection, frame)
        }
        let endpoint: any Endpoint = mode == .stream ? Echo(reactor) : recorder
        return try reactor.listen(
          on: .loopback(), mode: mode, tls: reactor.ownFrameTLS, endpoint: endpoint
        ).address
      }
      _ = try await withReactor(server, setUp: setUp) { address, _ in
        try await withTidyReactors(client) { group in
          do {
            var connection = try await Connection.connect(
              to: [address], on: group.next(), mode: mode, tls: client.securing(client.frameTLS))
            // Its size begins with the first two bytes of a TLS record.
            let sent = mode == .stream ? Array("PING\r\n".utf8) : frame(0x316)
            try await connection.write(sent)
            let back = try await connection.next(within: .seconds(5))?.span.array
            result = back != sent ? "no echo" : hasShownSecret.value ? "secret" : "other"
            await connection.close()
          } catch {
            result = "\(error)"
          }
        }
      }
      return result
    }

    @Test("only the same secret connects, and the others are told why", arguments: backends)
    func closed(_ io: ReactorConfiguration.IO) async throws {
      let (server, plain) = (try side(Self.old, on: io), try side(on: io))
      #expect(try await exchange(from: server, to: server) == "secret")
      #expect(
        try await exchange(from: side(Self.new, on: io), to: server).contains("another secret"))
      #expect(try await exchange(from: plain, to: server).contains("requires the cluster's secret"))
      #expect(try await exchange(from: server, to: plain).contains("it may have no secret"))
    }

    @Test("each step of a change of the secret connects with its neighbours, and with no others")
    func change() async throws {
      let steps = [Self.old, "\(Self.old)\n\(Self.new)", "\(Self.new)\n\(Self.old)", Self.new]
      for (i, client) in steps.enumerated() {
        for (j, server) in steps.enumerated() {
          let result = try await exchange(from: side(client), to: side(server))
          #expect((result == "secret") == (j != (i < 2 ? 3 : 0)), "\(i) to \(j): \(result)")
        }
      }
    }

    @Test(
      "an insecure side works with those that have the secret, and those without",
      arguments: backends)
    func insecure(_ io: ReactorConfiguration.IO) async throws {
      let between = try side(Self.old, isInsecure: true, on: io)
      for (other, expected) in [
        (try side(on: io), "other"), (try side(Self.old, on: io), "secret"),
      ] {
        #expect(try await exchange(from: between, to: other) == expected)
        #expect(try await exchange(from: other, to: between) == expected)
        #expect(try await exchange(from: other, to: between, mode: .stream) == "other")
      }
      #expect(try await exchange(from: between, to: between) == "secret")
      #expect(try await exchange(from: between, to: side(Self.new)).contains("another secret"))
    }

    @Test("a certificate replaces the secret only under roots that the other side has")
    func certificates() async throws {
      let files = try Certificates()
      let node = try files.tls("node", server: .any)
      let both = try side(Self.old, node)
      for (other, expected) in [(try side(Self.old), "secret"), (try side(nil, node), "other")] {
        #expect(try await exchange(from: both, to: other) == expected)
        #expect(try await exchange(from: other, to: both) == expected)
      }
      let rolling = try side(nil, node, isInsecure: true)
      #expect(try await exchange(from: rolling, to: side()) == "other")
      #expect(try await exchange(from: side(), to: rolling) == "other")

      let withoutRoots = try side(Self.old, files.tls("node", roots: nil))
      for client in [try side(nil, node), try side(nil, files.tls()), try side(Self.new, node)] {
        #expect(try await exchange(from: client, to: withoutRoots).contains("TLS failed"))
        #expect(try await exchange(from: client, to: side(Self.old)).contains("TLS failed"))
      }
      let impostor = try side(nil, files.tls("node", roots: nil))
      #expect(try await exchange(from: side(Self.old), to: impostor).contains("another secret"))
    }

    @Test("handshakes that never finish make room for a peer", arguments: backends)
    func unfinishedHandshakes(_ io: ReactorConfiguration.IO) async throws {
      raiseOpenFileLimit()
      var configuration = try side(Self.old, on: io)
      // Less than a block for each of them.
      configuration.poolBudgetBytes = 64 << 20
      try await withTidyReactors(configuration) { group in
        try await withServer(on: group, mode: Self.frames, echo) { address, _ in
          let idle = try await blocking {
            try (0..<1500).map { number in
              let client = try BlockingClient(address)
              if number % 2 == 0 { try client.send([0x16, 3, 1, 0x10, 0, 1]) }
              return client
            }
          }
          var peer = try await Connection.connect(
            to: [address], on: group.next(), mode: Self.frames)
          try await peer.write(frame(100))
          #expect(try await peer.next(within: .seconds(5))?.byteCount == 100)
          await peer.close()
          #expect(try await group.next().withReactor { $0.statistics.outOfBuffers } == 0)
          withExtendedLifetime(idle) {}
        }
      }
    }

    @Test("a file as people save it has the same secret")
    func savedFiles() async throws {
      let texts = [
        "\u{FEFF}\(Self.old)\r\n", "# of today\n\n  \(Self.old)\t\n\n", "\(Self.old) # new",
        "\"\(Self.old)\"\n", "'\(Self.old)'\t# new\n",
      ]
      for text in texts {
        #expect(try await exchange(from: side(text), to: side(Self.old)) == "secret")
      }
    }

    @Test("a bad file is refused with the cause, and without its content")
    func badFiles() throws {
      let file = FileManager.default.temporaryDirectory.appending(path: "secret-\(UUID())")
      defer { try? FileManager.default.removeItem(at: file) }
      func refusal(_ path: String) -> String {
        do { return "accepted \(try Secret(file: path))" } catch { return "\(error)" }
      }
      #expect(refusal(file.path).contains("\(file.path): No such file"))
      #expect(refusal(Self.old).contains("give a path") && !refusal(Self.old).contains(Self.old))
      #expect(refusal("/").contains("Is a directory"))
      #expect(refusal("/dev/zero").contains("longer than"))
      let contents = [
        ("is empty", Data("\n# none\n".utf8)),
        ("too short in line 2", Data("\(Self.old)\nhunter2\n".utf8)),
        ("more than 4", Data(String(repeating: Self.old + "\n", count: 5).utf8)),
        ("not UTF-8", try #require(Self.old.data(using: .utf16))),
      ]
      for (cause, content) in contents {
        try content.write(to: file)
        let message = refusal(file.path)
        #expect(
          message.contains(cause) && !message.contains(Self.old) && !message.contains("hunter"))
      }
      var dumped = ""
      dump(try side(Self.old), to: &dumped)
      #expect(!dumped.contains("identity"))
    }

    @Test(
      "a port needs a credential beyond loopback",
      arguments: zip(
        [
          "127.9.0.1:1", "[::1]:1", "[::ffff:127.0.0.1]:1", "unix:/a", "0.0.0.0:1", "[::]:1",
          "10.0.0.1:1", "[::ffff:10.0.0.1]:1",
        ],
        [true, true, true, true, false, false, false, false]))
    func openPorts(text: String, isLoopback: Bool) throws {
      let address = try SocketAddress(parsing: text)
      func allows(_ configuration: ReactorConfiguration) -> Bool {
        (try? configuration.requireCredentials(toListenOn: address, as: "the port")) != nil
      }
      #expect(allows(try side()) == isLoopback)
      #expect(allows(try side(nil, TLS())) == isLoopback)
      #expect(try allows(side(Self.old)) && allows(side(isInsecure: true)))
    }
  }
}
