import CycladesPaxos
import CycladesTransport
import Synchronization
import Testing

@testable import CycladesServer
@testable import CycladesServerTests

extension ServerTests {
  @Suite("Elasticity", .timeLimit(.minutes(3)))
  struct ElasticityTests {
    /// Waits until every node that is asked sees the shards where they are planned to be.
    private func settle(
      _ cluster: TestCluster, _ nodes: [NodeID], _ isDone: (StatusReport) -> Bool
    ) async throws {
      let deadline = ContinuousClock.now + .seconds(60)
      for node in nodes {
        while true {
          let report = try await cluster.status(of: node)
          // A node knows the members of the shards that it holds.
          let held = report.shards.filter { $0.members.contains(node.rawValue) }
          let isInPlace = held.allSatisfy { $0.planned == $0.members && $0.leader != nil }
          if isInPlace, isDone(report) { break }
          guard ContinuousClock.now < deadline else {
            throw TestClient.Failure("node \(node) does not see the plan carried out: \(report)")
          }
          try await Task.sleep(for: .milliseconds(50))
        }
      }
    }

    /// Writes keys in turn until told to stop; returns how many were acknowledged. None may wait until a
    /// node is sure that a shard goes on without it, which takes 5 s.
    private static func load(_ port: UInt16, _ isOver: Shared) throws -> Int {
      let client = try TestClient(port: port)
      var count = 0
      while !isOver.flag.load(ordering: .relaxed) {
        let asked = ContinuousClock.now
        let reply = try client.ask("SET", "key-\(count)", "value-\(count)")
        let time = ContinuousClock.now - asked
        guard reply == .simple("OK"), time < .seconds(4) else {
          throw TestClient.Failure("SET was answered with \(reply) after \(time)")
        }
        count += 1
      }
      return count
    }

    @Test("a node joins and gets its share, another is drained and leaves, and nothing is lost")
    func joinAndDrain() async throws {
      let cluster = try TestCluster()
      try await cluster.start()
      let (port, isOver) = (cluster.plainPort(of: 2), Shared())
      let written = Task.detached { try Self.load(port, isOver) }
      try cluster.join(4)
      let four: [NodeID] = [1, 2, 3, 4]
      try await settle(cluster, four) { report in
        report.nodes.count == 4
          && report.shards.contains { $0.planned?.contains(4) == true }
      }
      let shares = try await cluster.status(of: 2).shards.compactMap(\.planned).joined()
      let newcomer = shares.count { $0 == 4 }
      #expect(newcomer == 12, "of 48 replicas")
      // Not before it is drained.
      let admin = try cluster.client(of: 3)
      guard case .error = try admin.ask("CYCLADES", "NODES", "REMOVE", "1") else {
        throw TestClient.Failure("a node that holds shards was removed")
      }
      #expect(try admin.ask("CYCLADES", "NODES", "DRAIN", "1") == .simple("OK"))
      try await settle(cluster, [2, 3, 4]) { report in
        report.shards.allSatisfy { $0.planned?.contains(1) == false }
          && report.nodes.first { $0.id == 1 }?.isDraining == true
      }
      try await settle(cluster, [1]) { $0.shards.allSatisfy { $0.role == "none" } }
      try await settle(cluster, [3]) { $0.mapVoters == [2, 3, 4] }
      #expect(try admin.ask("CYCLADES", "NODES", "REMOVE", "1") == .simple("OK"))
      try await settle(cluster, [2, 3, 4]) { $0.nodes.map(\.id) == [2, 3, 4] }
      await cluster.stop(1)
      isOver.flag.store(true, ordering: .relaxed)
      let count = try await written.value
      #expect(count > 0)
      let reader = try cluster.client(of: 4)
      for number in 0..<count {
        let reply = try reader.ask("GET", "key-\(number)")
        guard reply == .bulk("value-\(number)") else {
          throw TestClient.Failure("key-\(number) of \(count) is \(reply)")
        }
      }
      await cluster.stop()
    }

    @Test("a node that holds nothing is not removed while the map of the cluster needs its vote")
    func mapVoter() async throws {
      let cluster = try TestCluster()
      cluster.shards = 1
      try await cluster.start()
      try cluster.join(4)
      try await settle(cluster, [2, 3]) { $0.mapVoters == [1, 2, 3, 4] }
      await cluster.stop(1)
      let admin = try cluster.client(of: 2)
      #expect(try admin.ask("CYCLADES", "NODES", "DRAIN", "4") == .ok)
      // Refused as long as it votes, and so it can be stopped at once when it is not.
      let deadline = ContinuousClock.now + .seconds(60)
      while try admin.ask("CYCLADES", "NODES", "REMOVE", "4") != .ok {
        try #require(ContinuousClock.now < deadline)
        try await Task.sleep(for: .milliseconds(5))
      }
      #expect(try await cluster.status(of: 2).mapVoters == [1, 2, 3])
      await cluster.stop(4)
      try await settle(cluster, [2, 3]) { $0.nodes.map(\.id) == [1, 2, 3] }
      await cluster.stop()
    }

    @Test("a node that stays away is given up when enough are left, and gets its share when back")
    func eviction() async throws {
      let cluster = try TestCluster(evictionGrace: .milliseconds(1500))
      try await cluster.start()
      try cluster.join(4)
      let four: [NodeID] = [1, 2, 3, 4]
      try await settle(cluster, four) { report in
        report.nodes.count == 4 && report.shards.contains { $0.planned?.contains(4) == true }
      }
      let client = try cluster.client(of: 1)
      for number in 0..<200 { _ = try client.ask("SET", "key-\(number)", "\(number)") }
      await cluster.stop(3)
      try await settle(cluster, [1, 2, 4]) { report in
        report.nodes.first { $0.id == 3 }?.isAway == true
          && report.shards.allSatisfy { $0.planned?.sorted() == [1, 2, 4] }
      }
      // With three left, nobody else is given up: nobody could take over.
      await cluster.stop(4)
      try await Task.sleep(for: .milliseconds(2500))
      #expect(try await cluster.status(of: 1).nodes.first { $0.id == 4 }?.isAway == false)
      for number in 0..<200 {
        #expect(try client.ask("GET", "key-\(number)") == .bulk("\(number)"))
      }
      try cluster.start(4)
      try cluster.start(3)
      try await settle(cluster, four) { report in
        report.nodes.allSatisfy { $0.isAway == false }
          && report.shards.contains { $0.planned?.contains(3) == true }
      }
      await cluster.stop()
    }

    @Test("a node without a copy of a shard finds out who has one, and who leads it")
    func shardsElsewhere() async throws {
      let cluster = try TestCluster()
      try await cluster.start()
      let all: [NodeID] = [1, 2, 3, 4, 5]
      for node in all[3...] { try cluster.join(node) }
      try await settle(cluster, all) { report in
        report.nodes.count == 5 && report.shards.contains { $0.planned?.contains(5) == true }
      }
      // Who was a member has its copy until it hears that it is none any more.
      let port = cluster.plainPort(of: 1)
      var survey = try await StatusReport.survey(from: .loopback(port: port))
      let settled = ContinuousClock.now + .seconds(20)
      while true {
        var copies: [UInt32: Set<UInt32>] = [:]
        for node in all {
          for shard in try await cluster.status(of: node).shards where shard.role != "none" {
            copies[shard.id, default: []].insert(node.rawValue)
          }
        }
        survey = try await StatusReport.survey(from: .loopback(port: port))
        if survey.shards.allSatisfy({ Set($0.members) == copies[$0.id] }) { break }
        try #require(ContinuousClock.now < settled, "\(survey.shards), copies at \(copies)")
        try await Task.sleep(for: .milliseconds(50))
      }
      #expect(survey.shards.allSatisfy { $0.leader.map($0.members.contains) == true })

      // A cluster client that talks to a node without a copy, when the leader is lost.
      let shard = survey.shards[0]
      let leader = NodeID(try #require(shard.leader))
      let outsider = try #require(all.first { !shard.members.contains($0.rawValue) })
      var client = try TestClient(port: cluster.clusterPort(of: outsider))
      let key = try #require(
        try (0..<10_000).map { "k\($0)" }.first { key in
          guard case .integer(let slot) = try client.ask("CLUSTER", "KEYSLOT", key) else {
            return false
          }
          return (shard.firstSlot...shard.lastSlot).contains(slot)
        })
      await cluster.stop(leader)
      let deadline = ContinuousClock.now + .seconds(10)
      while true {
        let reply = try client.ask("SET", key, "v")
        if reply == .ok { break }
        let port = reply.text?.split(separator: ":").last.flatMap { UInt16($0) }
        // Whom it names may be the one that was lost: then it is asked again.
        let next = reply.isError("MOVED") ? port.flatMap { try? TestClient(port: $0) } : nil
        client = try next ?? TestClient(port: cluster.clusterPort(of: outsider))
        try #require(ContinuousClock.now < deadline, "\(reply)")
        try await Task.sleep(for: .milliseconds(20))
      }
      await cluster.stop()
    }

    @Test(
      "a node that was stopped before it was removed joins again when it is started, also with nothing left",
      arguments: [false, true])
    func startedAfterRemoval(isAnew: Bool) async throws {
      let cluster = try TestCluster()
      try await cluster.start()
      try cluster.join(4)
      try await settle(cluster, [1, 2, 3, 4]) { $0.nodes.count == 4 }
      let admin = try cluster.client(of: 1)
      #expect(try admin.ask("CYCLADES", "NODES", "DRAIN", "4") == .ok)
      try await settle(cluster, [1, 2, 3]) { report in
        report.shards.allSatisfy { !$0.members.contains(4) } && report.mapVoters == [1, 2, 3]
      }
      await cluster.stop(4)
      #expect(try admin.ask("CYCLADES", "NODES", "REMOVE", "4") == .ok)
      try await settle(cluster, [1, 2, 3]) { $0.nodes.count == 3 }
      if isAnew { try cluster.startAnew(4) } else { try cluster.start(4) }
      try await settle(cluster, [1, 2, 3, 4]) { report in
        report.nodes.count == 4 && report.shards.contains { $0.members.contains(4) }
      }
      await cluster.stop()
    }

    @Test("who founded a cluster alone and lost its data joins it, and never answers for itself")
    func lostFounder() async throws {
      let cluster = try TestCluster(reactors: [1: 2], founders: [1])
      try await cluster.start()
      // Only who votes can lead: so the others do, in shards of both reactors.
      try await settle(cluster, [1, 2, 3]) { report in
        let leaders = report.shards.compactMap(\.leader)
        return report.shards.allSatisfy { $0.members.count == 3 }
          && (1...3).allSatisfy { node in leaders.count { $0 == node } >= 4 }
      }
      let writer = try cluster.client(of: 2)
      for number in 0..<100 {
        #expect(try writer.ask("SET", "key-\(number)", "\(number)") == .ok)
      }
      await cluster.stop(1)
      try cluster.startAnew(1)
      let reader = try cluster.client(of: 1)
      let deadline = ContinuousClock.now + .seconds(2)
      var found = 0
      while ContinuousClock.now < deadline {
        let reply = try reader.ask("GET", "key-\(found % 100)")
        if case .error = reply { continue }
        #expect(reply == .bulk("\(found % 100)"))
        found += 1
      }
      #expect(found > 0)
      await cluster.stop()
    }

    @Test("those who have the data do not follow a founder that lost it and began anew")
    func foundedTwice() async throws {
      let cluster = try TestCluster(founders: [1])
      try await cluster.start()
      try await settle(cluster, [1, 2, 3]) { report in
        report.shards.allSatisfy { $0.members.count == 3 }
      }
      let writer = try cluster.client(of: 2)
      for number in 0..<300 {
        #expect(try writer.ask("SET", "old-\(number)", "\(number)") == .ok)
      }
      for node in TestCluster.nodes { await cluster.stop(node) }
      try cluster.startAnew(1, isFounding: true)
      let stranger = try cluster.client(of: 1)
      for number in 0..<5 { _ = try stranger.ask("SET", "new-\(number)", "x") }
      try cluster.start(2)
      try cluster.start(3)
      let reader = try cluster.client(of: 2)
      let deadline = ContinuousClock.now + .seconds(30)
      var found = 0
      while found < 300, ContinuousClock.now < deadline {
        if try reader.ask("GET", "old-\(found)") == .bulk("\(found)") { found += 1 }
      }
      #expect(found == 300)
      await cluster.stop()
    }

    @Test("nodes that have moved are found, by those that were not there, and by each other")
    func moving() async throws {
      let cluster = try TestCluster()
      cluster.hasNames = true
      try await cluster.start()
      func restart(_ node: NodeID, after pause: Duration = .zero) async throws {
        await cluster.stop(node)
        try await Task.sleep(for: pause)
        try cluster.start(node)
        try await cluster.settle()
      }
      try cluster.move(3)
      try await restart(3)
      // Its name, which the others look up meanwhile, still stands for where it was.
      try await restart(3, after: .seconds(3))
      try await restart(1)
      try cluster.move(2)
      try await restart(2)
      await cluster.stop(1)
      #expect(try cluster.client(of: 3).ask("SET", "key", "value") == .ok)
      await cluster.stop()
    }

    @Test("when most nodes lost their data, they wait for the one that has it")
    func mostFoldersLost() async throws {
      let cluster = try TestCluster(timeout: .milliseconds(300))
      try await cluster.start()
      try await settle(cluster, [1, 2, 3]) { $0.origin != nil }
      let writer = try cluster.client(of: 3)
      for number in 0..<100 {
        #expect(try writer.ask("SET", "key-\(number)", "\(number)") == .ok)
      }
      for node in [NodeID(1), 2] { await cluster.stop(node) }
      for node in [NodeID(1), 2] { try cluster.startAnew(node, isFounding: true) }
      let deadline = ContinuousClock.now + .seconds(3)
      while ContinuousClock.now < deadline {
        for node in TestCluster.nodes {
          let client = try cluster.client(of: node)
          guard case .error = try client.ask("SET", "other", "new") else {
            throw TestClient.Failure("node \(node) writes to a cluster that was begun anew")
          }
        }
      }
      for node in TestCluster.nodes { await cluster.stop(node) }
      try cluster.recover(3)
      try cluster.start(3)
      try await cluster.settle()
      while case .error = try cluster.client(of: 3).ask("GET", "key-0") {}
      let reader = try cluster.client(of: 3)
      for number in 0..<100 {
        let reply = try reader.ask("GET", "key-\(number)")
        #expect(reply == .bulk("\(number)"))
      }
      await cluster.stop()
    }

    @Test("two clusters of the same name that are pointed at each other leave each other alone")
    func namesakes() async throws {
      let clusters = try [TestCluster(), TestCluster()]
      for cluster in clusters {
        try await cluster.start()
        try await settle(cluster, [1, 2, 3]) { $0.origin != nil }
      }
      #expect(
        try await clusters[0].status(of: 1).origin != clusters[1].status(of: 1).origin,
        "the numbers are random")
      for (index, cluster) in clusters.enumerated() {
        let client = try cluster.client(of: 1)
        for number in 0..<100 {
          #expect(try client.ask("SET", "key-\(number)", "\(index)") == .ok)
        }
      }
      // Node 3 of the first cluster is told that the others are where those of the second one are.
      await clusters[0].stop(3)
      try clusters[0].start(3, among: clusters[1])
      try await Task.sleep(for: .seconds(2))
      for (index, cluster) in clusters.enumerated() {
        let client = try cluster.client(of: 1)
        for number in 0..<100 {
          #expect(try client.ask("GET", "key-\(number)") == .bulk("\(index)"))
          #expect(try client.ask("SET", "key-\(number)", "\(index)") == .ok)
        }
      }
      #expect(try await clusters[1].status(of: 1).nodes.allSatisfy(\.isConnected))
      for cluster in clusters { await cluster.stop() }
    }

    @Test("nodes on copies of data folders do not take the place of those that they are copies of")
    func copies() async throws {
      let (cluster, copy) = (try TestCluster(), try TestCluster())
      try await cluster.start()
      try cluster.join(4)
      try await settle(cluster, [1, 2, 3, 4]) { $0.nodes.count == 4 }
      try await cluster.copyFolders(to: copy)
      for node in TestCluster.nodes { try copy.start(node) }
      let newcomer = try cluster.client(of: 4)
      func write(_ value: String) throws {
        for key in 0..<100 { #expect(try newcomer.ask("SET", "k\(key)", value) == .ok) }
        let reader = try cluster.client(of: 2)
        for key in 0..<100 { #expect(try reader.ask("GET", "k\(key)") == .bulk(value)) }
      }
      try write("first")
      // The copies look for node 4 all the time, also when nothing holds node 1's place.
      try await Task.sleep(for: .seconds(5))
      await cluster.stop(1)
      try await Task.sleep(for: .seconds(2))
      try cluster.start(1)
      try await cluster.settle()
      try write("second")
      for node in TestCluster.nodes {
        // It has ended, as node 4 knows that its folder was older, and does not start again.
        await copy.stop(node)
        #expect(throws: (any Error).self) { try copy.start(node) }
      }
      await copy.stop()
      await cluster.stop()
    }

    @Test("what a change would move is told without making it")
    func preview() async throws {
      let cluster = try TestCluster()
      try await cluster.start()
      let client = try cluster.client(of: 1)
      let changes = ["join 4 ? east", "join 5 ?", "drain 1"]
      let reply = try client.ask(all: ["CYCLADES", "NODES", "PLAN"] + changes)
      guard case .bulk(let json) = reply else { throw TestClient.Failure("the answer is \(reply)") }
      let planned = try StatusReport(json: Array(json.utf8)).shards.compactMap(\.planned).joined()
      #expect(Set(planned) == [2, 3, 4, 5])
      for node: UInt32 in [2, 3, 4, 5] { #expect(planned.count { $0 == node } == 12) }
      let report = try await cluster.status(of: 1)
      #expect(report.nodes.count == 3)
      #expect(report.shards.allSatisfy { $0.planned?.contains(1) == true })
      guard case .error(let text) = try client.ask("CYCLADES", "NODES", "PLAN", "drain 9") else {
        throw TestClient.Failure("node 9 could be drained")
      }
      #expect(text.contains("no node 9"))
      await cluster.stop()
    }

    @Test("changes of the nodes that make no sense are refused with the reason")
    func refusals() async throws {
      let cluster = try TestCluster()
      try await cluster.start()
      let client = try cluster.client(of: 1)
      for words in [
        ["DRAIN", "9"], ["WEIGHT", "1", "many"], ["WEIGHT", "1", "20000"], ["REMOVE", "1"],
        ["JOIN", "5", "here:1"], ["PAINT", "1"], ["DRAIN", "one"],
        ["AWAY", "1"], ["BACK", "1"], ["REPLACE", "1", "1"], ["REPLACE", "1", "9"],
      ] {
        guard case .error(let text) = try client.ask(all: ["CYCLADES", "NODES"] + words) else {
          throw TestClient.Failure("\(words) was taken")
        }
        #expect(text.hasPrefix("ERR "))
      }
      await cluster.stop()
    }
  }
}

private final class Shared: Sendable {
  let flag = Atomic(false)
}
