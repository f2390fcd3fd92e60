import CycladesPaxos
import CycladesTransport
import Logging
import Testing

@testable import CycladesReplication

@Suite("The handshake with other releases")
struct HandshakeTests {
  private let notes = Notes()

  private func makeTrio() throws -> Trio {
    try Trio(
      World.Options(seed: 1, hosts: 3), groups: [[1, 2, 3], [2, 3, 1], [3, 1, 2]],
      logger: Logger(label: "test") { [notes] _ in notes })
  }

  private func formats(_ trio: Trio, at index: Int) -> [HelloFormat?] {
    let directory = trio.hosts[index].peerDirectory!
    return directory.connected.map { directory.link(to: $0)?.helloFormat }
  }

  @Test("only links to a node of 0.5.0 have its format, through a rollback and an upgrade")
  func rollbackAndUpgrade() throws {
    let trio = try makeTrio()
    for (round, format) in zip(1..., [HelloFormat.legacy, .tagged]) {
      trio.configurations[1].newestHelloFormat = format
      try trio.crash(1, isSilent: false)
      try trio.run(for: .seconds(3))
      let output = try #require(trio.hosts[0].output(to: 2))
      for index in 0..<18 {
        trio.submit(isWrite: index < 9, at: index % 3, group: UInt32(index / 3 % 3))
      }
      try trio.run(for: .milliseconds(300))
      #expect(trio.times.count == 18 * round)
      for index in 0..<9 {
        #expect(trio.count(UInt32(index / 3), at: index % 3) == UInt64(3 * round))
      }
      #expect(trio.hosts[0].output(to: 2) === output, "the connection was not closed")
      #expect(formats(trio, at: 0) == [format, .tagged])
      #expect(formats(trio, at: 1) == [format, format])
      #expect(trio.hosts.allSatisfy { $0.logStatus.peersRefused == 0 })
    }
    #expect(notes.lines.isEmpty)
    try trio.stop()
  }

  @Test("a node of 0.5.0 that listens for its cluster, and answers nobody, can read who dials it")
  func listeningNode() throws {
    let trio = try makeTrio()
    let address = World.address(of: 1, port: 7300)
    let listener = OldNode(trio.reactors[1], cluster: trio.hosts[0].cluster, hello: nil)
    _ = try trio.reactors[1].listen(on: address, mode: PeerFrames.mode, endpoint: listener)
    trio.hosts[0].setPeer(9, address)
    try trio.run(for: .milliseconds(15))
    #expect(listener.heard.map(\.purpose) == [.probe, .peer])
    try trio.stop()
  }

  @Test("a node that was upgraded alone refuses older peers once each, and can go back")
  func olderPeers() throws {
    let trio = try makeTrio()
    for host in trio.hosts { host.stop() }
    try trio.run(for: .milliseconds(100))
    for index in 0..<3 {
      if index > 0 {
        trio.configurations[index].supportedVersion = 7
        trio.configurations[index].newestHelloFormat = .legacy
      }
      try trio.restart(index)
    }
    let before = (trio.hosts[0].folder.identity, trio.hosts[0].groups.map(\.last))
    try trio.run(for: .seconds(3))
    trio.submit(at: 1)
    try trio.run(for: .seconds(10))
    #expect(trio.times.count == 1, "the old nodes go on")
    #expect(trio.hosts[0].connectedPeers == [] && trio.hosts[1].connectedPeers == [3])
    #expect(trio.hosts[0].folder.identity == before.0)
    #expect(trio.hosts[0].groups.map(\.last) == before.1)
    let refusals = notes.lines.filter { $0.contains("refused") }
    #expect(refusals.count == 2)
    #expect(refusals.allSatisfy { $0.contains("before 0.5.0") && $0.contains("stop all nodes") })

    trio.configurations[0].supportedVersion = 7
    try trio.crash(0, isSilent: false)
    try trio.run(for: .seconds(3))
    #expect(trio.count(0, at: 0) == 1)
    try trio.stop()
  }

  @Test("a server of 0.4.0 is refused at its first heartbeat, until it is upgraded")
  func olderHeartbeat() throws {
    let trio = try makeTrio()
    var hello = trio.hosts[2].hello(refusing: nil)
    hello.format = .legacy
    trio.hosts[2].stop()
    try trio.run(for: .seconds(1))
    let (reactor, address) = (trio.reactors[2], World.address(of: 0, port: 7200))
    let old = OldNode(reactor, cluster: trio.hosts[0].cluster, hello: hello)
    for _ in 0..<3 {
      _ = reactor.connect(to: address, mode: PeerFrames.mode, endpoint: old)
      try trio.run(for: .milliseconds(100))
    }
    #expect(old.heard.count == 1 && old.closedCount == 3 && trio.notices == 0)
    #expect(
      notes.lines.count { $0.contains("node 3 runs a release of Cyclades before 0.5.0") } == 1)

    try trio.restart(2)
    try trio.run(for: .seconds(3))
    #expect(trio.hosts[0].connectedPeers == [2, 3])
    try trio.stop()
  }
}

/// Reads only the legacy format. Without a hello it hangs up. With one it dials like release 0.4.0,
/// and then broadcasts.
private final class OldNode: Endpoint {
  private let reactor: Reactor
  private let cluster: UInt64
  private let hello: PeerHello?
  private(set) var heard: [PeerHello] = []
  private(set) var closedCount = 0

  init(_ reactor: Reactor, cluster: UInt64, hello: PeerHello?) {
    self.reactor = reactor
    self.cluster = cluster
    self.hello = hello
  }

  func opened(_ connection: ConnectionID) {
    if let hello { reactor.send(hello, on: connection, cluster: cluster) }
  }

  func received(_ connection: ConnectionID, frame: Bytes) {
    guard let other = try? PeerHello(decoding: frame.span, cluster: cluster, newestFormat: .legacy)
    else { return }
    heard.append(other)
    guard let hello else { return reactor.close(connection, flush: false) }
    for kind in [WireHeader.Kind.pulse, .notice] {
      var header = WireHeader(kind: kind, cluster: cluster, group: 0, sender: hello.sender)
      header.flags = Frames.acceptsWatchdog
      reactor.send(connection, &header, RawSpan())
    }
  }

  func closed(_ connection: ConnectionID, _ reason: CloseReason) { closedCount += 1 }
}
