import CycladesTransport
import Foundation
import Logging
import Testing

@testable import CycladesActors

extension LoopbackNodes {
  func startTills() async throws -> [ActorCluster] {
    var clusters: [ActorCluster] = []
    for node: UInt32 in 1...3 { clusters.append(try await start(node, [Till.self])) }
    return clusters
  }

  func connect(tls: TLS? = nil, _ actors: [any DurableActor.Type] = [Till.self]) async throws
    -> ActorCluster
  {
    try await .connect(
      cluster: "test", to: ports.prefix(3).map { "127.0.0.1:\($0)" }, actors: actors,
      options: options, tls: tls)
  }
}

@Suite struct ActorClientTests {
  @Test func keysSurviveARestoreIntoOtherShards() async throws {
    let folder = NSTemporaryDirectory() + "cyclades-keys-\(UUID())"
    defer { try? FileManager.default.removeItem(atPath: folder) }
    let nodes = try LoopbackNodes()
    for (shards, backup) in [(2, nil), (3, folder + "/backup")] {
      var configuration = ReplicatedConfiguration(
        cluster: "test", node: 1, peers: [1: "127.0.0.1:\(nodes.ports[0])"],
        directory: "\(folder)/\(shards)")
      configuration.logger.logLevel = .critical
      nodes.options.shards = shards
      let node = try await ActorCluster.start(
        configuration, actors: [Till.self], options: nodes.options, restoringFrom: backup)
      let client = try await nodes.connect()
      for till in (0..<10).map({ client.till("\($0)") }) {
        #expect(try await client.withIdempotencyKey("k") { try await till.sell("2") } == 1)
        #expect(try await till.receipts() == ["2"])
      }
      if backup == nil { try await client.backUp(to: folder + "/backup") }
      for cluster in [client, node] { await cluster.stop() }
    }
  }

  @Test(arguments: [[], ["127.0.0.1"]]) func badAddressesNameTheParameter(list: [String]) async {
    let error = await #expect(throws: ReplicationError.self) {
      try await ActorCluster.connect(cluster: "test", to: list, actors: [Till.self])
    }
    #expect(error?.code == .badConfiguration && error?.message.hasPrefix("`to`") == true)
  }
}
