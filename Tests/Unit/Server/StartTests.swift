import CycladesSupport
import CycladesPaxos
import CycladesServer
import CycladesTransport
import Foundation
import Logging
import Synchronization
import Testing

extension ServerTests {
  @Suite("A server that starts")
  struct StartTests {
    /// Holds up whoever logs that the server serves, which is the last that a start does.
    private final class Gate: LogHandler {
      let isReached = Atomic(false)
      let isOpen = Atomic(false)

      var metadata: Logger.Metadata {
        get { [:] }
        set {}
      }

      var logLevel: Logger.Level {
        get { .info }
        set {}
      }

      subscript(metadataKey key: String) -> Logger.Metadata.Value? {
        get { nil }
        set {}
      }

      func log(event: LogEvent) {
        guard event.message == "serving" else { return }
        isReached.store(true, ordering: .releasing)
        for _ in 0..<500 where !isOpen.load(ordering: .acquiring) { usleep(10_000) }
      }
    }

    private func makeServer(in folder: String, _ handler: any LogHandler) throws -> StoreServer {
      let configuration = StoreServerConfiguration(
        node: 1, peers: [1: .loopback(port: try freePorts(1)[0])], directory: folder)
      return StoreServer(configuration, logger: Logger(label: "test") { _ in handler })
    }

    @Test("it has no addresses yet, which holds nobody up, and a stop meanwhile ends it")
    func meanwhile() async throws {
      let folder = NSTemporaryDirectory() + "cyclades-test-\(UUID().uuidString)"
      defer { try? FileManager.default.removeItem(atPath: folder) }
      let gate = Gate()
      let server = try makeServer(in: folder, gate)
      let running = Task { try await server.run() }
      while !gate.isReached.load(ordering: .acquiring) {
        try await Task.sleep(for: .milliseconds(5))
      }
      #expect(server.addresses == nil)
      let stopping = Task { await server.stop() }
      try await Task.sleep(for: .milliseconds(50))
      gate.isOpen.store(true, ordering: .releasing)
      await stopping.value
      try await running.value
      #expect(server.addresses == nil)
    }

    @Test("when it cannot, `run` says why")
    func fails() async throws {
      let server = try makeServer(in: "/proc/nowhere", Silent())
      let failure = await #expect(throws: ServerError.self) { try await server.run() }
      #expect(failure?.code == .startFailed)
    }
  }
}
