import CycladesTransport
import Testing

@testable import CycladesServerTests

extension ServerTests {
  @Suite("Published messages between nodes")
  struct SubscriberLeaseTests {
    private let bulk = "PUBLISH frames " + String(repeating: "x", count: 10_000)

    @Test("they skip the nodes without a subscriber")
    func skipping() throws {
      let cluster = try VirtualCluster()
      defer { cluster.stop() }
      let (publisher, reader, other) = (
        cluster.client(of: 0), cluster.client(of: 1), cluster.client(of: 2)
      )
      reader.ask("PSUBSCRIBE fr*")
      other.ask("SUBSCRIBE news")
      let before = cluster.world.sentBytes(from: 0, to: 2)
      for _ in 0..<100 { #expect(publisher.ask(bulk) == ":1") }
      #expect(reader.take().split(separator: " ").count { $0 == "pmessage" } == 100)
      #expect(cluster.world.sentBytes(from: 0, to: 2) - before < 100_000)
    }

    @Test(
      "a confirmed subscription misses none, even if the publisher has not heard of it",
      arguments: [false, true])
    func confirmed(isCutOff: Bool) throws {
      let cluster = try VirtualCluster()
      defer { cluster.stop() }
      let (publisher, reader) = (cluster.client(of: 0), cluster.client(of: 2))
      for _ in 0..<20 { publisher.ask(bulk) }
      cluster.world.block(from: 2, to: 0, isCutOff)
      reader.write(["SUBSCRIBE late"])
      #expect(
        cluster.run {
          publisher.ask(bulk)
          return reader.take().contains("subscribe late")
        })
      publisher.ask("PUBLISH late first")
      #expect(reader.take() == "message late first")
    }

    @Test("a publisher waits for a slow link, and other clients do not")
    func backpressure() throws {
      let cluster = try VirtualCluster()
      defer { cluster.stop() }
      let (publisher, writer, reader) = (
        cluster.client(of: 0), cluster.client(of: 0), cluster.client(of: 1)
      )
      reader.ask("SUBSCRIBE frames")
      for peer in [1, 2] { cluster.world.limit(from: 0, to: peer, bytesPerSecond: 4 << 20) }
      publisher.write(Array(repeating: bulk, count: 800))
      cluster.run(for: .milliseconds(200))
      #expect(publisher.take().split(separator: " ").count < 600)
      let start = cluster.now
      #expect(writer.call("SET key 1") == "+OK" && cluster.now - start < .milliseconds(200))
      var count = 0
      #expect(
        cluster.run {
          cluster.run(for: .milliseconds(500))
          count += reader.take().split(separator: " ").count { $0 == "message" }
          return count == 800
        })
    }
  }
}
