import CycladesPaxos
import Testing

@Suite struct StallTests {
  private static let second: UInt64 = 1_000_000_000

  @Test("a leader's own stall keeps it in office, but does not extend its lease")
  func lease() throws {
    var node = try Driver(lease: Lease())
    node.lead()
    _ = node.receive(.heartbeatReply(ballot(1, 1), through: 1, round: 1), from: 2)
    node.core.discountStall(of: 1, lasting: 10 * Self.second, at: node.now + 10 * Self.second)
    _ = node.wait(10 * Self.second)
    #expect(node.core.role == .leader)
    #expect(!node.step(.read(id: 1, now: node.now)).contains("read 1 ready"))
    _ = node.wait(Self.second / 2)
    #expect(node.core.role == .follower)
  }

  @Test("only a stall of its leader keeps a follower waiting", arguments: [1, 3] as [NodeID])
  func follower(stalled: NodeID) throws {
    var node = try Driver(node: 2)
    _ = node.start()
    _ = node.receive(.heartbeat(ballot(1, 1), commit: 0, last: 0, round: 1), from: 1)
    _ = node.sync()
    for _ in 0..<40 {
      _ = node.wait(Driver.heartbeat)
      node.core.discountStall(of: stalled, lasting: Driver.heartbeat, at: node.now)
    }
    #expect((node.core.leader == 1) == (stalled == 1))
  }
}
