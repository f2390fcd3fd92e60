import CycladesPaxos
import CycladesServer
import CycladesTransport
import Testing

@Suite("The server's configuration")
struct ConfigurationTests {
  private let defaults = StoreServerConfiguration(node: 1, peers: [1: .loopback()], directory: "d")

  @Test("`patience` and `timeout` are one setting")
  func timeout() {
    var configuration = defaults
    #expect(configuration.timeout == .seconds(4))
    configuration.patience = .seconds(1)
    #expect(configuration.timeout == .seconds(1))
    configuration.timeout = .seconds(2)
    #expect(configuration.patience == .seconds(2))
  }

  @Test("`listenerBytesMax` and `subscriberBytesMax` are one setting")
  func subscriberBytesMax() {
    var configuration = defaults
    #expect(configuration.subscriberBytesMax == 32 << 20)
    configuration.listenerBytesMax = 1
    #expect(configuration.subscriberBytesMax == 1)
    configuration.subscriberBytesMax = 2
    #expect(configuration.listenerBytesMax == 2)
  }
}
