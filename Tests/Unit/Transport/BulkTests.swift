import CycladesTransport
import Testing

extension TransportTests {
  @Suite("large messages on stream connections", .serialized)
  struct BulkTests {
    /// Sends messages back, each of which begins with its size in four bytes, as slices of what was received.
    private final class MessageEcho: Endpoint {
      private let reactor: Reactor
      private let pauses: Bool

      init(_ reactor: Reactor, pauses: Bool = false) {
        self.reactor = reactor
        self.pauses = pauses
      }

      func received(_ connection: ConnectionID, _ bytes: RawSpan) -> Progress {
        var consumed = 0
        while bytes.byteCount - consumed >= 4 {
          let size = Int(bytes.load(littleEndianAt: consumed, as: UInt32.self))
          guard size <= bytes.byteCount - consumed else {
            return Progress(consumed: consumed, needs: size)
          }
          reactor.send(connection, received: consumed..<consumed + size)
          consumed += size
          if pauses {
            reactor.pauseReading(connection)
            reactor.schedule(after: .microseconds(200)) { [reactor] in
              reactor.resumeReading(connection)
            }
            break
          }
        }
        return Progress(consumed: consumed)
      }
    }

    private func message(_ size: Int, seed: Int) -> [UInt8] {
      (0..<4).map { UInt8(truncatingIfNeeded: size >> (8 * $0)) }
        + pattern(size - 4, seed: UInt64(seed + 1))
    }

    private func exchange(
      _ sizes: [Int], _ client: BlockingClient, atOnce: Int = 1
    ) async throws {
      for start in stride(from: 0, to: sizes.count, by: atOnce) {
        let messages = (start..<min(start + atOnce, sizes.count)).flatMap {
          message(sizes[$0], seed: $0)
        }
        async let sent: Void = Task.detached { try client.send(messages) }.value
        let back = try client.receive(messages.count)
        try await sent
        #expect(Blob(back) == Blob(messages))
      }
    }

    @Test("only the first one is copied", arguments: backends)
    func copiedOnce(io: ReactorConfiguration.IO) async throws {
      let size = 100_000
      let end = try await withReactor(.on(io)) {
        try $0.listen(on: .loopback(), endpoint: MessageEcho($0)).address
      } body: { address, _ in
        try await exchange(Array(repeating: size, count: 50), BlockingClient(address))
      }
      #expect(end.copiedInBytes <= size + 32 << 10)
    }

    @Test(
      "whatever comes between them, and however it is taken, nothing is lost",
      arguments: backends, [false, true])
    func mixed(io: ReactorConfiguration.IO, pauses: Bool) async throws {
      let few = Array(repeating: 50, count: 20)
      let sizes =
        [70_000, 4, 16_384, 16_385, 3_000_000, 100, 300_000] + few + [65_536, 70_000, 20_000]
        + few + few + [1_000_000, 5]
      _ = try await withReactor(.on(io)) {
        try $0.listen(on: .loopback(), endpoint: MessageEcho($0, pauses: pauses)).address
      } body: { address, _ in
        for atOnce in [1, 2, 5, 100] {
          try await exchange(sizes, BlockingClient(address), atOnce: atOnce)
        }
      }
    }

    @Test("between them a connection holds no memory, and it can end there", arguments: backends)
    func idle(io: ReactorConfiguration.IO) async throws {
      _ = try await withReactor(.on(io)) {
        try $0.listen(on: .loopback(), endpoint: MessageEcho($0)).address
      } body: { address, thread in
        let clients = try (0..<64).map { _ in try BlockingClient(address) }
        for client in clients { try await exchange([100_000, 100_000], client) }
        let taken = try await onReactor(of: thread) { $0.pool.statistics.takenBytes }
        // As many blocks of 256 KiB would be 16 MiB.
        #expect(taken < 4 << 20)
        for client in clients[..<32] {
          client.finishSending()
          #expect(client.seesEnd())
        }
      }
    }
  }
}
