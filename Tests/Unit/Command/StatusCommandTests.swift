import ArgumentParser
import Testing

@testable import CycladesCommand
@testable import CycladesTools
@testable import CycladesServer

@Suite("Status for probes")
struct StatusCommandTests {
  private func report(leaders: [UInt32?], away: Set<UInt32> = []) -> StatusReport {
    StatusReport(
      cluster: "c", node: 1, version: "0.1.0", uptimeSeconds: 5, clients: 1, founders: [1, 2, 3],
      nodes: [1, 2, 3].map {
        StatusReport.Node(
          id: $0, peerAddress: "", weight: 100, isDraining: false, isConnected: !away.contains($0))
      },
      shards: leaders.enumerated().map { number, leader in
        StatusReport.Shard(
          id: UInt32(number), firstSlot: 0, lastSlot: 0, members: [1, 2, 3], planned: nil,
          leader: leader, role: "follower", ballot: "3.1", commit: 10, applied: 9, lag: 1, keys: 4)
      },
      log: StatusReport.Log(bytes: 4096, segments: 1, syncs: 7))
  }

  @Test("members that do not vote yet are told from the others")
  func members() {
    var shard = report(leaders: [1]).shards[0]
    #expect(shard.memberText == "1,2,3")
    shard.learners = [3]
    #expect(shard.memberText == "1,2 (3 joining)")
  }

  @Test("changes of the nodes that leave fewer copies need a flag, impossible ones are refused")
  func copies() throws {
    func plan(_ nodes: [UInt32]) -> StatusReport {
      var report = report(leaders: [1, 1])
      for index in report.shards.indices { report.shards[index].planned = nodes }
      return report
    }
    let (careful, bold) = (
      try ReplicaCountGuard.parse([]), try ReplicaCountGuard.parse(["--fewer-copies"])
    )
    try careful.check(plan([1, 2, 3]), plan([2, 3, 4]), emptying: 1)
    try careful.check(plan([2, 3]), plan([2, 3]), emptying: 1)
    let cases: [([UInt32], String)] = [
      ([2, 3], "2 instead of 3 replicas"), ([2], "1 instead of 3 replicas"),
    ]
    for (nodes, words) in cases {
      #expect {
        try careful.check(plan([1, 2, 3]), plan(nodes), emptying: 1)
      } throws: { "\($0)".contains(words) }
      try bold.check(plan([1, 2, 3]), plan(nodes), emptying: 1)
    }
    #expect {
      try bold.check(plan([1]), plan([1]), emptying: 1)
    } throws: { "\($0)".contains("no other node can take the replicas of node 1") }
  }

  @Test("what is missing though every shard is led is named, and fails who asks for all nodes")
  func missing() throws {
    var (learning, spare, voting, unled, full) = (
      report(leaders: [1]), report(leaders: [1]), report(leaders: [1]), report(leaders: [1]),
      report(leaders: [1])
    )
    learning.shards[0].learners = [3]
    spare.spares = learning.shards
    voting.mapLearners = [2, 3]
    unled.mapLeader = 0
    full.nodes[1].isDiskFull = true
    let cases = [
      (report(leaders: [1], away: [3]), "out of reach: node 3"),
      (learning, "without a vote yet: node 3"), (spare, "without a vote yet: node 3"),
      (voting, "without a vote yet: node 2, 3"), (unled, "the cluster map has no leader"),
      (full, "disk almost full: node 2 (make room there, or stop it)"),
    ]
    for (report, words) in cases {
      let line = "all 1 shards have leaders; " + words
      #expect(try report.health() == line)
      #expect {
        try report.health(ofAllNodes: true)
      } throws: {
        "\($0)" == line
      }
    }
    #expect(ClusterView(asked: unled, others: []).text.contains("the cluster map has no leader"))
    full.node = 2
    #expect(ClusterView(asked: full, others: []).text.contains("2     disk full"))
  }

  @Test("wrong clocks are named, and fail nobody")
  func clocks() throws {
    var report = report(leaders: [1, 1])
    report.nodes[0].clockError = 7200
    report.nodes[2].clockError = -5
    report.shards[1].secondsAhead = 90
    #expect(
      try report.health(ofAllNodes: true)
        == "all 2 shards have leaders; wrong clock: node 1 by 7200 s, node 3 by -5 s; "
        + "the log's time is ahead by up to 90 s")
    #expect(ClusterView(asked: report, others: []).text.contains("1     wrong clock"))
  }

  @Test("nobody is said to lead a shard that no node holds that answers")
  func guess() {
    var stranger = report(leaders: [1])
    stranger.shards[0].role = "none"
    #expect(ClusterView(asked: stranger, others: []).text.contains("0 of 1 shards led"))
    let member = report(leaders: [2])
    #expect(ClusterView(asked: stranger, others: [member]).text.contains("1 of 1 shards led"))
  }

  @Test("a cluster is well as long as every shard is led, and says which nodes are away")
  func health() throws {
    #expect(try report(leaders: [1, 2]).health() == "all 2 shards have leaders")
    #expect(
      try report(leaders: [1, 2], away: [3]).health()
        == "all 2 shards have leaders; out of reach: node 3")
    #expect(try report(leaders: [1, 2]).health(ofAllNodes: true) == "all 2 shards have leaders")
    #expect {
      try report(leaders: [nil, 2, nil]).health()
    } throws: {
      "\($0)" == "2 of 3 shards have no leader: 0, 2"
    }
  }
}
