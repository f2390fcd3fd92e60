import CycladesPaxos
import CycladesTransport
import Testing

@testable import CycladesReplication

@Suite("The founding rule, on all answers of two peers")
struct FoundingRuleTests {
  private enum Peer: CaseIterable {
    case absent, rejecting, blank
    /// Blank, and its founders lack the asking node.
    case blankStranger
    /// They run the cluster, and know the asking node with no folder, its present one or another.
    case neverMet, met, metAnother
    case established
    /// It runs a cluster of the same name, of which it is the only founder.
    case rival

    var runsCluster: Bool { [.neverMet, .met, .metAnother, .established].contains(self) }

    func answer(of id: NodeID) -> FoundingRule.Answer {
      if self == .absent { return .absent(reason: "down") }
      if self == .rejecting { return .rejected(reason: "wrong secret") }
      let founders = self == .blankStranger || self == .rival ? [id] : all
      var founding = Founding(
        initialState: 0,
        placement: DataFolder.placement(of: [GroupConfiguration(id: 0, members: founders)]),
        isEstablished: self == .established)
      founding.isRunning = runsCluster || self == .rival
      founding.replica = ReplicaAnnouncement(founders: founders, hasSeenLeader: founding.isRunning)
      founding.recordedFolder = self == .met ? folder : self == .metAnother ? folder + 1 : 0
      return .told(founding)
    }
  }

  private struct Case {
    let rule: FoundingRule
    let peers: [NodeID: Peer]
    let elapsed: Duration

    var verdict: FoundingRule.Verdict {
      let answers = peers.map { ($0, $1.answer(of: $0)) }
      return rule.verdict(on: Dictionary(uniqueKeysWithValues: answers), after: elapsed)
    }

    var start: FoundingStart? { if case .start(let start) = verdict { start } else { nil } }
    var isAnyRunning: Bool { peers.values.contains { $0.runsCluster || $0 == .rival } }

    func has(_ peer: Peer) -> Bool { peers.values.contains(peer) }
  }

  private static let all: [NodeID] = [1, 2, 3]
  private static let folder: UInt64 = 7

  private static func rule(
    _ node: NodeID, _ mode: FoundingRule.Mode, mayFound: Bool = true, wait: Duration? = nil
  ) -> FoundingRule {
    var host = HostConfiguration(
      cluster: "test", node: node, peers: [:], peerListen: .loopback(), directory: "",
      groups: [GroupConfiguration(id: 0, members: all)])
    host.founders = all
    host.mayFound = mayFound
    host.foundingWait = wait
    return FoundingRule(host: host, mode: mode, incarnation: folder)
  }

  /// Checks a property of every case that meets a condition, and that there is one.
  private func check(where applies: (Case) -> Bool, _ holds: (Case) -> Bool) {
    var count = 0
    for node in Self.all {
      let others = Self.all.filter { $0 != node }
      var rules: [FoundingRule] = []
      for mode in [FoundingRule.Mode.configured, .automatic, .joining(timeout: .seconds(10))] {
        for wait in [nil, Duration.seconds(5)] {
          rules += [true, false].map { Self.rule(node, mode, mayFound: $0, wait: wait) }
        }
      }
      for rule in rules {
        for (first, second) in Peer.allCases.flatMap({ a in Peer.allCases.map { (a, $0) } }) {
          for elapsed in [Duration.zero, .seconds(3), .seconds(86_400)] {
            let one = Case(
              rule: rule, peers: [others[0]: first, others[1]: second], elapsed: elapsed)
            guard applies(one) else { continue }
            count += 1
            if holds(one) { continue }
            Issue.record("node \(node), \(rule.mode), \(one.peers), \(elapsed): \(one.verdict)")
            return
          }
        }
      }
    }
    #expect(count > 0)
  }

  @Test func aPeerThatRejectsIsNeverAbsent() {
    check(where: { $0.has(.rejecting) && !$0.isAnyRunning }) { $0.start == nil }
  }

  @Test func aNodeThatOnlyJoinsNeedsARunningPeer() {
    func onlyJoins(_ rule: FoundingRule) -> Bool {
      !rule.host.mayFound || rule.mode != .configured && rule.mode != .automatic
    }
    check(where: { onlyJoins($0.rule) && !$0.isAnyRunning }) { $0.start == nil }
  }

  @Test func aRunningClusterIsJoinedAtOnceAndWithItsFounders() {
    check(where: { $0.peers.values.contains(where: \.runsCluster) && !$0.has(.rival) }) {
      $0.start?.founders == Self.all
    }
  }

  @Test func nothingIsFoundedBesideARival() {
    check(where: { $0.has(.rival) && !$0.peers.values.contains(where: \.runsCluster) }) {
      $0.rule.mode == .configured ? $0.start == nil : $0.start?.isJoining == true
    }
  }

  @Test func aFounderThatHadAnotherFolderJoins() {
    check(where: { $0.has(.metAnother) || $0.has(.established) }) { $0.start?.isJoining == true }
  }

  @Test func aLateFounderKeepsItsVote() {
    func isLate(_ one: Case) -> Bool {
      [.configured, .automatic].contains(one.rule.mode) && one.isAnyRunning
        && ![Peer.metAnother, .established, .rival].contains(where: one.has)
    }
    check(where: isLate) { $0.start?.isJoining == false }
  }

  @Test func blankFoundersStartOnceTheEarlierOnesHave() {
    func isDue(_ one: Case) -> Bool {
      [.configured, .automatic].contains(one.rule.mode) && one.rule.host.mayFound
        && one.elapsed >= FoundingRule.searchTime
        && one.peers.allSatisfy { $1 == .blank || $1 == .absent && $0 > one.rule.host.node }
    }
    check(where: isDue) { $0.start?.founders == Self.all && $0.start?.isJoining == false }
  }

  @Test func onlyAFoundingWaitSkipsAnEarlierFounder() {
    func lacksFirst(_ one: Case) -> Bool {
      one.rule.mode == .automatic && one.rule.host.mayFound && one.peers[1] == .absent
        && one.peers.values.allSatisfy { $0 == .absent || $0 == .blank }
    }
    check(where: lacksFirst) { one in
      (one.start != nil) == (one.rule.host.foundingWait.map { one.elapsed >= $0 } ?? false)
    }
  }

  @Test func onlyAnAutomaticNodeWaitsForever() {
    check(where: { $0.rule.mode != .automatic && $0.elapsed > .seconds(60) }) {
      if case .wait = $0.verdict { false } else { true }
    }
  }
}
