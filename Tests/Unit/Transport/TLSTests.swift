import CCycladesTesting
import CycladesTransport
import Foundation
import Testing

extension TransportTests {
  @Suite("TLS", .serialized)
  struct TLSTests {
    /// Runs `body` beside a server that shows a certificate and sends everything back.
    private func withSecuredEcho(
      _ configuration: ReactorConfiguration = ReactorConfiguration(),
      _ body: (Certificates, ReactorGroup, SocketAddress) async throws -> Void
    ) async throws {
      let certificates = try Certificates()
      try await withTidyReactors(configuration) { group in
        let server = try certificates.tls("node", roots: nil)
        try await withServer(on: group, tls: server, echo) { address, _ in
          try await body(certificates, group, address)
        }
      }
    }

    @Test("a stream comes back as it was sent, on both ways to the kernel", arguments: backends)
    func streams(_ io: ReactorConfiguration.IO) async throws {
      try await withSecuredEcho(.on(io)) { certificates, group, address in
        var connection = try await Connection.connect(
          to: [address], on: group.next(), tls: try certificates.tls())
        let writer = connection.writer
        let sent = pattern(20 << 20)
        async let writing: Void = {
          var start = 0
          for size in sequence(first: 1, next: { $0 * 3 % 1_000_003 }) where start < sent.count {
            try await writer.write(Array(sent[start..<min(start + size, sent.count)]))
            start += size
            if start >= sent.count { break }
          }
        }()
        var back: [UInt8] = []
        while back.count < sent.count, let bytes = try await connection.next() {
          back += bytes.span.array
        }
        try await writing
        #expect(Blob(back) == Blob(sent))
        connection.finishWriting()
        #expect(try await connection.next(within: .seconds(5))?.byteCount == nil)
      }
    }

    @Test("frames arrive whole, whatever their sizes", arguments: backends)
    func frames(_ io: ReactorConfiguration.IO) async throws {
      let certificates = try Certificates()
      var configuration = ReactorConfiguration.on(io)
      configuration.frameTLS = try certificates.tls("node", server: .any)
      try await withTidyReactors(configuration) { group in
        let mode = Mode.frames(maximumSize: 8 << 20)
        try await withServer(on: group, mode: mode, echo) { address, _ in
          var connection = try await Connection.connect(
            to: [address], on: group.next(), mode: mode)
          let large = [262_144, 16, 5 << 20, 17, 3 << 20, 50]
          let sizes = (0..<3000).map { 16 + $0 * 7 % 900 } + large
          let frames = sizes.enumerated().map { frame($1, seed: UInt64($0 + 1)) }
          let writer = connection.writer
          async let writing: Void = {
            for frame in frames { try await writer.write(frame) }
          }()
          var back: [[UInt8]] = []
          while back.count < frames.count, let bytes = try await connection.next() {
            back.append(bytes.span.array)
          }
          try await writing
          #expect(back.map(\.count) == sizes)
          #expect(Blob(back) == Blob(frames))
        }
      }
    }

    @Test("a reader that takes one frame at each resume holds the sender back", arguments: backends)
    func frameBacklog(_ io: ReactorConfiguration.IO) async throws {
      let certificates = try Certificates()
      var configuration = ReactorConfiguration.on(io)
      configuration.frameTLS = try certificates.tls("node", server: .any)
      let mode = Mode.frames(maximumSize: 1 << 20)
      let (taken, largest) = (Shared(0), Shared(0))
      let setUp: @Sendable (Reactor) throws -> (SocketAddress, Recorder) = { reactor in
        let recorder = Recorder()
        recorder.onFrame = { connection, frame in
          taken.set(taken.value + frame.byteCount)
          largest.set(max(largest.value, Int(reactor.statistics.receivedBytes) - taken.value))
          reactor.pauseReading(connection)
          reactor.schedule(after: .microseconds(100)) { reactor.resumeReading(connection) }
        }
        let listener = try reactor.listen(on: .loopback(), mode: mode, endpoint: recorder)
        return (listener.address, recorder)
      }
      _ = try await withReactor(configuration, setUp: setUp) { [configuration] made, _ in
        try await withTidyReactors(configuration) { group in
          let connection = try await Connection.connect(to: [made.0], on: group.next(), mode: mode)
          let bytes = frame(8192)
          for _ in 0..<500 { try await connection.writer.write(bytes) }
          #expect(await made.1.log.wait { $0.frames.count == 500 })
          await connection.close()
        }
      }
      #expect(largest.value < 512 << 10)
    }

    @Test("who trusts other roots, or wants another host, does not connect, and is told why")
    func untrusted() async throws {
      try await withSecuredEcho { certificates, group, address in
        func refusal(_ tls: TLS) async -> TransportError? {
          await error {
            _ = try await Connection.connect(to: [address], on: group.next(), tls: tls)
          }
        }
        let stranger = await refusal(try certificates.tls(roots: "other-roots"))
        #expect(stranger?.code == .tlsFailed)
        #expect(stranger?.message.contains("unable to get local issuer certificate") == true)
        let elsewhere = await refusal(try certificates.tls(server: .named("db.example")))
        #expect(elsewhere?.message.contains("hostname mismatch") == true)
        let named = try certificates.tls(server: .named("localhost"))
        let connection = try await Connection.connect(to: [address], on: group.next(), tls: named)
        await connection.close()
      }
    }

    @Test(
      "the name that an address was resolved from is checked, unless the certificate has no names",
      arguments: zip(["name", "address", "misnamed"], [true, true, false]))
    func resolvedName(certificate: String, isAccepted: Bool) async throws {
      let certificates = try Certificates()
      let (server, client) = (try certificates.tls(certificate, roots: nil), try certificates.tls())
      try await withTidyReactors { group in
        try await withServer(on: group, tls: server, echo) { address, _ in
          let named = try SocketAddress(host: "localhost", port: Int(address.port))
          let connect = {
            try await Connection.connect(to: [named], on: group.next(), tls: client).close()
          }
          if isAccepted { return try await connect() }
          let refusal = await error { try await connect() }
          #expect(refusal?.message.contains("hostname mismatch") == true)
        }
      }
    }

    @Test(
      "a wildcard stands for one label, also under a domain of one label",
      arguments: zip(
        ["a.nodes", "A.Nodes.", "a.b.nodes", "nodes", "a.other"], [true, true, false, false, false])
    )
    func wildcard(host: String, isAccepted: Bool) async throws {
      let certificates = try Certificates()
      let client = try certificates.tls().naming(host)
      try await withTidyReactors { group in
        try await withServer(on: group, tls: try certificates.tls("wildcard", roots: nil), echo) {
          address, _ in
          let connect = {
            try await Connection.connect(to: [address], on: group.next(), tls: client).close()
          }
          if isAccepted { return try await connect() }
          #expect(
            await error { try await connect() }?.message.contains("hostname mismatch") == true)
        }
      }
    }

    @Test(
      "a command checks the IP address that it connects to",
      arguments: zip(["address", "name"], [true, false]))
    func commandAtAddress(certificate: String, isAccepted: Bool) async throws {
      let certificates = try Certificates()
      var client = try certificates.tls(server: .any)
      client.verifiesHostNames = true
      try await withTidyReactors { group in
        try await withServer(on: group, tls: try certificates.tls(certificate, roots: nil), echo) {
          address, _ in
          for tls in [client.naming(address), client.naming(address.host)] {
            let isConnected: Void? = try? await Connection.connect(
              to: [address], on: group.next(), tls: tls
            ).close()
            #expect((isConnected != nil) == isAccepted)
          }
        }
      }
    }

    @Test("a server with roots lets in those alone whose certificates lead to them")
    func mutual() async throws {
      let certificates = try Certificates()
      try await withTidyReactors { group in
        try await withServer(on: group, tls: try certificates.tls("node"), echo) { address, _ in
          for (name, isLetIn) in [("node", true), ("other", false), (nil, false)] {
            let tls = try certificates.tls(name)
            // With TLS 1.3 a client only learns from what it reads that it was refused.
            let answer = await Task {
              var connection = try await Connection.connect(
                to: [address], on: group.next(), tls: tls)
              try await connection.write("hello")
              return try await connection.next(within: .seconds(5))?.byteCount
            }.result
            switch answer {
            case .success(let count): #expect(isLetIn && count == 5)
            case .failure(let error):
              #expect(!isLetIn && (error as? TransportError)?.code == .tlsFailed, "\(error)")
            }
          }
        }
      }
    }

    @Test("who only writes is told why, too, from the turn in which the refusal arrives")
    func refusedWriter() async throws {
      let certificates = try Certificates()
      try await withTidyReactors(count: 2) { group in
        try await withServer(on: group, tls: try certificates.tls("node"), echo) { address, _ in
          let tls = try certificates.tls(nil)
          let executor = group.executors[1]
          let refusal = await error {
            try await withTaskExecutorPreference(executor) {
              let connection = try await Connection.connect(to: [address], on: executor, tls: tls)
              while true {
                try await connection.write(".", within: .seconds(5))
                await Task.yield()
              }
            }
          }
          #expect(refusal?.code == .tlsFailed, "\(String(describing: refusal))")
        }
      }
    }

    @Test("one side without TLS ends a connection, and no other one", arguments: backends)
    func oneSided(_ io: ReactorConfiguration.IO) async throws {
      let certificates = try Certificates()
      try await withTidyReactors(.on(io)) { group in
        let server = try certificates.tls("node", roots: nil)
        try await withServer(on: group, tls: server, echo) { address, _ in
          var good = try await Connection.connect(
            to: [address], on: group.next(), tls: try certificates.tls())
          // What a plain client reads is the alert; a silent one is just closed.
          var plain = try await Connection.connect(to: [address], on: group.next())
          try await plain.write("PING\r\n")
          while try await plain.next(within: .seconds(5)) != nil {}
          let silent = try await Connection.connect(to: [address], on: group.next())
          await silent.close()
          try await good.write("still here")
          #expect(try await good.next()?.byteCount == 10)
          await good.close()
        }
        try await withServer(on: group, echo) { address, _ in
          let refusal = await error {
            _ = try await Connection.connect(
              to: [address], on: group.next(), tls: try certificates.tls())
          }
          #expect(refusal?.code == .tlsFailed)
        }
        // As a Redis does.
        let complain: ConnectionServer.Handler = { try await $0.write("-ERR unknown command\r\n") }
        try await withServer(on: group, complain) { address, _ in
          let refusal = await error {
            _ = try await Connection.connect(
              to: [address], on: group.next(), tls: try certificates.tls())
          }
          #expect("\(refusal, default: "")".contains("the peer is not using TLS"))
        }
      }
    }

    @Test("a file that is missing is said to be missing")
    func missingFile() {
      #expect {
        try TLS(roots: "/nonexistent.pem")
      } throws: { "\($0)".contains("/nonexistent.pem: No such file") }
    }

    @Test("openssl's own client talks to a server, and sees its end")
    func interoperation() async throws {
      let certificates = try Certificates()
      try await withTidyReactors { group in
        let server = try certificates.tls("node", roots: nil)
        try await withServer(
          on: group, tls: server,
          { connection in
            guard let line = try await connection.nextLine() else { return }
            try await connection.write("heard \(line)\n")
          }
        ) { address, _ in
          let output = try await blocking { [roots = certificates.path("roots.pem")] in
            let (process, input, output) = (Process(), Pipe(), Pipe())
            process.executableURL = URL(filePath: "/usr/bin/openssl")
            process.arguments = [
              "s_client", "-connect", "\(address)", "-CAfile", roots, "-verify_return_error",
              "-verify_ip", "127.0.0.1", "-quiet", "-no_ign_eof",
            ]
            (process.standardInput, process.standardOutput) = (input, output)
            process.standardError = FileHandle.nullDevice
            try process.run()
            try input.fileHandleForWriting.write(contentsOf: Array("a line\n".utf8))
            let heard = try output.fileHandleForReading.readToEnd() ?? Data()
            process.waitUntilExit()
            return String(decoding: heard, as: UTF8.self)
          }
          #expect(output == "heard a line\n")
        }
      }
    }

    @Test("a server that ends without a word of TLS may have been cut off", arguments: backends)
    func cutOff(_ io: ReactorConfiguration.IO) async throws {
      let certificates = try Certificates()
      let address = try unusedAddress()
      let (server, input) = (Process(), Pipe())
      server.executableURL = URL(filePath: "/usr/bin/openssl")
      server.arguments = [
        "s_server", "-accept", "\(address)", "-quiet", "-cert", certificates.path("node.pem"),
        "-key", certificates.path("node.key"),
      ]
      server.standardInput = input
      try server.run()
      try await withTidyReactors(.on(io)) { group in
        // It takes a moment to listen.
        for _ in 0..<500 {
          if (try? BlockingClient(address)) != nil { break }
          try await Task.sleep(for: .milliseconds(10))
        }
        var connection = try await Connection.connect(
          to: [address], on: group.next(), tls: try certificates.tls())
        try input.fileHandleForWriting.write(contentsOf: Array("half".utf8))
        #expect(try await connection.next(within: .seconds(5))?.byteCount == 4)
        kill(server.processIdentifier, SIGKILL)
        let end = await error { _ = try await connection.next(within: .seconds(5)) }
        #expect(end?.code == .reset)
      }
    }

    @Test("a handshake that is under way ends with its listener", arguments: backends)
    func abandonedHandshake(_ io: ReactorConfiguration.IO) async throws {
      let server = try Certificates().tls("node", roots: nil)
      let end = try await withReactor(.on(io)) { reactor in
        let listener = try reactor.listen(on: .loopback(), tls: server, endpoint: Recorder())
        func closeWhenAccepted() {
          guard reactor.statistics.accepted == 0 else { return listener.close() }
          reactor.schedule(after: .milliseconds(1), closeWhenAccepted)
        }
        closeWhenAccepted()
        return listener.address
      } body: { address, _ in
        let client = try BlockingClient(address)
        #expect(client.seesEnd())
      }
      #expect(end.accepted == 1 && end.connectTimeouts == 0)
    }

    // The last thing to end had no event: the reactor slept on, with nothing left to wake it.
    @Test("a reactor that stops while a handshake is being dropped ends", arguments: backends)
    func stopWhileDropping(_ io: ReactorConfiguration.IO) async throws {
      let server = try Certificates().tls("node", roots: nil)
      let end = try await withReactor(.on(io)) { reactor in
        let listener = try reactor.listen(on: .loopback(), tls: server, endpoint: Recorder())
        reactor.addTurnObserver(Stopper(reactor, listener))
        // A handshake that begins ends no turn.
        func lookForIt() {
          if reactor.statistics.accepted == 0 {
            reactor.schedule(after: .milliseconds(1), lookForIt)
          }
        }
        lookForIt()
        return listener.address
      } body: { address, thread in
        let client = try BlockingClient(address)
        #expect(client.seesEnd())
        await thread.finished()
      }
      #expect(end.accepted == 1 && end.closes == 1)
    }

    @Test(
      "handshakes that clients give up while the kernel's queue is full end, and nothing else does",
      .enabled(if: backends.contains(.uring)))
    func abandonedBehindOthers() async {
      // The kernel is kept from taking anything for good.
      await #expect(processExitsWith: .success) {
        let certificates = try Certificates()
        let (client, server) = (try certificates.tls(), try certificates.tls("node", roots: nil))
        let greeter = Recorder()
        let file = ScratchFile()
        _ = try await withReactor(.on(.uring)) { reactor in
          let plain = try reactor.listen(on: .loopback(), endpoint: greeter).address
          _ = reactor.connect(to: plain, tls: client, endpoint: Recorder())
          return try reactor.listen(on: .loopback(), tls: server, endpoint: Recorder()).address
        } body: { (address: SocketAddress, thread) in
          try #require(await greeter.log.wait { $0.received > 0 })
          let hello = greeter.log.value.bytes
          let clients = try (0..<50).map { _ in try BlockingClient(address) }
          while try await onReactor(of: thread, { $0.statistics.accepted }) <= clients.count {}
          try #require(cyc_testing_refuse_submissions() == 0)
          _ = try await onReactor(of: thread) { reactor in
            // Runs in the turn in which all is there that the clients send, and leaves little room for answers.
            reactor.schedule(after: .milliseconds(1)) {
              for token in 0..<1000 as Range<UInt64> {
                reactor.sync(file.descriptor, completion: Forgetful(), token: token)
              }
            }
            for client in clients {
              try? client.send(hello)
              client.finishSending()
            }
            usleep(5000)
          }
          for client in clients { try #require(try client.receive(1 << 20).count > 0) }
          let isFull = try await onReactor(of: thread) { $0.statistics.queueFull > 0 }
          try #require(isFull)
        }
      }
    }

    @Test("threads can use TLS while the process exits")
    func duringExit() async {
      await #expect(processExitsWith: .success) {
        // It runs after any handler that OpenSSL adds later.
        atexit { if (try? Certificates().tls()) == nil { _exit(1) } }
        _ = try Certificates().tls()
      }
    }

    @Test("who connects says the name of the host it wants, but no address")
    func serverName() async throws {
      let certificates = try Certificates()
      let hello = Shared("")
      try await withTidyReactors { group in
        try await withServer(on: group) { connection in
          let bytes = try await connection.next()
          hello.set(String(decoding: bytes?.span.array ?? [], as: UTF8.self))
        } _: { address, _ in
          for (name, isSaid) in [("localhost", true), ("127.0.0.1", false)] {
            let tls = try certificates.tls(server: .named(name))
            _ = await error {
              _ = try await Connection.connect(to: [address], on: group.next(), tls: tls)
            }
            #expect(hello.value.contains(name) == isSaid)
          }
        }
      }
    }

    @Test("certificates that are renewed are shown from the next connection on")
    func renewal() async throws {
      try await withSecuredEcho { certificates, group, address in
        func connect(_ tls: TLS) async throws {
          let connection = try await Connection.connect(to: [address], on: group.next(), tls: tls)
          await connection.close()
        }
        try await connect(try certificates.tls())
        try certificates.make()
        let renewed = try certificates.tls()
        // The old one is shown until the files are looked at again.
        try await Task.sleep(for: .milliseconds(1100))
        try await connect(renewed)
        // One that is being written.
        try Data("half of it".utf8).write(to: certificates.folder.appending(path: "node.pem"))
        try await Task.sleep(for: .milliseconds(1100))
        try await connect(renewed)
      }
    }

    @Test("a renewed certificate whose key was forgotten is told")
    func forgottenKey() throws {
      let certificates = try Certificates()
      let tls = try certificates.tls("node")
      #expect(tls.refresh() == nil)
      let key = try Data(contentsOf: certificates.folder.appending(path: "node.key"))
      try certificates.make()
      #expect(tls.refresh() == nil)
      try key.write(to: certificates.folder.appending(path: "node.key"))
      for _ in 0..<2 { #expect(tls.refresh()?.contains("key values mismatch") == true) }
    }

    @Test("files that cannot be used are named")
    func files() throws {
      let certificates = try Certificates()
      func message(_ certificate: String, _ key: String, _ roots: String) -> String {
        do {
          _ = try TLS(
            certificate: certificates.path(certificate), key: certificates.path(key),
            roots: certificates.path(roots))
          return ""
        } catch {
          return error.code == .invalidConfiguration ? error.message : "\(error)"
        }
      }
      #expect(message("node.pem", "node.key", "roots.pem") == "")
      #expect(message("nowhere.pem", "node.key", "roots.pem").contains("nowhere.pem: "))
      #expect(message("node.pem", "other.key", "roots.pem").contains("key: key values mismatch"))
      #expect(message("node.pem", "node.key", "node.key").contains("node.key: "))
    }
  }
}

/// Closes the listener when a connection has come, and stops in the turn that ended it; with io_uring the
/// connection is still there then.
private final class Stopper: TurnObserver {
  private unowned let reactor: Reactor
  private let listener: Listener

  init(_ reactor: Reactor, _ listener: Listener) {
    self.reactor = reactor
    self.listener = listener
  }

  func turnEnding() {
    let statistics = reactor.statistics
    if statistics.accepted == 0 { return }
    if statistics.listeners > 0 { listener.close() } else { reactor.stop() }
  }
}
