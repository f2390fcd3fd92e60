import CycladesPaxos
import CycladesTransport
import Logging
import Testing

@testable import CycladesReplication

@Suite("The peer layer, without a host")
struct PeerDirectoryTests {
  /// A node that accepts every hello, and has no log or groups.
  private final class Node: PeerHost {
    let reactor: Reactor
    let notes = Notes()
    let logger: Logger
    let node: NodeID
    let cluster: UInt64 = 7
    let silenceMax = Duration.seconds(1)
    let share = HostShare()
    let newestHelloFormat = HelloFormat.tagged
    let decisions: UInt64 = 0
    private(set) var directory: PeerDirectory!
    private(set) var endedPeers: [NodeID] = []
    private(set) var senders: [NodeID] = []

    var process: PeerIdentity { PeerIdentity(node: node, incarnation: 1, bootNumber: 1) }
    private var now: UInt64 { reactor.now.nanoseconds }

    init(_ index: Int, in world: World) throws {
      logger = Logger(label: "test") { [notes] _ in notes }
      var limits = ReactorConfiguration()
      limits.receiveBlocks = 16
      limits.residence = Residence(world, host: index)
      reactor = try Reactor(limits, logger: logger)
      try reactor.begin()
      node = NodeID(UInt32(index + 1))
      let address = World.address(of: index, port: 7200)
      directory = PeerDirectory(timing: Timing(), ownAddress: address, host: self)
      try directory.listen(on: address, .none)
      for other in 0..<3 where other != index {
        directory.connect(to: NodeID(UInt32(other + 1)), at: World.address(of: other, port: 7200))
      }
      tick()
    }

    private func tick() {
      directory.clock.hear(reactor.wallClockMilliseconds, from: node, at: reactor.clock)
      directory.checkLinks { _ in false }
      reactor.schedule(after: .milliseconds(50)) { [weak self] in self?.tick() }
    }

    func notify(_ peer: NodeID, on lane: BulkLane.Kind? = nil) {
      reactor.schedule(after: .zero) { [self] in
        var header = WireHeader(kind: .notice, cluster: cluster, group: 0, sender: node)
        if let lane { return directory.send(&header, RawSpan(), to: peer, on: lane) }
        directory.link(to: peer)?.output?.send(&header, RawSpan())
      }
    }

    func hello(refusing refusal: PeerRefusal?) -> PeerHello {
      PeerHello(sender: node, bootID: BootID(incarnation: 1, generation: 1, number: 1))
    }

    func decodeHello(_ frame: RawSpan) -> Result<PeerHello, PeerRefusal> {
      .success(try! PeerHello(decoding: frame, cluster: cluster))
    }

    func accept(_ hello: PeerHello) -> Result<PeerIdentity, PeerRefusal> {
      directory.noteHello(of: PeerIdentity(hello), announcing: [], now: now)
      return .success(PeerIdentity(hello))
    }

    func received(_ frame: RawSpan, from peer: NodeID, retained: () -> Bytes) -> Bool {
      senders.append(peer)
      return true
    }

    func sendProbe(on connection: ConnectionID) { sendHello(on: connection, .tagged) }
    func opened(_ peer: NodeID) {}
    func lost(_ peer: NodeID) {}
    func ended(_ peer: NodeID) { endedPeers.append(peer) }
  }

  private let world = World(World.Options(seed: 1, hosts: 3))

  private func run(_ nodes: [Node], for duration: Duration) throws {
    let (end, reactors) = (world.now + duration, nodes.map(\.reactor))
    while world.now < end {
      while let reactor = reactors.first(where: \.isDue) { try reactor.turn() }
      _ = world.advance(until: min(end, reactors.compactMap(\.nextTimer).min() ?? end))
    }
  }

  private func withNodes(_ body: ([Node]) throws -> Void) throws {
    let nodes = try (0..<3).map { try Node($0, in: world) }
    try run(nodes, for: .seconds(2))
    #expect(nodes.map(\.directory.connected) == [[2, 3], [1, 3], [1, 2]])
    try body(nodes)
    for node in nodes { node.directory.stop(flush: false) }
    try run(nodes, for: .milliseconds(100))
    for node in nodes { node.reactor.end() }
  }

  @Test(
    "a forgotten connection is replaced, and a broken link is relayed", arguments: [false, true])
  func otherPath(isBroken: Bool) throws {
    try withNodes { nodes in
      world.forget(0, 2)
      for (from, to) in [(0, 2), (2, 0)] { world.block(from: from, to: to, isBroken) }
      try run(nodes, for: .seconds(4))
      nodes[0].notify(3)
      try run(nodes, for: .milliseconds(100))
      #expect(nodes[2].senders == [1])
      #expect(nodes[0].directory.relayed == (isBroken ? [3] : []))
    }
  }

  @Test("a link that was relayed from an outdated address becomes direct at the peer's new one")
  func movedPeer() throws {
    try withNodes { nodes in
      let directory: PeerDirectory = nodes[0].directory
      directory.connect(to: 3, at: World.address(of: 2, port: 7201))
      try run(nodes, for: .seconds(4))
      #expect(directory.relayed == [3])
      directory[addressesOf: 3].advertised = World.address(of: 2, port: 7200)
      try run(nodes, for: .seconds(8))
      #expect(directory.relayed.isEmpty && directory.isConnected(3))
    }
  }

  @Test("a link whose pongs are late stays while the peer's transfers arrive")
  func queuedPongs() throws {
    try withNodes { nodes in
      let directory: PeerDirectory = nodes[0].directory
      world.forget(0, 2)
      for _ in 0..<40 {
        directory.noteTransfer(from: 3, now: world.now.nanoseconds)
        try run(nodes, for: .milliseconds(100))
      }
      #expect(directory.link(to: 3)?.lastClose == nil)
      try run(nodes, for: .seconds(4))
      #expect(directory.link(to: 3)?.lastClose != nil)
    }
  }

  @Test("a forgotten connection for published messages is replaced, with a warning")
  func forgottenLane() throws {
    try withNodes { nodes in
      nodes[0].notify(3, on: .messages)
      try run(nodes, for: .seconds(1))
      world.forget(0, 2)
      nodes[0].notify(3, on: .messages)
      try run(nodes, for: .seconds(8))
      nodes[0].notify(3, on: .messages)
      try run(nodes, for: .milliseconds(100))
      #expect(nodes[2].senders == [1, 1])
      #expect(nodes[0].notes.lines.contains { $0.contains("in the last seconds are lost") })
    }
  }

  @Test("pings find the node whose clock is wrong")
  func clocks() throws {
    try withNodes { nodes in
      world.setClock(of: 1, offset: .milliseconds(60_500), drift: 0)
      try run(nodes, for: .seconds(2))
      #expect(nodes.allSatisfy { $0.directory.clock.errors == [2: 60] })
    }
  }

  @Test("a peer that stops is reported once, and is due to be forgotten unless it is suggested")
  func departure() throws {
    try withNodes { nodes in
      nodes[2].directory.stop(flush: false)
      try run(nodes, for: .seconds(2))
      let directory: PeerDirectory = nodes[0].directory
      #expect(nodes[0].endedPeers == [3] && directory.gone(including: []) == [3])
      func checksUntilDue() -> Int? {
        (1...20).first { _ in !directory.departuresDue(gone: [3]).isEmpty }
      }
      #expect(checksUntilDue() == 10)
      directory.suggest(World.address(of: 2, port: 7200), for: 3)
      #expect(checksUntilDue() == 10)
      directory.forget([3])
      #expect(directory.ids == [2] && !directory.isDeparting(3))
    }
  }
}
