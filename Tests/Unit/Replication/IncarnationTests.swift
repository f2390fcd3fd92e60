import CycladesPaxos
import CycladesPlanted
import CycladesTransport
import Testing

@testable import CycladesReplication

@Suite("Incarnations", .serialized, .timeLimit(.minutes(1)))
struct IncarnationTests {
  private func addLearner(_ node: NodeID, to group: UInt32, at host: ReplicaHost) throws {
    let members = try #require(host.status(of: group).membership?.members)
    try host.propose(members: members + [Member(id: node, kind: .learner)], of: group)
  }

  /// Leaves a host's folder with another incarnation for a peer than that peer has.
  private func misremember(_ peer: NodeID, at index: Int, _ trio: Trio) throws {
    trio.hosts[index].storage.remember(peer, incarnation: 12345) {}
    try trio.run(for: .milliseconds(10))
    try trio.crash(index, isSilent: false)
  }

  @Test("replaying an old membership keeps a peer's current incarnation")
  func oldMembership() throws {
    let trio = try Trio(
      World.Options(seed: 1, hosts: 3), groups: [[1, 2, 3], [2, 1]])
    // Group 1 names the first folder of node 1, which then leaves it and replaces its disk.
    let members = try #require(trio.hosts[1].status(of: 1).membership?.members)
    try trio.hosts[1].propose(members: members.filter { $0.id != 1 }, of: 1)
    try trio.run(for: .seconds(1))
    trio.hosts[0].stop()
    try trio.run(for: .seconds(1))
    try trio.wipe(0)
    try trio.restart(0)
    try trio.run(for: .seconds(10))
    var isCurrent: Bool { trio.hosts[2].folder.identity.peers[1] == trio.hosts[0].incarnation }
    try #require(isCurrent)
    try addLearner(3, to: 1, at: trio.hosts[1])
    var wasReplaced = false
    for _ in 0..<1000 {
      try trio.run(for: .milliseconds(2))
      wasReplaced = wasReplaced || !isCurrent
    }
    #expect(trio.hosts[2].status(of: 1).commit == trio.hosts[1].status(of: 1).commit)
    #expect(wasReplaced == planted("staleIncarnation"))
    try trio.stop()
  }

  @Test("a new replica catches up from a leader whose recorded folder is stale")
  func staleRecord() throws {
    let trio = try Trio(World.Options(seed: 1, hosts: 3), groups: [[1]])
    for _ in 0..<5 { trio.submit() }
    try misremember(1, at: 2, trio)
    try trio.run(for: .seconds(1))
    try addLearner(3, to: 0, at: trio.hosts[0])
    try trio.run(for: .seconds(4))
    #expect((trio.count(0, at: 2) == 5) != planted("staleIncarnation"))
    let recorded = trio.hosts[2].folder.superblock.durable.identity.peers[1]
    #expect((recorded == trio.hosts[0].incarnation) != planted("staleIncarnation"))
    try trio.stop()
  }

  #if PLANTED_BUGS
    @Test func plantedBugShows() throws {
      try PlantedBug.staleIncarnation.plant {
        try oldMembership()
        try staleRecord()
      }
    }
  #endif

  @Test("it does so without a leader too, and then helps to elect one")
  func staleRecordWithoutLeader() throws {
    let trio = try Trio(World.Options(seed: 1, hosts: 3), isFounded: false, foundingWait: .zero)
    for other in 0..<2 { trio.world.block(from: other, to: 2, true) }
    try trio.run(for: .seconds(3))
    trio.submit()
    try trio.run(for: .seconds(1))
    try #require(trio.times.count == 1 && trio.hosts[2].groups[0].commit == 0)
    trio.hosts[0].stop()
    try misremember(2, at: 2, trio)
    for other in 0..<2 { trio.world.block(from: other, to: 2, false) }
    try trio.run(for: .seconds(8))
    trio.submit(at: 1)
    try trio.run(for: .seconds(1))
    #expect(trio.count(0, at: 2) == 2)
    try trio.stop()
  }

  @Test("a founder with another folder forms no quorum before the group has decided on its folder")
  func noVote() throws {
    let trio = try Trio(World.Options(seed: 1, hosts: 3), isFounded: false)
    while trio.hosts[0].folder.superblock.durable.identity.peers.count < 2 {
      try trio.run(for: .microseconds(10))
    }
    try #require(trio.hosts[0].groups[0].last == 0)
    for index in 1...2 { trio.hosts[index].stop() }
    try trio.run(for: .milliseconds(100))
    try trio.wipe(2)
    try trio.restart(2)
    try trio.run(for: .seconds(10))
    #expect(trio.hosts[0].connectedPeers == [3])
    #expect([0, 2].allSatisfy { trio.hosts[$0].groups[0].commit == 0 })
    try trio.stop()
  }
}
