import CycladesStore
import Testing

@testable import CycladesServer
@testable import CycladesServerTests

@Suite("Automatic shards")
struct AutomaticShardTests {
  private func makeCluster(nodes: Int, order: PipelineOrder) throws -> VirtualCluster {
    try VirtualCluster(nodes: nodes) {
      ($0.hasAutomaticShards, $0.spareShards) = (true, 0)
      ($0.scaling.interval, $0.scaling.hotIntervals) = (.milliseconds(100), 3)
      ($0.scaling.busyRate, $0.scaling.busyTimeShare) = (1000, .infinity)
      ($0.scaling.crossingCost, $0.pipelineOrder) = (.seconds(1), order)
    }
  }

  @Test("each shard gets nodes of its own, unless memory is short")
  func counts() {
    let counts = [false, true].map { isCrowded in
      [3, 4, 5, 6, 11, 12, 24].map {
        ScalingPolicy().shardCount(nodes: $0, replicas: 3, isCrowded: isCrowded)
      }
    }
    #expect(counts == [[1, 1, 1, 2, 2, 4, 8], [1, 6, 7, 8, 15, 16, 32]])
  }

  @Test(
    "a hot shard is split only if that gains something, and merged when it is cold",
    arguments: [(5, false, false), (6, false, true), (6, true, false)])
  func load(nodes: Int, isOrdered: Bool, isSplit: Bool) throws {
    let cluster = try makeCluster(nodes: nodes, order: isOrdered ? .connection : .shard)
    defer { cluster.stop() }
    var shards: [StatusReport.Shard] { cluster.stores[0]!.status.shards }
    let client = cluster.client(of: 0)
    // The median of the load lies between these slots, 11,298 and 15,495.
    let commands = (0..<41).map { "INCR {\($0 % 2 == 0 ? "a" : "d")}\($0)" }.joined(separator: "; ")
    var (rounds, reasons) = (0, Set<String>())
    while rounds < 80, shards.count == 1 {
      #expect(!client.call(commands).contains("-"))
      reasons.formUnion(shards.compactMap(\.reason))
      cluster.run(for: .milliseconds(10))
      rounds += 1
    }
    #expect(shards.count == (isSplit ? 2 : 1))
    #expect(reasons.contains { $0.contains("load") } == isSplit)
    #expect(shards.dropFirst().allSatisfy { (11_299...15_495).contains($0.firstSlot) })
    for node in 0..<nodes { cluster.kill(node) }
    for node in 0..<nodes { try cluster.start(node) }
    cluster.run(for: .seconds(1))
    #expect(cluster.run { shards.count == 1 })
    #expect(cluster.client(of: 1).call("MGET {a}0 {d}1; DBSIZE") == "\(rounds) \(rounds) :41")
  }
}
