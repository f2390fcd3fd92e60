import CycladesPaxos
import CycladesTransport
import Testing

@testable import CycladesReplication

@Suite("Catching up from a peer's log")
struct CatchUpTests {
  @Test(
    "groups fetch a bounded amount ahead of a stalled disk, and go on when it recovers",
    arguments: [1, 8] as [UInt32])
  func stalledDisk(groupCount: UInt32) throws {
    let entryCount: UInt32 = 96
    let entryBytes = 256 << 10
    let groups = 0..<groupCount
    let trio = try Trio(World.Options(seed: 1, hosts: 3), groups: groups.map { _ in [1, 2, 3] })
    func applied() -> Int { groups.reduce(0) { $0 + Int(trio.count($1, at: 2) ?? 0) } }

    trio.hosts[2].stop()
    try trio.run(for: .seconds(2))
    for number in 0..<entryCount {
      trio.submit(group: number % groupCount, padding: entryBytes)
      try trio.run(for: .milliseconds(20))
    }
    try trio.run(for: .seconds(2))
    try trio.restart(2)
    trio.world.setDisk(of: 2, .stalled)
    try trio.run(for: .seconds(3))
    // Each group may have had a reply in flight.
    let limit = (4 << 20) / entryBytes
    #expect((limit...limit + Int(groupCount)).contains(applied()))

    trio.world.setDisk(of: 2, .well)
    try trio.run(for: .seconds(3))
    #expect(applied() == Int(entryCount))
    try trio.stop()
  }
}
