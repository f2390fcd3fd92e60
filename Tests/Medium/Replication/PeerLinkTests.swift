import CycladesPaxos
import CycladesPlanted
import CycladesTransport
import Testing

@testable import CycladesReplication
@testable import CycladesReplicationTests

@Suite("Links that are silent, broken or slow")
struct PeerLinkTests {
  private func block(_ a: Int, _ b: Int, _ isBlocked: Bool, in trio: Trio) {
    trio.world.block(from: a, to: b, isBlocked)
    trio.world.block(from: b, to: a, isBlocked)
  }

  @Test("writes resume within seconds after a firewall has forgotten all connections")
  func forgotten() throws {
    let trio = try Trio(World.Options(seed: 1, hosts: 3))
    for index in 0..<3 { trio.world.forget(index, (index + 1) % 3) }
    trio.submit(at: 1)
    try trio.run(for: .seconds(3))
    #expect(trio.times.count == 1)
    #expect(
      trio.hosts.allSatisfy { $0.connectedPeers.count == 2 && $0.peerDirectory.relayed.isEmpty })
    try trio.stop()
  }

  @Test("commands that arrive one by one are batched on a long link", arguments: [0, 2])
  func longLink(origin: Int) throws {
    var options = World.Options(seed: 1, hosts: 3)
    options.latency = (.milliseconds(15), .microseconds(100))
    let trio = try Trio(options, isFounded: false)
    try trio.run(for: .seconds(6))
    for _ in 0..<2000 {
      trio.submit(at: origin)
      try trio.run(for: .microseconds(500))
    }
    try trio.run(for: .milliseconds(300))
    #expect(trio.times.count == 2000 && trio.times.allSatisfy { $0 < .milliseconds(300) })
    try trio.stop()
  }

  @Test("a paused peer keeps its connections, and gets what was sent meanwhile")
  func paused() throws {
    let trio = try Trio(World.Options(seed: 1, hosts: 3))
    trio.hanging = [2]
    for _ in 0..<50 {
      trio.hosts[0].notify(bytes(1).rawSpan, to: 3)
      trio.hosts[0].stream(bytes(2).rawSpan) { $0 == 3 }
      try trio.run(for: .milliseconds(100))
    }
    trio.hanging = []
    try trio.run(for: .seconds(3))
    #expect(trio.notices == 100)
    #expect(trio.hosts[0].peerDirectory.link(to: 3)?.lastClose == nil)
    try trio.stop()
  }

  @Test("a request that has waited in a socket beyond its timeout is not run")
  func deadline() throws {
    var limits = HostLimits()
    limits.timeout = .seconds(2)
    let trio = try Trio(World.Options(seed: 1, hosts: 3), limits: limits)
    for other in [0, 1] { block(2, other, true, in: trio) }
    trio.submit(at: 2)
    try trio.run(for: .seconds(4))
    #expect(trio.unknownCount == 1)
    for other in [0, 1] { block(2, other, false, in: trio) }
    try trio.run(for: .seconds(3))
    trio.submit(at: 2)
    try trio.run(for: .seconds(1))
    #expect((0..<3).map { trio.count(0, at: $0) } == [1, 1, 1])
    try trio.stop()
  }

  @Test("two nodes talk through the third while their link is broken, also after a restart")
  func relay() throws {
    let trio = try Trio(World.Options(seed: 1, hosts: 3))
    block(0, 2, true, in: trio)
    for round in 1...2 {
      try trio.run(for: .seconds(4))
      trio.submit(at: 2)
      try trio.run(for: .milliseconds(100))
      trio.hosts[0].stream(bytes(2).rawSpan) { $0 == 3 }
      try trio.run(for: .milliseconds(100))
      #expect(trio.times.count == round && trio.notices == round)
      #expect(trio.hosts.map(\.peerDirectory.relayed) == [[3], [], [1]])
      #expect(trio.hosts[2].leader(of: 0) == 1)
      if round == 1 { try trio.crash(2, isSilent: true) }
    }
    block(0, 2, false, in: trio)
    try trio.run(for: .seconds(4))
    #expect(
      trio.hosts.allSatisfy { $0.connectedPeers.count == 2 && $0.peerDirectory.relayed.isEmpty })
    try trio.stop()
  }

  @Test("streamed broadcasts delay no write, and are not taken for a dead link")
  func bulk() throws {
    let trio = try Trio(World.Options(seed: 1, hosts: 3))
    for peer in [1, 2] { trio.world.limit(from: 0, to: peer, bytesPerSecond: 2 << 20) }
    let message = [UInt8](repeating: 7, count: 100_000)
    for _ in 0..<100 { trio.hosts[0].stream(message.rawSpan) { _ in true } }
    #expect(trio.hosts[0].hasBacklog)
    for _ in 0..<30 {
      trio.submit()
      try trio.run(for: .milliseconds(200))
    }
    #expect(trio.notices == 200 && !trio.hosts[0].hasBacklog)
    #expect(trio.times.count == 30 && trio.times.allSatisfy { $0 < .milliseconds(200) })
    try trio.stop()
  }

  @Test("streamed broadcasts resume after their connection was forgotten")
  func silentLane() throws {
    let trio = try Trio(World.Options(seed: 1, hosts: 3))
    func publish(for seconds: Int) throws {
      for _ in 0..<10 * seconds {
        trio.hosts[0].stream(bytes(2).rawSpan) { $0 == 2 }
        try trio.run(for: .milliseconds(100))
      }
    }
    try publish(for: 1)
    trio.world.forget(0, 1)
    try publish(for: 4)
    let before = trio.notices
    try publish(for: 1)
    #expect(trio.notices == before + 10)
    try trio.stop()
  }

  @Test("no broadcast is lost to a connection that was forgotten while it was idle")
  func idleLane() throws {
    let trio = try Trio(World.Options(seed: 1, hosts: 3))
    for _ in 0..<2 {
      trio.hosts[0].stream(bytes(2).rawSpan) { $0 == 2 }
      try trio.run(for: .seconds(1))
      trio.world.forget(0, 1)
      try trio.run(for: .seconds(8))
    }
    #expect(trio.notices == 2)
    try trio.stop()
  }

  @Test("heartbeats that have waited in a queue are no skew")
  func delay() throws {
    let trio = try Trio(World.Options(seed: 1, hosts: 3))
    let message = [UInt8](repeating: 7, count: 300_000)
    for peer in [1, 2] {
      trio.world.limit(from: peer, to: 0, bytesPerSecond: 100_000)
      trio.hosts[peer].notify(message.rawSpan, to: 1)
    }
    var wasWrong = false
    for _ in 0..<1000 {
      try trio.run(for: .milliseconds(5))
      wasWrong = wasWrong || trio.hosts[0].time != trio.reactors[0].wallClockMilliseconds
    }
    #expect(wasWrong == planted("delayIsSkew"))
    try trio.stop()
  }

  #if PLANTED_BUGS
    @Test func plantedBugShows() throws { try PlantedBug.delayIsSkew.plant(delay) }
  #endif

  @Test("a peer's other addresses get the name that its certificate must have")
  func names() throws {
    let (old, new) = (World.address(of: 1, port: 1), World.address(of: 2, port: 1))
    var addresses = PeerAddresses(advertised: new, advertisedName: "own")
    #expect(addresses.named(new).hostName == "own")
    addresses.configured = old
    #expect(addresses.named(old).hostName == nil)
    addresses.configured?.hostName = "given"
    #expect([old, new].map { addresses.named($0).hostName } == ["given", "given"])
  }
}
