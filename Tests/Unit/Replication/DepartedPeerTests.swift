import CycladesPaxos
import CycladesTransport
import Testing

@testable import CycladesReplication

@Suite("Peers that have gone", .serialized, .timeLimit(.minutes(1)))
struct DepartedPeerTests {
  private let folder = TemporaryFolder()

  /// Starts a node that the trio's configuration does not list.
  private func visitor(_ node: NodeID, of trio: Trio) throws -> ReplicaHost {
    if trio.extraReactors.isEmpty { trio.extraReactors = [try trio.makeReactor(3)] }
    var configuration = trio.hosts[0].configuration
    configuration.node = node
    configuration.peerListen = World.address(of: 3, port: UInt16(node.rawValue))
    configuration.peers[node] = configuration.peerListen
    configuration.directory = "\(folder.path)/\(node)"
    let host = try ReplicaHost(configuration, reactor: trio.extraReactors[0], logger: quietLogger())
    { _ in Counter() }
    try host.start()
    return host
  }

  /// The nodes that a host knows in memory, and by each kind of record in its folder.
  private func known(to host: ReplicaHost) -> Set<[NodeID]> {
    let identity = host.folder.superblock.durable.identity
    return [
      host.peers.map(\.node), identity.peers.keys.sorted(), identity.bootRecords.keys.sorted(),
    ]
  }

  @Test("a non-member is forgotten once it has gone, and members never")
  func forgetsNonMembers() throws {
    let trio = try Trio(World.Options(seed: 1, hosts: 4))
    let (member, client, staying) = (
      try visitor(1004, of: trio), try visitor(1005, of: trio), try visitor(1006, of: trio)
    )
    try trio.run(for: .seconds(1))
    let members = try #require(trio.hosts[0].groups[0].membership?.members)
    try trio.hosts[0].propose(members: members + [Member(id: 1004, kind: .observer)], of: 0)
    try trio.run(for: .seconds(1))
    #expect(known(to: trio.hosts[0]) == [[2, 3, 1004, 1005, 1006]])
    for host in [member, client, trio.hosts[2]] { host.stop() }
    try trio.run(for: .seconds(8))
    #expect(known(to: trio.hosts[0]) == [[2, 3, 1004, 1006]])
    #expect(trio.hosts[0].compatibility(of: 1005) == nil)
    let returned = try visitor(1005, of: trio)
    try trio.run(for: .seconds(1))
    #expect(trio.hosts[0].connectedPeers == [2, 1005, 1006])
    for host in [returned, staying] { host.stop() }
    try trio.stop()
  }

  @Test("an unreachable peer is kept while the application suggests its address")
  func keepsSuggested() throws {
    let trio = try Trio(World.Options(seed: 1, hosts: 4))
    let node = try visitor(1004, of: trio)
    try trio.run(for: .seconds(1))
    node.stop()
    for _ in 0..<8 {
      trio.hosts[0].suggest(node.configuration.peerListen, for: 1004)
      try trio.run(for: .seconds(1))
    }
    #expect(known(to: trio.hosts[0]) == [[2, 3, 1004]])
    try trio.stop()
  }

  @Test("a folder that is full of past clients takes a new peer at once")
  func fullFolder() throws {
    let trio = try Trio(World.Options(seed: 1, hosts: 4))
    for id in 2000..<UInt32(2000 + PeerDirectory.peersMax - 2) {
      trio.hosts[0].storage.remember(NodeID(id), incarnation: 7) {}
    }
    try trio.run(for: .milliseconds(100))
    try trio.crash(0, isSilent: false)
    try #require(trio.hosts[0].folder.identity.peers.count == PeerDirectory.peersMax)
    let node = try visitor(1004, of: trio)
    try trio.run(for: .seconds(1))
    #expect(trio.hosts[0].logStatus.peersRefused == 0)
    #expect(known(to: trio.hosts[0]) == [[2, 3, 1004]])
    node.stop()
    try trio.stop()
  }
}
