import CycladesActors
import CycladesTransport
import Foundation
import Logging
import Testing

/// A proxy in front of an absent peer.
private final class ClosingProxy: Endpoint {
  private let reactor: Reactor

  init(_ reactor: Reactor) { self.reactor = reactor }

  func opened(_ connection: ConnectionID) { reactor.close(connection, flush: true) }
}

@Suite(.timeLimit(.minutes(2))) struct RejectedFounderTests {
  private func soleFounder(_ nodes: LoopbackNodes, cluster: String, tls: TLS?) throws
    -> ReplicatedConfiguration
  {
    var configuration = try ReplicatedConfiguration(environment: [
      "CYCLADES_CLUSTER": cluster, "CYCLADES_NODE": "1", "CYCLADES_FOUNDERS": "1",
      "CYCLADES_PEERS": "1=127.0.0.1:\(nodes.ports[0]),2=127.0.0.1:\(nodes.ports[1])",
      "CYCLADES_DATA": NSTemporaryDirectory() + "cyclades-rejected-\(UUID())",
    ])
    configuration.tls = tls
    configuration.logger.logLevel = .critical
    return configuration
  }

  /// Starts an empty sole founder that a running peer rejects. It must not found a second cluster.
  private func expectWaiting(_ nodes: LoopbackNodes, cluster: String, tls: TLS?) async throws {
    let member = try await nodes.start(2, [Till.self])
    let configuration = try soleFounder(nodes, cluster: cluster, tls: tls)
    defer { try? FileManager.default.removeItem(atPath: configuration.directory) }
    let start = Task { [options = nodes.options] in
      try await ActorCluster.start(configuration, actors: [Till.self], options: options)
    }
    // Well past the two seconds after which it would found one.
    try await Task.sleep(for: .seconds(5))
    #expect(!FileManager.default.fileExists(atPath: configuration.directory))

    await member.stop()
    let founder = try await start.value
    #expect(try await founder.till().sell("tea") == 1)
    await founder.stop()
  }

  @Test func aMisspeltNameFoundsNothing() async throws {
    try await expectWaiting(LoopbackNodes(), cluster: "tset", tls: nil)
  }

  @Test
  func aRejectedCertificateFoundsNothing() async throws {
    let nodes = try LoopbackNodes()
    try nodes.issueCertificates()
    try await expectWaiting(nodes, cluster: "test", tls: nodes.certificates[3])
  }

  @Test
  func anAbortedHandshakeIsNoRejection() async throws {
    let nodes = try LoopbackNodes()
    try nodes.issueCertificates()
    let configuration = try soleFounder(nodes, cluster: "test", tls: nodes.certificates[1])
    defer { try? FileManager.default.removeItem(atPath: configuration.directory) }
    let proxy = try ReactorThread.start(name: "proxy", logger: configuration.logger) {
      [port = nodes.ports[1]] in
      _ = try $0.listen(on: .loopback(port: port), endpoint: ClosingProxy($0))
    }
    defer { proxy.stop() }
    try await ActorCluster.start(configuration, actors: [Till.self], options: nodes.options).stop()
  }
}
