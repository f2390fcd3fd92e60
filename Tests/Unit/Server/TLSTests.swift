import CycladesClient
import CycladesPaxos
import CycladesTransport
import Foundation
import Testing

@testable import CycladesServer

extension ServerTests {
  @Suite("Nodes that speak TLS")
  struct TLSTests {
    @Test("one with a certificate of other roots gets nothing; the others serve clients they know")
    func stranger() async throws {
      let folder = FileManager.default.temporaryDirectory.appending(path: "tls-\(UUID())")
      try FileManager.default.createDirectory(at: folder, withIntermediateDirectories: true)
      defer { try? FileManager.default.removeItem(at: folder) }
      let script = URL(filePath: #filePath).deletingLastPathComponent()
      let process = try Process.run(
        script.appending(path: "../../System/certificates.sh"), arguments: [folder.path()])
      process.waitUntilExit()
      try #require(process.terminationStatus == 0)
      func tls(_ name: String, roots: String) throws -> TLS {
        func path(_ file: String) -> String { folder.appending(path: file).path() }
        return try TLS(
          certificate: path("\(name).pem"), key: path("\(name).key"), roots: path(roots),
          server: .any)
      }

      let (known, strange) = (
        try tls("node", roots: "roots.pem"), try tls("other", roots: "other-roots.pem")
      )
      let (one, two, stranger) = (TestCluster.nodes[0], TestCluster.nodes[1], TestCluster.nodes[2])
      let cluster = try TestCluster(tls: [one: known, two: known, stranger: strange])
      for node in [one, two] { cluster.adjust[node] = { $0.foundingWait = .zero } }
      do {
        for node in [one, two] { try cluster.start(node) }
        let refusal = #expect(throws: ServerError.self) { try cluster.start(stranger) }
        #expect(refusal.map { "\($0)".contains("rejects it") } == true)
        // A joining node founds nothing, so it may start.
        cluster.adjust[stranger] = { $0.isJoining = true }
        try cluster.start(stranger)
        var configuration = StoreClientConfiguration()
        configuration.tls = known
        let client = try await StoreClient.connect(
          to: ["127.0.0.1:\(cluster.clusterPort(of: one))"], configuration: configuration)
        for key in 0..<100 { try await client.set("k\(key)", "v\(key)") }
        #expect(try await client.getString("k7") == "v7")
        try await client.subscribe(to: "news").established()
        #expect(try await client.send("BLPOP", "list", 0.001).isNull)
        await client.close()
        let report = try await cluster.status(of: stranger)
        #expect(report.nodes.filter(\.isConnected).map(\.id) == [stranger.rawValue])
        #expect(report.shards.allSatisfy { $0.leader == nil })
        // A shard is leaderless for a moment while it goes to its preferred leader.
        let deadline = ContinuousClock.now + .seconds(20)
        while try await !cluster.status(of: one).isEveryShardLed {
          try #require(ContinuousClock.now < deadline, "a shard has no leader")
          try await Task.sleep(for: .milliseconds(20))
        }
      } catch {
        await cluster.stop()
        throw error
      }
      await cluster.stop()
    }
  }
}
