import CycladesPaxos
import CycladesReplication
import CycladesSupport
import CycladesTransport
import FoundationEssentials
import Logging
import Testing

@testable import CycladesServer
@testable import CycladesServerTests

extension ServerTests {
  @Suite("Founding settings", .timeLimit(.minutes(2)))
  struct FoundingTests {
    private let logger = Logger(label: "test") { _ in Silent() }

    @Test("a founder takes the numbers of shards from its peers, also after it has assumed others")
    func adoptsShards() async throws {
      let cluster = try TestCluster(spareShards: 3)
      cluster.shards = 4
      var assumed: StoreServerConfiguration?
      cluster.adjust[3] = {
        ($0.shards, $0.spareShards) = (1, nil)
        assumed = $0
      }
      try cluster.start(3)
      await cluster.stop(3)
      var configuration = try #require(assumed)
      #expect(try configuration.hasBlankFolder)
      #expect(try await !configuration.adoptShardsOfPeers(logger: logger))
      for node in [NodeID(1), 2] { try cluster.start(node) }
      #expect(try await configuration.adoptShardsOfPeers(logger: logger))
      #expect(configuration.shards == 4 && configuration.spareShards == 3)
      cluster.adjust[3] = nil
      #expect(throws: ServerError.self) { try cluster.start(3) }
      cluster.adjust[3] = { $0.refitsBlankFolder = true }
      try cluster.start(3)
      try await cluster.settle()
      await cluster.stop(3)
      // A folder that has been used is never changed.
      #expect(try !configuration.hasBlankFolder)
      cluster.adjust[3] = { ($0.refitsBlankFolder, $0.shards) = (true, 8) }
      #expect(throws: ServerError.self) { try cluster.start(3) }
      await cluster.stop()
    }

    @Test("new nodes that list a running one among their founders do not start")
    func oneToThree() async throws {
      let cluster = try TestCluster(timeout: .seconds(60))
      cluster.shards = 1
      cluster.adjust[1] = { $0.founders = [1] }
      try cluster.start(1)
      #expect(try cluster.client(of: 1).ask("SET", "key", "value") == .ok)
      for node in [NodeID(2), 3] {
        let error = #expect(throws: ServerError.self) { try cluster.start(node) }
        #expect(error.map { "\($0)".contains("needs --join") } == true)
      }
      await cluster.stop()
    }

    @Test("empty nodes do not outvote the one with data, also before the cluster has an origin")
    func emptyMajority() async throws {
      let cluster = try TestCluster(timeout: .seconds(2))
      cluster.shards = 1
      for node in TestCluster.nodes { cluster.adjust[node] = { $0.foundingWait = .zero } }
      for node in [NodeID(2), 3] { try cluster.start(node) }
      #expect(try eventually { try cluster.client(of: 3).ask("SET", "key", "value") == .ok })
      await cluster.stop(2)
      try cluster.startAnew(2, isFounding: true)
      await cluster.stop(3)
      try cluster.start(1)
      #expect(try cluster.client(of: 2).ask("SET", "key", "other", "NX") != .ok)
      await cluster.stop()
    }

    @Test("a cluster serves once its last founder has started", arguments: [1, 16])
    func lateFounder(shards: Int) async throws {
      let cluster = try TestCluster(
        timeout: .seconds(1), reactors: shards == 1 ? [:] : [1: 2, 3: 3])
      cluster.shards = shards
      for node in [NodeID(1), 2] { try cluster.start(node) }
      #expect(try cluster.client(of: 1).ask("SET", "key", "early") != .ok)
      await cluster.stop(2)
      for node in [NodeID(2), 3] { try cluster.start(node) }
      #expect(try eventually { try cluster.client(of: 1).ask("GET", "key") == .null })
      await cluster.stop()
    }

    @Test("a mismatch names both numbers")
    func mismatch() throws {
      func reason(shards: Int, spares: Int, founders: [NodeID] = [1, 2]) throws -> String {
        var own = StoreServerConfiguration(
          node: 1, peers: [1: .loopback(port: 1), 2: .loopback(port: 2)], directory: "none")
        own.shards = 4
        var other = own
        (other.shards, other.spareShards, other.founders) = (shards, spares, founders)
        var digest = PlacementDigest()
        for group in other.makeHostConfiguration(try other.makeShardMap()).groups {
          digest.add(group)
        }
        let founding = Founding(
          initialState: UInt64(shards), placement: digest.value, isEstablished: true)
        return own.makeHostConfiguration(try own.makeShardMap()).explainMismatch?(2, founding) ?? ""
      }
      #expect(try reason(shards: 8, spares: 0).contains("--shards 8, but node 1 with --shards 4"))
      #expect(
        try reason(shards: 4, spares: 5).contains("-shards 5, but node 1 with --spare-shards 0"))
      #expect(try reason(shards: 4, spares: 0, founders: [1, 2, 3]).isEmpty)
    }

    @Test("a node that has a replica of the map does not fetch it")
    func holdsMap() async throws {
      let folder = FileManager.default.temporaryDirectory.path + "/cyclades-test-\(UUID())"
      defer { try? FileManager.default.removeItem(atPath: folder) }
      let server = StoreServer(
        StoreServerConfiguration(
          node: 1, peers: [1: .loopback(port: try freePorts(1)[0])], directory: folder),
        logger: logger)
      try server.start()
      let isHeld = try server.threads[0].call { _ in
        server.reactors[0].node.map { $0.cluster.host.isHeld($0.cluster.mapGroup) }
      }.wait()
      #expect(isHeld == true)
      await server.stop()
    }
  }
}
