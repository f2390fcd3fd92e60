import CycladesPaxos
import Testing

@Suite struct ThriftTests {
  private func spared(_ node: Driver, of count: UInt32) -> [UInt32] {
    (1...count).filter { node.core.isSpared(NodeID($0)) }
  }

  /// Lets every follower say that it has all up to `slot`, then time pass for a tick.
  private func keepPace(_ node: inout Driver, _ followers: [UInt32], through slot: Slot) {
    for follower in followers {
      _ = node.receive(.accepted(node.core.ballot, through: slot), from: follower)
    }
    _ = node.wait(10_000_000)
  }

  @Test("a leader counts on the follower next in line, and spares the other")
  func spares() throws {
    var node = try Driver()
    node.lead()
    #expect(spared(node, of: 3) == [], "nobody was heard of yet")
    keepPace(&node, [2, 3], through: 1)
    #expect(spared(node, of: 3) == [3])
    #expect(node.propose(1).effects.count == 3, "it gets every entry all the same")
  }

  @Test("a follower that decisions had to do without is not counted on")
  func laggard() throws {
    var node = try Driver()
    node.lead()
    keepPace(&node, [2, 3], through: 1)
    _ = node.propose(1)
    _ = node.sync()
    keepPace(&node, [3], through: 2)
    #expect(node.core.commit == 2)
    #expect(spared(node, of: 3) == [], "2 is behind, so 3 is in a hurry")
    keepPace(&node, [2], through: 2)
    #expect(spared(node, of: 3) == [3])
  }

  @Test("nobody is spared when every voter left is needed")
  func minorityIsDown() throws {
    var node = try Driver()
    node.lead()
    keepPace(&node, [2, 3], through: 1)
    for _ in 1...6 {
      _ = node.wait(100_000_000)
      _ = node.receive(.accepted(node.core.ballot, through: 1), from: 3)
    }
    _ = node.wait(10_000_000)
    #expect(node.core.role == .leader)
    #expect(spared(node, of: 3) == [])
  }

  @Test("of five voters two are spared")
  func five() throws {
    var node = try Driver(members: [1, 2, 3, 4, 5])
    node.lead(with: [2, 3])
    keepPace(&node, [2, 3, 4, 5], through: 1)
    #expect(spared(node, of: 5) == [4, 5])
  }
}
