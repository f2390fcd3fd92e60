import CycladesPaxos
import CycladesReplication
import Testing

@testable import CycladesReplicated

extension ShardWorld {
  fileprivate var gates: [Bool] { running.map { nodes[$0]!.allRunCurrentRelease(shard: 0) } }

  fileprivate func restart(_ node: NodeID, isOutdated: Bool) throws {
    crash(node)
    outdated = isOutdated ? [node] : []
    try start(node)
  }
}

@Suite(.serialized) struct ReleaseGateTests {
  @Test(arguments: [[1], [1, 2, 3]] as [[NodeID]])
  func opensBeforeTheFirstCommandOfANewCluster(founders: [NodeID]) throws {
    let cluster = try ShardWorld(
      shards: 1, founders: founders, starting: founders.suffix(2), foundingWait: .zero)
    cluster.isLoaded = false
    while !cluster.isHealthy { try cluster.run(for: .milliseconds(1)) }
    #expect(cluster.gates.contains(true))
    if founders == [1] { return }
    try cluster.restart(1, isOutdated: true)
    try cluster.run(until: "the old node stops") { cluster.failures[1] != nil }
    #expect(cluster.failures[1]?.message.contains("upgrade Cyclades on this node") == true)
  }

  @Test func anOldNodeKeepsItClosedButItsSilenceRefusesNothing() throws {
    let cluster = try ShardWorld(shards: 1, starting: [])
    cluster.isLoaded = false
    for node: NodeID in [1, 2, 3] { try cluster.restart(node, isOutdated: true) }
    try cluster.run(for: .seconds(1))
    for node: NodeID in [1, 2] { try cluster.restart(node, isOutdated: false) }
    try cluster.run(for: .seconds(2))
    cluster.paused = [3]
    try cluster.run(for: .seconds(2))
    #expect(cluster.nodes[1]!.host.refusalOfExtendedCommands == nil)
    cluster.paused = []
    cluster.crash(3)
    try cluster.run(for: .seconds(1))
    #expect(cluster.gates == [false, false])
    try cluster.restart(3, isOutdated: false)
    try cluster.run(until: "the gates open") { cluster.gates == [true, true, true] }
    try cluster.run(for: .milliseconds(200))
    let error = #expect(throws: ReplicationError.self) { try cluster.restart(3, isOutdated: true) }
    #expect(error?.code == .incompatibleVersion)
  }
}
