import CycladesOperations
import Testing

@testable import CycladesServer

@Suite("Status report")
struct StatusReportTests {
  private let report = StatusReport(
    cluster: "a \"quoted\" name", node: 2, version: "0.1.0", uptimeSeconds: 5, clients: 1,
    founders: [1, 2, 3],
    nodes: [
      StatusReport.Node(
        id: 1, peerAddress: "127.0.0.1:7201", weight: 100, isDraining: false, clusterAddress: nil,
        plainAddress: nil, isConnected: false)
    ],
    shards: [
      StatusReport.Shard(
        id: 0, firstSlot: 0, lastSlot: 16_383, members: [1, 2, 3], planned: nil, leader: nil,
        role: "follower", ballot: "3.1", commit: 10, applied: 9, lag: 1, keys: 4)
    ],
    log: StatusReport.Log(bytes: 4096, segments: 1, syncs: 7))

  @Test("a report survives JSON")
  func roundTrip() throws {
    #expect(try StatusReport(json: report.json()) == report)
  }

  @Test("a shard without a leader is seen")
  func leaderless() {
    var led = report
    led.shards[0].leader = 1
    #expect(!report.isEveryShardLed)
    #expect(led.isEveryShardLed)
  }

  @Test("a node is there when all others find it, and who leads the map says who votes on it")
  func corrected() {
    var (asked, leader) = (report, report)
    asked.nodes[0].isConnected = true
    (leader.node, leader.mapLeader, leader.mapVoters, leader.mapLearners) = (3, 3, [1, 2, 3], [1])
    (asked.mapLeader, asked.mapVoters) = (0, [2, 3])
    var survey = asked
    survey.correct(by: [asked])
    #expect(survey.nodes[0].isConnected && survey.mapLeader == 0)
    survey.correct(by: [asked, leader])
    #expect(!survey.nodes[0].isConnected && survey.mapLeader == 3)
    #expect(survey.mapVoters == [1, 2, 3] && survey.voteless == [1])
  }

  // Found by a simulation of nodes: a drained node that still voted on the map was said to hold nothing.
  @Test(
    "that a node holds nothing takes the word of all leaders, and not that of a node without a copy"
  )
  func hearsay() {
    var (asked, wiped, leader) = (report, report, report)
    (asked.mapLeader, asked.mapVoters) = (0, [1, 2, 3])
    (wiped.node, wiped.mapLeader, wiped.mapVoters) = (4, 3, [])
    (leader.node, leader.mapLeader, leader.mapVoters) = (3, 3, [2, 3])
    var survey = asked
    survey.correct(by: [asked, wiped])
    #expect(survey.held(by: 1).votes == 1 && survey.isConfirmed == false)
    survey.correct(by: [asked, wiped, leader])
    #expect(survey.held(by: 1).votes == 0 && survey.isConfirmed == false)
    leader.shards[0].role = "leader"
    survey.correct(by: [asked, wiped, leader])
    #expect(survey.isConfirmed == true)
    var newcomer = survey
    newcomer.shards = []
    newcomer.correct(by: [newcomer, leader])
    #expect(newcomer.isConfirmed == false, "the drained node may be in a group that it lacks")
    leader.hasUnconfirmedMembership = true
    survey.correct(by: [asked, wiped, leader])
    #expect(survey.isConfirmed == false, "the followers may still need the drained node's vote")
  }

  @Test("what is not a report is a typed error", arguments: ["", "{}", "-ERR no", "[1]"])
  func malformed(text: String) {
    do {
      _ = try StatusReport(json: Array(text.utf8))
      Issue.record("\(text) was read as a report")
    } catch {
      #expect(error.code == .badStatus)
    }
  }
}

struct ClusterSurveyTests {
  /// Node 1 of five, which leads one shard and shares the other with nodes 4 and 5.
  private func survey(
    down: [UInt32], uptime: Int = 60, adjust: (inout StatusReport) -> Void = { _ in }
  ) -> ClusterSurvey {
    let members: [[UInt32]] = [[1, 2, 3], [1, 4, 5]]
    var report = StatusReport(
      cluster: "test", node: 1, version: "", uptimeSeconds: uptime, clients: 0, founders: [],
      nodes: (1...5).map {
        .init(
          id: $0, peerAddress: "", weight: 100, isDraining: false, isConnected: !down.contains($0))
      },
      shards: zip(UInt32(0)..., members).map {
        .init(
          id: $0, firstSlot: 0, lastSlot: 0, members: $1, planned: $1, role: "follower", ballot: "",
          commit: 0, applied: 0, lag: 0, keys: 0)
      }, log: .init(bytes: 0, segments: 0, syncs: 0))
    adjust(&report)
    let own = zip(UInt32(0)..., members).map {
      ReplicaSample(
        group: $0, ledRound: $0 == 0 || down.isEmpty ? 1 : nil, commit: 0, applied: 0, keys: 0,
        members: $1, learners: [])
    }
    return ClusterSurvey(report, replicas: [1: own, 2: [], 3: [], 4: [], 5: []])
  }

  @Test func readinessWaitsForAnElectionButNotForALostQuorum() {
    #expect(!survey(down: [5]).isVoting(onMap: false))
    #expect(survey(down: [4, 5]).isVoting(onMap: false))
    #expect(!survey(down: [4, 5], uptime: 1).isVoting(onMap: false))
  }

  @Test func aRelayedLinkForbidsARestart() {
    #expect(survey(down: []).restartObstacle == nil)
    let relayed = survey(down: []) { $0.setBrokenLinks(of: 3, [1, 99]) }
    #expect(relayed.restartObstacle == "broken links, which depend on a third node: 3 to 1")
  }
}
