import CycladesPaxos
import CycladesTransport
import Testing

@testable import CycladesReplication

@Suite("Missing peers")
struct MissingPeersTests {
  @Test("a peer that is away for more than two seconds is named once, and when it is back")
  func dueForLog() {
    let second: UInt64 = 1_000_000_000
    var missing = MissingPeers()
    missing.add(2, now: second)
    var news = [missing.dueForLog(now: 2 * second)]
    let wasTold = missing.remove(2)
    #expect(!wasTold)
    for peer in [3, 2] as [NodeID] { missing.add(peer, now: 3 * second) }
    for time in [5, 9] as [UInt64] { news.append(missing.dueForLog(now: time * second)) }
    #expect(news == [[], [2, 3], []])
    let isTold = (missing.remove(2), missing.remove(2))
    #expect(isTold == (true, false))
  }

  // It passed for connected as long as its connection lasted: a newcomer asked nobody else to be taken in.
  @Test("a peer that introduces itself and says nothing more is missed, and not asked")
  func greetingOnly() throws {
    let trio = try Trio(World.Options(seed: 1, hosts: 3), groups: [[1, 2, 3], [3]])
    try trio.crash(0, isSilent: false)
    let host = trio.hosts[0]
    for _ in 0..<10_000 where host.peerDirectory.link(to: 3)?.isReady != true {
      try trio.run(for: .microseconds(10))
    }
    trio.hanging = [2]
    #expect(host.leader(of: 1) == 3)
    try trio.run(for: .seconds(2))
    #expect(host.peers.filter(\.isConnected).map(\.node) == [2])
    #expect(host.leader(of: 1) == 2)
    trio.hanging = []
    try trio.run(for: .seconds(1))
    #expect(host.peers.filter(\.isConnected).map(\.node) == [2, 3])
    try trio.stop()
  }
}
