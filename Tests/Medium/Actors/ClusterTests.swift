import CycladesActors
import CycladesSupport
import CycladesTransport
import Foundation
import Logging
import Testing

@testable import CycladesActorsTests

extension ActorClusterTests {
  @Test(
    "calls cross TLS, and a node with a foreign certificate reaches no actor")
  func tls() async throws {
    let nodes = try LoopbackNodes()
    try nodes.issueCertificates()
    var clusters: [ActorCluster] = []
    for node: UInt32 in 1...2 { clusters.append(try await nodes.start(node, founders: 2)) }
    let carts = clusters.map { $0.actor(Cart.self, "a") }
    #expect(try await carts[0].add("tea") == 1)
    let error = await #expect(throws: ReplicationError.self) { try await nodes.start(3) }
    #expect(error?.message.contains("TLS failed") == true)
    #expect(try await carts[1].add("tea") == 2)
    for cluster in clusters { await cluster.stop() }
  }

  @Test("actors keep their state while nodes stop, restart, join and leave")
  func nodes() async throws {
    let nodes = try LoopbackNodes()
    var clusters: [ActorCluster] = []
    for node: UInt32 in 1...3 { clusters.append(try await nodes.start(node)) }
    // Two of them are equal as strings.
    let keys = (0..<20).map { "cart \($0)" } + ["\u{e9}", "e\u{301}", ""]
    func round(_ count: Int, at cluster: ActorCluster) async throws {
      for key in keys { #expect(try await cluster.actor(Cart.self, key).add("tea") == count) }
    }
    for (count, cluster) in zip(1..., clusters) { try await round(count, at: cluster) }
    await clusters[0].stop()
    try await round(4, at: clusters[1])
    clusters[0] = try await nodes.start(1)
    let guest = try await nodes.start(4)
    #expect(try await guest.nodes() == [1, 2, 3, 4])
    try await round(5, at: guest)
    try await guest.actor(Cart.self, "a").give("jam", to: "b", fails: false)
    try await guest.leave()
    for cluster in clusters { await cluster.stop() }
    for node: UInt32 in 1...3 { clusters[Int(node) - 1] = try await nodes.start(node) }
    try await round(6, at: clusters[2])
    try await waitUntil { try await clusters[0].actor(Cart.self, "a").items()["timer"] == 1 }
    try await waitUntil { try await clusters[0].actor(Cart.self, "b").items() == ["jam": 1] }
    for cluster in clusters { await cluster.stop() }
  }
}
