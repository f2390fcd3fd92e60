import Testing

@testable import CycladesOperations
@testable import CycladesServer
@testable import CycladesStatus

@Suite("Waits")
struct WaitTests {
  /// Five nodes; shard 0 is on 1, 2 and 3, and the spare shard 1 on 1, 4 and 5.
  private func report(down: Set<UInt32> = [], draining: Set<UInt32> = []) -> StatusReport {
    func shard(_ id: UInt32, _ members: [UInt32]) -> StatusReport.Shard {
      StatusReport.Shard(
        id: id, firstSlot: 0, lastSlot: 0, members: members, planned: members, leader: 1,
        role: "follower", ballot: "1.1", commit: 1, applied: 1, lag: 0, keys: 0)
    }
    let staying = (1...5).filter { !draining.contains($0) }
    return StatusReport(
      cluster: "c", node: 1, version: "", uptimeSeconds: 1, clients: 0, founders: [1, 2, 3],
      nodes: (1...5).map {
        StatusReport.Node(
          id: $0, peerAddress: "", weight: 100, isDraining: draining.contains($0),
          isConnected: !down.contains($0))
      }, foundingShards: 1, foundingSpares: 1, shards: [shard(0, [1, 2, 3])],
      spares: [shard(1, [1, 4, 5])], mapVoters: staying, mapLeader: 1,
      log: StatusReport.Log(bytes: 0, segments: 1, syncs: 0), mapPlanned: staying)
  }

  private func summary(_ report: StatusReport) -> [String] {
    report.findWaits().map { "\($0.operation) \($0.cause) \($0.nodes) \($0.isBlocked)" }
  }

  @Test("a failed node alone is no wait") func settled() {
    #expect(summary(report(down: [2])).isEmpty)
  }

  @Test func mapWithoutQuorum() {
    #expect(report(down: [2, 3]).mapObstacle == nil)
    var stuck = report(down: [2, 3, 4])
    stuck.mapLeader = 0
    #expect(stuck.mapObstacle?.contains("of the cluster map; nodes 2, 3, 4 are") == true)
  }

  @Test func moves() {
    var moving = report()
    moving.shards[0].planned = [1, 2, 4]
    #expect(summary(moving) == ["move turn [] false"])
    (moving.shards[0].members, moving.shards[0].learners) = ([1, 2, 3, 4], [4])
    #expect(summary(moving) == ["move catch-up [4] false"])
    moving.nodes[3].isConnected = false
    #expect(summary(moving) == ["move unreachable [4] true"])
    (moving.nodes[1].isConnected, moving.nodes[2].isConnected) = (false, false)
    #expect(summary(moving) == ["move quorum [2, 3, 4] true"])
  }

  @Test func drains() {
    var draining = report(down: [4], draining: [3])
    #expect(summary(draining) == ["drain capacity [3] true"])
    draining.shards[0].planned = [1, 2, 4]
    #expect(
      draining.findWaits().map(\.text) == [
        "drain of shard 0: waiting for node 4, which is unreachable. Start or drain it, or add a node"
      ])
    (draining.mapVoters, draining.mapLeader) = ([1, 2, 3, 4, 5], 0)
    #expect(draining.findWaits().last?.text.hasPrefix("drain of the cluster map: ") == true)
  }

  @Test("a split or merge names the group that holds it up", arguments: ["split", "merge"])
  func splitsAndMerges(operation: String) throws {
    var changing = report()
    changing.shards[0].splitsInto = operation == "split" ? 1 : nil
    changing.shards[0].mergesInto = operation == "merge" ? 1 : nil
    #expect(summary(changing).isEmpty)
    (changing.nodes[3].isConnected, changing.nodes[4].isConnected) = (false, false)
    #expect(summary(changing) == ["\(operation) quorum [4, 5] true"])
    #expect(try #require(changing.findWaits().first).text.contains("replicas of spare shard 1"))
  }

  @Test("a wait is told once it has lasted, and again only after it has ended")
  func lasting() {
    let waits = report(draining: [3]).findWaits()
    var lasting = LastingWaits()
    let told = (0..<20).filter { !lasting.update($0 == 10 ? [] : waits, at: .seconds($0)).isEmpty }
    #expect(told == [3, 14])
  }
}
