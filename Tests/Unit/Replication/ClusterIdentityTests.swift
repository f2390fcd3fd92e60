import CycladesPaxos
import CycladesTransport
import Testing

@testable import CycladesReplication

@Suite("The identity of a cluster")
struct ClusterIdentityTests {
  /// One of three founders, without a host.
  private struct Founder {
    let process: PeerIdentity
    let identity: ClusterIdentity

    /// - Parameter met: For a folder of release 0.4.0, the folders of the peers that it has met.
    init(_ node: NodeID, folder: UInt64, met: [NodeID: UInt64]? = nil) {
      let configuration = HostConfiguration(
        cluster: "test", node: node, peers: [:], peerListen: .loopback(), directory: "", groups: [])
      var stored = Identity(configuration, log: 1, incarnation: folder)
      stored.peers = met ?? [:]
      process = PeerIdentity(node: node, incarnation: folder, bootNumber: 1)
      identity = ClusterIdentity(
        stored, founders: [1, 2, 3], hasVoted: met != nil, isJoining: false)
    }

    func refuses(_ other: Founder) -> Bool {
      identity.conflict(with: other.process.node, incarnation: other.process.incarnation) != nil
    }

    func counts(_ other: Founder) -> Bool { !identity.ignores(other.process.node) }
  }

  /// Lets two founders introduce themselves until neither has anything new, and then vote if asked to.
  private func meet(_ a: Founder, _ b: Founder, andVote votes: Bool = false) throws {
    for _ in 0..<3 {
      for (sender, receiver) in [(a, b), (b, a)] {
        receiver.identity.met(sender.process)
        let bytes = sender.identity.own.encoded
        let introduction = try #require(Introduction(decoding: bytes.rawSpan) as Introduction?)
        _ = receiver.identity.hear(
          introduction, from: sender.process.node, reactor: 0, isVouchedFor: false)
      }
    }
    for founder in [a, b] where votes { _ = founder.identity.noteVote() }
  }

  @Test("clusters that were founded with two folders of one founder refuse each other")
  func foundedTwice() throws {
    let (first, third) = (Founder(1, folder: 10), Founder(3, folder: 30))
    try meet(first, Founder(2, folder: 20), andVote: true)
    try meet(third, Founder(2, folder: 21), andVote: true)
    try meet(first, third)
    #expect(first.refuses(third) && third.refuses(first))
    #expect(first.identity.own.founders.text == "1:10 2:20")
    let emptied = Founder(3, folder: 31)
    try meet(first, emptied)
    #expect(!first.refuses(emptied) && first.counts(emptied))
  }

  @Test("a late founder votes, and tells a wiped one that it has had another folder")
  func lateAndWiped() throws {
    let (first, late, wiped) = (
      Founder(1, folder: 10), Founder(3, folder: 30), Founder(2, folder: 21)
    )
    try meet(first, Founder(2, folder: 20), andVote: true)
    try meet(first, late)
    #expect(first.counts(late) && !late.identity.hasLostFolder)
    try meet(late, wiped)
    #expect(wiped.identity.hasLostFolder && late.counts(wiped) && wiped.counts(late))
  }

  @Test("founders that have met but not voted give way to one with data")
  func notVotedYet() throws {
    let (first, late, wiped) = (
      Founder(1, folder: 10), Founder(3, folder: 30), Founder(2, folder: 21)
    )
    try meet(first, Founder(2, folder: 20), andVote: true)
    try meet(late, wiped)
    try meet(first, late)
    #expect(late.counts(first) && !late.counts(wiped))
    try meet(late, wiped)
    #expect(late.counts(wiped) && wiped.identity.hasLostFolder)
  }

  @Test("a folder of release 0.4.0 is protected too, and accepts its own cluster")
  func inferred() throws {
    let old = Founder(1, folder: 10, met: [2: 20])
    let third = Founder(3, folder: 30)
    try meet(third, Founder(2, folder: 21), andVote: true)
    try meet(old, third)
    #expect(old.refuses(third) && third.refuses(old))

    // Its peers may remember different folders of a replaced founder.
    let (a, b) = (Founder(1, folder: 10, met: [2: 20]), Founder(3, folder: 30, met: [2: 21]))
    try meet(a, b)
    #expect(a.counts(b) && b.counts(a))

    // A node that was rolled back has dropped its record.
    let second = Founder(2, folder: 20)
    try meet(second, Founder(3, folder: 30), andVote: true)
    let rolledBack = Founder(1, folder: 10, met: [2: 20, 3: 31])
    try meet(second, rolledBack)
    #expect(second.counts(rolledBack) && rolledBack.counts(second))
  }

  @Test("the wait for founders ends with the last one or its time, but not beside a rival")
  func wait() {
    var wait = FoundingWait(for: [2, 3], lasting: 100, mayFound: true, now: 0)
    wait.heard(2)
    #expect(wait.reason(now: 99) == .absent([3]) && wait.reason(now: 100) == nil)
    wait.noteRival(3)
    #expect(wait.reason(now: 1000) == .rival(3))
    wait.heard(3)
    #expect(wait.reason(now: 1) == nil)
    #expect(FoundingWait(for: [], lasting: 0, mayFound: false, now: 0).reason(now: 1) == .forbidden)
  }

  /// Hosts that have not run yet, and are stopped with empty folders.
  private func blankTrio(_ adjust: (inout HostConfiguration) -> Void = { _ in }) throws -> Trio {
    let trio = try Trio(World.Options(seed: 1, hosts: 3), isFounded: false)
    for host in trio.hosts { host.stop() }
    try trio.run(for: .milliseconds(100))
    for index in 0..<3 {
      try trio.wipe(index)
      adjust(&trio.configurations[index])
    }
    return trio
  }

  @Test("the only copy of the data survives a late founder and a lost folder")
  func onlyCopy() throws {
    let trio = try blankTrio { $0.foundingWait = .zero }
    for index in [0, 1] { try trio.restart(index) }
    try trio.run(for: .seconds(2))
    for _ in 0..<5 { trio.submit() }
    try trio.run(for: .seconds(2))
    for index in [0, 1] { trio.hosts[index].stop() }
    try trio.run(for: .milliseconds(100))
    try trio.wipe(1)
    for index in [2, 1] { try trio.restart(index) }
    try trio.run(for: .seconds(2))
    for _ in 0..<20 {
      trio.submit(at: 1)
      try trio.run(for: .milliseconds(10))
    }
    try trio.restart(0)
    try trio.run(for: .seconds(10))
    #expect((0..<3).map { trio.count(0, at: $0) } == [5, 20, 20])
    #expect(trio.hosts[0].connectedPeers.isEmpty && trio.hosts[2].connectedPeers == [2])
    #expect(trio.hosts[0].refusal(of: 3)?.reason.contains("founded twice") == true)
    #expect(trio.hosts[2].refusal(of: 1)?.reason.contains("founded twice") == true)
    try trio.stop()
  }

  @Test("a majority founds the cluster after the wait, and all founders at once")
  func majority() throws {
    for starters in [[0, 1], [0, 1, 2]] {
      let trio = try blankTrio { $0.foundingWait = .seconds(5) }
      for index in starters { try trio.restart(index) }
      try trio.run(for: .seconds(4))
      #expect((trio.hosts[0].groups[0].commit > 0) == (starters.count == 3))
      try trio.run(for: .seconds(3))
      #expect(trio.hosts[0].groups[0].commit > 0)
      try trio.stop()
    }
  }

  @Test(
    "no group begins without a founder, not even one that a single node could lead",
    arguments: [
      GroupConfiguration(id: 1, members: [1]),
      GroupConfiguration(id: 1, members: [1, 2], acceptances: 2),
    ])
  func allFounders(group: GroupConfiguration) throws {
    let trio = try blankTrio { $0.groups.append(group) }
    for index in [0, 1] { try trio.restart(index) }
    try trio.run(for: .seconds(20))
    #expect(trio.hosts[0].groups.allSatisfy { $0.ballot == .zero })
    #expect(trio.hosts[0].noLeaderExplanation.contains("founders, nodes [3]"))
    try trio.restart(2)
    try trio.run(for: .seconds(2))
    #expect(trio.hosts[0].groups.allSatisfy { $0.commit > 0 })
    try trio.stop()
  }

  @Test("founders that may not found stay blank")
  func forbidden() throws {
    let trio = try blankTrio { $0.mayFound = false }
    for index in 0..<3 { try trio.restart(index) }
    try trio.run(for: .seconds(10))
    #expect(trio.hosts.allSatisfy { $0.connectedPeers.count == 2 && $0.groups[0].ballot == .zero })
    try trio.stop()
  }
}
