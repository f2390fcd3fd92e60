import CycladesPaxos
import CycladesServer
import CycladesTransport
import Testing

@Suite("The server's configuration")
struct ConfigurationTests {
  private let defaults = StoreServerConfiguration(node: 1, peers: [1: .loopback()], directory: "d")

  @Test func timeout() { #expect(defaults.timeout == .seconds(4)) }

  @Test func subscriberBytesMax() { #expect(defaults.subscriberBytesMax == 32 << 20) }
}
