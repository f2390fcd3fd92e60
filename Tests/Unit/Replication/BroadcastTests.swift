import CycladesTransport
import Testing

@testable import CycladesReplication

@Suite("What nodes tell each other past the logs", .timeLimit(.minutes(1)))
struct BroadcastTests {
  @Test("all of it arrives, however much comes at once; of what is said again soon only so much")
  func crowd() throws {
    let trio = try Trio(World.Options(seed: 1, hosts: 3))
    let (host, notice) = (trio.hosts[0], [UInt8](repeating: 1, count: 4000))
    trio.reactors[0].schedule(after: .zero) {
      for _ in 0..<3000 { host.notify(notice.rawSpan) }
    }
    try trio.run(for: .seconds(5))
    #expect(trio.notices == 2 * 3000)
    trio.reactors[0].schedule(after: .zero) {
      for _ in 0..<3000 { host.remind(notice.rawSpan) }
    }
    try trio.run(for: .seconds(5))
    #expect((7000..<12_000).contains(trio.notices))
    try trio.stop()
  }
}
