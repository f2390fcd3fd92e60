import CycladesReplication
import CycladesPaxos
import CycladesStore
import CycladesTransport
import Testing

@testable import CycladesServer

@Suite struct ShardLoadTests {
  private let start = Instant(nanoseconds: 1_000_000_000)

  /// Counts for a second, on one of the nodes, and tells the others.
  private func count(
    _ loads: inout [ShardLoad], on index: Int, pinned: Int = 0, redirectable: Int = 0, second: Int
  ) {
    for _ in 0..<pinned { loads[index].note(3, isPinned: true) }
    for _ in 0..<redirectable { loads[index].note(3, isPinned: false) }
    let now = start + .seconds(second)
    guard let notice = loads[index].measure(now: now) else { return }
    for other in loads.indices where other != index {
      loads[other].receive(notice.rawSpan, from: NodeID(UInt32(index + 1)), now: now)
    }
  }

  private func loads() -> [ShardLoad] {
    (1...3).map { ShardLoad(NodeID($0), reactor: 0, shardCount: 8, now: start) }
  }

  @Test(
    "a shard's preferred leader is where two thirds of its commands come in, on every node alike")
  func preferredLeader() {
    var loads = loads()
    for second in 1...4 {
      count(&loads, on: 0, pinned: 200, second: second)
      count(&loads, on: 1, pinned: 900, second: second)
    }
    #expect(preferredLeaders(&loads) == [2, 2, 2])
    #expect(loads[0].preferredLeader(of: 4) == nil)
    for second in 5...9 {
      count(&loads, on: 0, pinned: 1000, second: second)
      count(&loads, on: 1, pinned: 900, second: second)
    }
    #expect(preferredLeaders(&loads) == [nil, nil, nil])
  }

  private func preferredLeaders(_ loads: inout [ShardLoad]) -> [NodeID?] {
    loads.indices.map { loads[$0].preferredLeader(of: 3) }
  }

  @Test("a shard with just so many commands that it has a preferred leader does not go to and fro")
  func threshold() {
    var loads = loads()
    for second in 1...8 { count(&loads, on: 1, pinned: 60, second: second) }
    #expect(preferredLeaders(&loads) == [2, 2, 2])
    for second in 9...30 {
      count(&loads, on: 1, pinned: second % 4 < 2 ? 40 : 60, second: second)
      count(&loads, on: 0, pinned: second % 8 < 4 ? 10 : 35, second: second)
      #expect(preferredLeaders(&loads) == [2, 2, 2])
    }
    for second in 31...38 {
      count(&loads, on: 1, pinned: 20, second: second)
      count(&loads, on: 0, second: second)
    }
    #expect(preferredLeaders(&loads) == [nil, nil, nil])
    for second in 39...46 { count(&loads, on: 1, pinned: 40, second: second) }
    #expect(preferredLeaders(&loads) == [nil, nil, nil])
  }

  @Test("clients that go to the leader by themselves draw it nowhere, and hold others back")
  func redirectable() {
    var loads = loads()
    for second in 1...4 { count(&loads, on: 2, redirectable: 1000, second: second) }
    #expect(loads[0].preferredLeader(of: 3) == nil)
    for second in 5...9 {
      count(&loads, on: 2, redirectable: 1000, second: second)
      count(&loads, on: 1, pinned: 400, second: second)
    }
    #expect(loads[0].preferredLeader(of: 3) == nil)
  }

  @Test("what is asked seldom, or was asked by a node that is gone, counts for nothing")
  func seldom() {
    var loads = loads()
    for second in 1...4 { count(&loads, on: 1, pinned: 20, second: second) }
    #expect(loads[0].preferredLeader(of: 3) == nil)
    for second in 5...9 { count(&loads, on: 1, pinned: 500, second: second) }
    #expect(loads[0].preferredLeader(of: 3) == 2)
    count(&loads, on: 0, second: 20)
    #expect(loads[0].preferredLeader(of: 3) == nil)
  }

  @Test("a truncated notice is ignored")
  func truncatedNotice() {
    var load = loads()[0]
    let notice: [UInt8] = [0x44, 0, 3, 0, 0, 0, 0, 1, 0, 0, 0, 0, 0, 0]
    for length in 0..<notice.count {
      load.receive(Array(notice.prefix(length)).rawSpan, from: 2, now: start)
    }
    #expect(load.preferredLeader(of: 3) == nil)
    load.receive(notice.rawSpan, from: 2, now: start)
    #expect(load.preferredLeader(of: 3) == 2)
  }
}
