import CycladesPaxos
import Testing

@testable import CycladesReplicated
@testable import CycladesReplication

extension ShardWorld {
  fileprivate var gates: [Bool] { running.map { nodes[$0]!.host.allRunCurrentRelease } }

  fileprivate var required: [UInt32] {
    running.map { nodes[$0]!.host.compatibility.requiredVersion }
  }

  fileprivate func restart(_ node: NodeID, supporting version: UInt32) throws {
    crash(node)
    releases[node] = version
    try start(node)
  }
}

@Suite(.serialized) struct ReleaseGateTests {
  private let current = AppSettings.runsVersion
  private let next = AppSettings.runsVersion + 1

  private func makeCluster(founders: [NodeID] = [1, 2, 3], foundingWait: Duration? = nil) throws
    -> ShardWorld
  {
    let cluster = try ShardWorld(
      shards: 1, founders: founders, starting: [], foundingWait: foundingWait)
    cluster.isLoaded = false
    return cluster
  }

  @Test func theFloorWaitsForAQuorumButNotForAbsentNodes() throws {
    let cluster = try makeCluster()
    for node: NodeID in [1, 2, 3] { try cluster.restart(node, supporting: 1) }
    try cluster.run(for: .seconds(1))
    for node: NodeID in [1, 2, 3] { cluster.crash(node) }
    try cluster.restart(1, supporting: current)
    try cluster.run(for: .seconds(2))
    #expect(cluster.required == [1])
    try cluster.restart(2, supporting: current)
    let floor = AppSettings.clusterVersion
    try cluster.run(until: "the floor is required") { cluster.required == [floor, floor] }
  }

  @Test(arguments: [[1], [1, 2, 3]] as [[NodeID]])
  func opensBeforeTheFirstCommandOfANewCluster(founders: [NodeID]) throws {
    let cluster = try makeCluster(founders: founders, foundingWait: .zero)
    for node in founders.suffix(2) { try cluster.restart(node, supporting: next) }
    while !cluster.isHealthy { try cluster.run(for: .milliseconds(1)) }
    #expect(cluster.gates.contains(true))
    if founders == [1] { return }
    try cluster.restart(1, supporting: current)
    try cluster.run(until: "the old node stops") { cluster.failures[1] != nil }
    #expect(cluster.failures[1]?.message.contains("upgrade Cyclades on this node") == true)
  }

  @Test func anAbsentNodeKeepsItClosed() throws {
    let cluster = try makeCluster()
    for node: NodeID in [1, 2, 3] { try cluster.restart(node, supporting: current) }
    try cluster.run(for: .seconds(1))
    for node: NodeID in [1, 2] { try cluster.restart(node, supporting: next) }
    try cluster.run(for: .seconds(2))
    cluster.crash(3)
    try cluster.run(for: .seconds(1))
    #expect(cluster.gates == [false, false])
    try cluster.restart(3, supporting: next)
    try cluster.run(until: "the gates open") { cluster.gates == [true, true, true] }
    try cluster.run(for: .milliseconds(200))
    let error = #expect(throws: ReplicationError.self) {
      try cluster.restart(3, supporting: current)
    }
    #expect(error?.code == .incompatibleVersion)
  }
}
