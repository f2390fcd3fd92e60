import CycladesPaxos
import CycladesReplicated
import CycladesTransport
import Testing

@testable import CycladesActors

@Suite struct LoadGaugeTests {
  /// What node 1 asks for after each second of a load, which is given in cores.
  private func requests(
    seconds: Int, calls: Int, shards: Int = 32, origins: [NodeID] = [1, 2, 3], methods: Double = 0,
    reactor: Double = 0
  ) -> [String] {
    var gauge = LoadGauge(shardCount: 32, node: 1)
    return (0...seconds).map { second in
      for call in 0..<calls {
        gauge.noteRun(in: UInt32(call % shards))
        gauge.noteCall(from: origins[call % origins.count])
      }
      let time = Double(second) * 1e9
      let usage = LoadGauge.Usage(reactor: UInt64(reactor * time), methods: UInt64(methods * time))
      return switch gauge.sample(usage, at: Instant(nanoseconds: UInt64(time))) {
      case .spreadLeaders: "spread"
      case .gatherLeaders(let node): "gather on \(node)"
      default: ""
      }
    }
  }

  @Test func longMethodsSpreadAfterFiveSeconds() {
    #expect(requests(seconds: 6, calls: 900, methods: 0.9).firstIndex(of: "spread") == 5)
  }

  @Test func aSaturatedReactorSpreads() {
    #expect(requests(seconds: 5, calls: 5000, reactor: 0.95).contains("spread"))
  }

  @Test func shortMethodsAndAHotShardSpreadNothing() {
    #expect(!requests(seconds: 8, calls: 10_000, methods: 0.4, reactor: 0.6).contains("spread"))
    #expect(!requests(seconds: 8, calls: 900, shards: 1, methods: 0.9).contains("spread"))
  }

  @Test func leadersFollowOnlyAClearAndBusyMajority() {
    #expect(
      requests(seconds: 12, calls: 300, origins: [2, 2, 2, 3]).firstIndex(of: "gather on 2") == 10)
    #expect(requests(seconds: 12, calls: 300, origins: [2, 3]).allSatisfy { $0.isEmpty })
    #expect(requests(seconds: 12, calls: 300, origins: [1]).allSatisfy { $0.isEmpty })
    #expect(requests(seconds: 12, calls: 30, origins: [2]).allSatisfy { $0.isEmpty })
  }
}
