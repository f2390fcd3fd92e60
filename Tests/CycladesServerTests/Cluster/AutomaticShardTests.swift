import CycladesStore
import Testing

@testable import CycladesServer

@Suite("Automatic shards")
struct AutomaticShardTests {
  private func makeCluster(nodes: Int) throws -> VirtualCluster {
    try VirtualCluster(nodes: nodes) {
      ($0.hasAutomaticShards, $0.spareShards) = (true, 0)
      ($0.scaling.interval, $0.scaling.hotIntervals) = (.milliseconds(100), 3)
      ($0.scaling.busyRate, $0.scaling.busyTimeShare) = (1000, .infinity)
    }
  }

  @Test(
    "a hot shard is split only if a node has room, and merged when it is cold", arguments: [3, 4])
  func load(nodes: Int) throws {
    let cluster = try makeCluster(nodes: nodes)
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
    #expect(shards.count == nodes - 2)
    #expect(reasons.contains { $0.contains("load") } == (nodes == 4))
    #expect(shards.dropFirst().allSatisfy { (11_299...15_495).contains($0.firstSlot) })
    for node in 0..<nodes { cluster.kill(node) }
    for node in 0..<nodes { try cluster.start(node) }
    cluster.run(for: .seconds(1))
    #expect(cluster.run { shards.count == 1 })
    #expect(cluster.client(of: 1).call("MGET {a}0 {d}1; DBSIZE") == "\(rounds) \(rounds) :41")
  }
}
