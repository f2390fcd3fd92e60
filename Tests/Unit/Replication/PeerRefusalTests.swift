import CycladesPaxos
import CycladesTransport
import Logging
import Testing

@testable import CycladesReplication

@Suite("Peers that do not belong here", .serialized, .timeLimit(.minutes(1)))
struct PeerRefusalTests {
  @Test(
    "of another cluster, with other founders, or with a number that is taken: refused, and counted",
    arguments: ["another cluster", "other founders", "the same number"])
  func refusal(_ flaw: String) async throws {
    let cluster = try CounterCluster(2)
    let replica = try await cluster.start(0)
    var stranger = cluster.configurations[1]
    switch flaw {
    case "another cluster":
      stranger.cluster = "another"
      do {
        try await Replica.start(stranger, logger: quietLogger()) { Counter() }.stop()
        Issue.record("a founder has started beside a peer that rejects it")
      } catch {
        #expect("\(error)".contains("it belongs to another cluster"))
      }
      // A joining node founds nothing, so it may start.
      stranger.isJoining = true
    case "other founders": stranger.founders = [stranger.node]
    default:
      // It listens where node 2 should, and looks for node 2 where node 1 is.
      let (first, second) = (NodeID(1), NodeID(2))
      stranger.node = first
      stranger.peers = [
        first: cluster.configurations[1].peers[second]!,
        second: cluster.configurations[1].peers[first]!,
      ]
    }
    let other = try await Replica.start(stranger, logger: quietLogger()) { Counter() }
    for _ in 0..<500 {
      guard await replica.logStatus()?.peersRefused ?? 0 == 0 else { break }
      try await Task.sleep(for: .milliseconds(10))
    }
    #expect(try #require(await replica.logStatus()).peersRefused > 0)
    #expect(await replica.status()?.leader == nil, "nobody votes for it")
    await other.stop()
    await replica.stop()
  }

  @Test("one that is there and says nothing that a node says is named in the log, once")
  func silence() throws {
    let notes = Notes()
    let trio = try Trio(
      World.Options(seed: 1, hosts: 3), logger: Logger(label: "test") { _ in notes })
    // Somebody's port for clients.
    let address = World.address(of: 1, port: 6379)
    let server = HangingUp(trio.reactors[1])
    _ = try trio.reactors[1].listen(on: address, endpoint: server)
    trio.hosts[0].setPeer(9, address)
    // Where nobody listens, there is nothing to be said.
    trio.hosts[0].setPeer(10, World.address(of: 1, port: 6380))
    try trio.run(for: .seconds(20))
    let lines = notes.lines.filter { $0.contains("cannot complete the handshake with a peer") }
    #expect(lines.count == 1 && lines[0].contains("\(address)"))
    try trio.stop()
  }

  @Test("why somebody is refused is logged once an hour, whoever else is, and not without end")
  func reasons() {
    var said = LogRateLimiter()
    var count = 0
    for second in 0..<7000 {
      let now = Instant(nanoseconds: UInt64(second) * 1_000_000_000)
      for reason in ["one", "other"] where said.shouldLog(reason, now: now) { count += 1 }
    }
    #expect(count == 4)
    let now = Instant(nanoseconds: 20_000_000_000_000)
    #expect((0..<1000).count { said.shouldLog("\($0)", now: now) } == 256)
  }
}

/// Closes what it is sent something on.
private final class HangingUp: Endpoint {
  private let reactor: Reactor

  init(_ reactor: Reactor) { self.reactor = reactor }

  func received(_ connection: ConnectionID, _ bytes: RawSpan) -> Progress {
    reactor.close(connection, flush: true)
    return Progress(consumed: bytes.byteCount)
  }
}
