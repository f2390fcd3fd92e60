import CycladesPaxos
import CycladesTransport
import Synchronization
import Testing

@testable import CycladesReplication
@testable import CycladesReplicationTests

/// A message of a size in four bytes, that included, and what is in it.
private func message(_ size: Int) -> [UInt8] {
  (0..<4).map { UInt8(truncatingIfNeeded: size >> (8 * $0)) }
    + (4..<size).map { UInt8(truncatingIfNeeded: $0 &* 31 &+ $0 >> 8) }
}

/// Replies with each command.
private struct Mirror: StateMachine {
  mutating func apply(_ command: RawSpan, _ context: ApplyContext, reply: inout Reply) {
    reply.append(command)
  }
  func read(_ query: RawSpan, _ context: ApplyContext, reply: inout Reply) {}
  func snapshot() -> any SnapshotSource { WholeSnapshot([]) }
  mutating func restore(_ part: RawSpan) throws {}
}

/// Makes a command of each message that it receives, and sends the reply back.
private final class Front: Endpoint, ReplicaHostDelegate {
  private let host: ReplicaHost

  init(_ host: ReplicaHost) { self.host = host }

  func received(_ connection: ConnectionID, _ bytes: RawSpan) -> Progress {
    var consumed = 0
    while bytes.byteCount - consumed >= 4 {
      let size = Int(bytes.load(littleEndianAt: consumed, as: UInt32.self))
      guard size <= bytes.byteCount - consumed else {
        return Progress(consumed: consumed, needs: size)
      }
      host.write(
        0, RequestContext(a: connection.rawValue, b: 0),
        bytes.extracting(consumed..<consumed + size))
      consumed += size
    }
    return Progress(consumed: consumed)
  }

  func completed(_ context: RequestContext, _ outcome: Outcome, _ reply: RawSpan) {
    host.reactor.send(ConnectionID(rawValue: context.a), copying: reply)
  }
}

/// Sends messages, so many at once, and compares what comes back.
private final class Client: Endpoint {
  private let reactor: Reactor
  private var batches: ArraySlice<[UInt8]>
  private let done: (Bool) -> Void

  init(_ reactor: Reactor, _ sizes: [Int], atOnce: Int, done: @escaping (Bool) -> Void) {
    self.reactor = reactor
    batches =
      stride(from: 0, to: sizes.count, by: atOnce).map { start in
        sizes[start..<min(start + atOnce, sizes.count)].flatMap { message($0) }
      }[...]
    self.done = done
  }

  func opened(_ connection: ConnectionID) { reactor.send(connection, copying: batches.first!) }

  func received(_ connection: ConnectionID, _ bytes: RawSpan) -> Progress {
    guard bytes.byteCount >= batches.first!.count else {
      return Progress(consumed: 0, needs: batches.first!.count)
    }
    let isSame = bytes.array == batches.removeFirst()
    if isSame, let next = batches.first {
      reactor.send(connection, copying: next)
    } else {
      done(isSame)
      reactor.close(connection, flush: false)
    }
    return Progress(consumed: bytes.byteCount)
  }
}

@Suite("Commands that stay where they were received", .timeLimit(.minutes(1)))
struct KeptCommandTests {
  /// Whether all commands came back whole, and how many of their bytes were copied on the way in.
  private func send(_ sizes: [Int], atOnce: Int = 1) async throws -> (isWhole: Bool, copied: Int) {
    let cluster = try CounterCluster(1)
    let configuration = cluster.configurations[0]
    let outcome = Mutex<(isWhole: Bool, copied: Int)?>(nil)
    let thread = try ReactorThread.start(name: "test", logger: quietLogger()) { reactor in
      let host = try ReplicaHost(
        HostConfiguration(
          cluster: "kept", node: 1, peers: configuration.peers, peerListen: .loopback(),
          directory: configuration.directory, groups: [GroupConfiguration(id: 0, members: [1])]),
        reactor: reactor, logger: quietLogger()
      ) { _ in Mirror() }
      let front = Front(host)
      host.delegate = front
      try host.start()
      let listener = try reactor.listen(on: .loopback(), endpoint: front)
      let client = Client(reactor, sizes, atOnce: atOnce) { isWhole in
        let copied = Int(host.logStatus.commandBytesCopied)
        outcome.withLock { $0 = (isWhole, copied) }
        host.stop()
        reactor.stop()
      }
      _ = reactor.connect(to: listener.address, endpoint: client)
    }
    await thread.finished()
    return try #require(outcome.withLock { $0 })
  }

  @Test("a large one is not copied, but for the first of its connection")
  func uncopied() async throws {
    for size in [40_000, 65_536, 1 << 20] {
      let (isWhole, copied) = try await send(Array(repeating: size, count: size < 1 << 20 ? 20 : 4))
      #expect(isWhole)
      #expect(copied <= size)
    }
  }

  @Test("a small one is copied once, and so is what came together with others")
  func copiedOnce() async throws {
    let small = try await send(Array(repeating: 1000, count: 20))
    #expect(small.isWhole && small.copied == 20 * 1000)
    let sizes = [40_000, 10, 65_536, 33_000, 32_767, 300_000, 5, 70_000]
    let mixed = try await send(sizes + sizes, atOnce: 4)
    #expect(mixed.isWhole && mixed.copied <= 2 * sizes.reduce(0, +))
  }
}
