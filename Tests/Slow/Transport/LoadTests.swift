import CCycladesTesting
import CycladesTransport
import Glibc
import Logging
import Testing

@testable import CycladesTransportTests

extension TransportTests.LoadTests {
  @Test("100,000 connections come and go, and nothing is left of them", arguments: backends)
  func comeAndGo(io: ReactorConfiguration.IO) async throws {
    let count: UInt32 = 100_000
    let everywhere = try SocketAddress(host: "0.0.0.0", port: 0)
    let end = try await withReactor(.on(io)) { reactor in
      let counter = ConnectionCounter()
      let listener = try reactor.listen(on: everywhere, backlog: 4096, endpoint: counter)
      return (listener.address.port, counter)
    } body: { made, _ in
      let connected = cyc_testing_come_and_go(made.0, count)
      #expect(connected == count)
      // One that reset while it waited to be accepted may never have been seen.
      let (opened, closed) = await made.1.settled()
      #expect(opened == closed && opened > Int(count) / 2)
    }
    #expect(end.accepted == end.closes)
    #expect(end.refusedAccepts == 0)
  }
}
