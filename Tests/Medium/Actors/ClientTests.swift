import CycladesTransport
import Foundation
import Logging
import Testing

@testable import CycladesActors
@testable import CycladesActorsTests

extension ActorClientTests {
  @Test
  func aClientNeedsACertificate() async throws {
    let nodes = try LoopbackNodes()
    try nodes.issueCertificates()
    let clusters = try await [
      nodes.start(1, founders: 2, [Till.self]), nodes.start(2, founders: 2, [Till.self]),
    ]
    let client = try await nodes.connect(tls: nodes.certificates[1])
    #expect(try await client.till().sell("tea") == 1)
    nodes.options.callTimeout = .seconds(1)
    for tls in [nil, nodes.certificates[3]] {
      let error = await #expect(throws: ReplicationError.self) { try await nodes.connect(tls: tls) }
      #expect(error?.message.contains("`tls`") == true)
    }
    for cluster in [client] + clusters { await cluster.stop() }
  }

  @Test func aClientDoesWhatANodeDoes() async throws {
    let nodes = try LoopbackNodes()
    nodes.options.messageAttemptsMax = 1
    var clusters = try await nodes.startTills()
    let client = try await nodes.connect()
    func expectFirstSale() async throws {
      for cluster in [client] + clusters {
        let number = try await cluster.withIdempotencyKey("k") {
          try await cluster.till().sell("tea")
        }
        #expect(number == 1)
      }
    }
    async let slow = client.till("slow").sell("tea", after: .seconds(4))
    try await expectFirstSale()
    await #expect(throws: Till.Empty()) { try await client.till("b").refund() }
    try await client.till("b").refundLater()
    try await waitUntil { try await client.setAsideMessages().count == 1 }
    #expect(try await client.discardMessage(client.setAsideMessages()[0].id))
    try await client.delete(Till.self, "b")
    #expect(try await slow == 1)
    #expect(try await client.tillKeys() == ["a", "slow"])
    #expect(try await client.nodes() == [1, 2, 3])
    #expect(try await client.status().nodes.count == 3 && client.isReady)
    await #expect(throws: ReplicationError.self) { try await client.remove(3) }
    await #expect(throws: ReplicationError.self) { try await client.leave() }
    let garbage = try await clusters[0].answer(client: [1, 2, 3])
    #expect(CallResult(decoding: .init(garbage)).reason.contains("cannot read"))

    for cluster in clusters { await cluster.stop() }
    clusters = try await nodes.startTills()
    try await expectFirstSale()
    for cluster in [client] + clusters { await cluster.stop() }
    let error = await #expect(throws: ActorError.self) { try await client.till().sell("tea") }
    #expect(error?.code == .interrupted && error?.outcome == .notDone)
  }
}
