import CycladesPaxos
import CycladesTransport
import Testing

@testable import CycladesReplication

@Suite struct HandOverTests {
  @Test func aNodeThatStopsAsACandidateDeposesNoLeaderLater() throws {
    let trio = try Trio(World.Options(seed: 1, hosts: 3))
    let (leader, target) = (trio.hosts[0], trio.hosts[1])
    trio.reactors[0].schedule(after: .zero) { try? leader.transferLeadership(of: 0, to: 2) }
    for _ in 0..<10_000 where target.member(0)?.core.role == .follower {
      try trio.run(for: .microseconds(10))
    }
    try #require(target.member(0)?.core.role == .candidate)
    trio.reactors[1].schedule(after: .zero) { target.handOver { target.stop() } }
    try trio.run(for: .seconds(10))

    let ballot = try #require(leader.ballot(leading: 0))
    try trio.restart(1)
    trio.submit()
    try trio.run(for: .seconds(2))
    #expect(leader.ballot(leading: 0) == ballot)
    try trio.stop()
  }

  @Test func aDeclinedTransferLeavesTheLeaderInItsBallot() throws {
    let trio = try Trio(World.Options(seed: 1, hosts: 3))
    let leader = trio.hosts[0]
    let ballot = try #require(leader.ballot(leading: 0))
    trio.hosts[1].declineTransfers()
    trio.reactors[0].schedule(after: .zero) {
      #expect(throws: Never.self) { try leader.transferLeadership(of: 0, to: 2) }
    }
    try trio.run(for: .seconds(2))
    trio.submit()
    try trio.run(for: .milliseconds(100))
    #expect(leader.ballot(leading: 0) == ballot && trio.count(0, at: 0) == 1)
    try trio.stop()
  }
}
