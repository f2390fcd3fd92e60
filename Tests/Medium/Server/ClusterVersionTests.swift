import CycladesPaxos
import CycladesReplication
import CycladesStore
import Testing

@testable import CycladesServer
@testable import CycladesServerTests

extension ServerTests {
  @Suite("Cluster versions", .timeLimit(.minutes(2)))
  struct ClusterVersionTests {
    private static let future = ClusterVersion(rawValue: ClusterVersion.latest.rawValue + 1)

    private func awaitVersion(_ version: ClusterVersion, in cluster: TestCluster) async throws {
      for node in TestCluster.nodes {
        while try await cluster.status(of: node).clusterVersion != version.rawValue {
          try await Task.sleep(for: .milliseconds(20))
        }
      }
    }

    /// Whether the shard of a key follows the rules of version 9.
    private func hasNewRules(_ client: TestClient, key: String) throws -> Bool {
      _ = try client.ask("SET", key, "v")
      return try client.ask("OBJECT", "IDLETIME", key).isError("ERR")
    }

    @Test(
      "the version is the least of all nodes, and rises in every shard when the last is upgraded",
      arguments: [1, 2])
    func rollingUpgrade(reactors: Int) async throws {
      try await withCluster(
        reactors: [1: reactors, 3: reactors], shards: 4, versions: [.v9, .v9, .floor]
      ) {
        cluster in
        let client = try cluster.client(of: 1)
        let keys = (0..<20).map { "key-\($0)" }
        #expect(try keys.allSatisfy { try !hasNewRules(client, key: $0) })
        let report = try await cluster.status(of: 1)
        #expect(report.clusterVersion == 7)
        #expect(report.nodes.map(\.supportedVersion) == [9, 9, 7])

        // A node that is down is still a member, and may come back as it was.
        await cluster.stop(3)
        try await Task.sleep(for: .seconds(1))
        #expect(try await cluster.status(of: 1).clusterVersion == 7)

        cluster.adjust[3] = nil
        try cluster.start(3)
        try await awaitVersion(.v9, in: cluster)
        for key in keys {
          while try !hasNewRules(client, key: key) { try await Task.sleep(for: .milliseconds(20)) }
        }
      }
    }

    @Test("a build that is too old for its folder, or for the cluster, says so and stops")
    func tooOld() async throws {
      try await withCluster(shards: 4, versions: [Self.future, Self.future, Self.future]) {
        cluster in
        try await awaitVersion(Self.future, in: cluster)
        await cluster.stop(3)
        cluster.adjust[3] = nil
        let refusal = #expect(throws: ServerError.self) { try cluster.start(3) }
        #expect(
          "\(try #require(refusal))".contains(
            "node-3 is at cluster version \(Self.future.rawValue)"))

        try cluster.startAnew(3)
        let failure = await #expect(throws: ServerError.self) { try await cluster.awaitEnd(of: 3) }
        #expect("\(try #require(failure))".contains("upgrade Cyclades on this node"))
        #expect(try cluster.client(of: 1).ask("INCR", "counter") == .integer(1))
      }
    }

    @Test("a folder and a node of another architecture are refused, the folder by name")
    func architecture() async throws {
      try await withCluster(shards: 4) { cluster in
        let foreign = Architecture.native == .arm ? Architecture.x86 : .arm
        await cluster.stop(3)
        cluster.adjust[3] = { $0.architecture = foreign }
        let refusal = #expect(throws: ServerError.self) { try cluster.start(3) }
        let message = "\(try #require(refusal))"
        #expect(message.contains("x86_64") && message.contains("aarch64"))

        try cluster.startAnew(3)
        try await Task.sleep(for: .seconds(1))
        #expect(try await cluster.status(of: 1).nodes.map(\.isConnected) == [true, true, false])
        #expect(try await cluster.status(of: 3).nodes.count(where: \.isConnected) == 1)
      }
    }

    @Test("writes that wait for a founder are applied, also for a client that has finished sending")
    func missingFounder() async throws {
      let cluster = try TestCluster()
      cluster.shards = 1
      for node in TestCluster.nodes { cluster.adjust[node] = { $0.foundingWait = .zero } }
      let reply = Result {
        for node in [NodeID(1), 2] { try cluster.start(node) }
        let client = try cluster.client(of: 2)
        try client.send(["INCR", "counter"])
        client.finishSending()
        return try client.read()
      }
      await cluster.stop()
      #expect(try reply.get() == .integer(1))
    }

    @Test("clients cannot raise the version")
    func notByClients() async throws {
      try await withCluster(shards: 4, versions: [.v9, .v9, .floor]) { cluster in
        let reply = try cluster.client(of: 1).ask("CYCLADES", "NODES", "VERSION", "9")
        #expect(reply.isError("ERR"))
      }
    }
  }
}
