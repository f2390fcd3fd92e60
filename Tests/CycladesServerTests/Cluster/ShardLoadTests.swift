import CycladesPaxos
import CycladesStore
import CycladesTransport
import Testing

@testable import CycladesServer

@Suite struct ShardLoadTests {
  private let start = Instant(nanoseconds: 1_000_000_000)

  /// Counts for a second, on one of the nodes, and tells the others.
  private func count(
    _ demands: inout [ShardLoad], on index: Int, bound: Int = 0, free: Int = 0, second: Int
  ) {
    for _ in 0..<bound { demands[index].note(3, isBound: true) }
    for _ in 0..<free { demands[index].note(3, isBound: false) }
    let now = start + .seconds(second)
    guard let notice = demands[index].measure(now: now) else { return }
    for other in demands.indices where other != index {
      let isHeard = demands[other].heard(notice.rawSpan, from: NodeID(UInt32(index + 1)), now: now)
      #expect(isHeard)
    }
  }

  private func demands() -> [ShardLoad] {
    (1...3).map { ShardLoad(NodeID($0), reactor: 0, shardCount: 8, now: start) }
  }

  @Test("a shard's favourite is where two thirds of its commands come in, on every node alike")
  func favourite() {
    var demands = demands()
    for second in 1...4 {
      count(&demands, on: 0, bound: 200, second: second)
      count(&demands, on: 1, bound: 900, second: second)
    }
    #expect(favourites(&demands) == [2, 2, 2])
    #expect(demands[0].favourite(of: 4) == nil)
    for second in 5...9 {
      count(&demands, on: 0, bound: 1000, second: second)
      count(&demands, on: 1, bound: 900, second: second)
    }
    #expect(favourites(&demands) == [nil, nil, nil])
  }

  private func favourites(_ demands: inout [ShardLoad]) -> [NodeID?] {
    demands.indices.map { demands[$0].favourite(of: 3) }
  }

  @Test("a shard with just so many commands that it has a favourite does not go to and fro")
  func threshold() {
    var demands = demands()
    for second in 1...8 { count(&demands, on: 1, bound: 60, second: second) }
    #expect(favourites(&demands) == [2, 2, 2])
    for second in 9...30 {
      count(&demands, on: 1, bound: second % 4 < 2 ? 40 : 60, second: second)
      count(&demands, on: 0, bound: second % 8 < 4 ? 10 : 35, second: second)
      #expect(favourites(&demands) == [2, 2, 2])
    }
    for second in 31...38 {
      count(&demands, on: 1, bound: 20, second: second)
      count(&demands, on: 0, second: second)
    }
    #expect(favourites(&demands) == [nil, nil, nil])
    for second in 39...46 { count(&demands, on: 1, bound: 40, second: second) }
    #expect(favourites(&demands) == [nil, nil, nil])
  }

  @Test("clients that go to the leader by themselves draw it nowhere, and hold others back")
  func free() {
    var demands = demands()
    for second in 1...4 { count(&demands, on: 2, free: 1000, second: second) }
    #expect(demands[0].favourite(of: 3) == nil)
    for second in 5...9 {
      count(&demands, on: 2, free: 1000, second: second)
      count(&demands, on: 1, bound: 400, second: second)
    }
    #expect(demands[0].favourite(of: 3) == nil)
  }

  @Test("what is asked seldom, or was asked by a node that is gone, counts for nothing")
  func seldom() {
    var demands = demands()
    for second in 1...4 { count(&demands, on: 1, bound: 20, second: second) }
    #expect(demands[0].favourite(of: 3) == nil)
    for second in 5...9 { count(&demands, on: 1, bound: 500, second: second) }
    #expect(demands[0].favourite(of: 3) == 2)
    count(&demands, on: 0, second: 20)
    #expect(demands[0].favourite(of: 3) == nil)
  }

  @Test("other notices, and cut ones, are left to others")
  func otherNotices() {
    var demand = demands()[0]
    let zeros = [UInt8](repeating: 0, count: 13)
    for notice: [UInt8] in [[], [0x4d, 1], [0x44], [0x44, 0, 1], [1] + zeros] {
      let isHeard = demand.heard(notice.rawSpan, from: 2, now: start)
      #expect(!isHeard)
    }
  }
}
