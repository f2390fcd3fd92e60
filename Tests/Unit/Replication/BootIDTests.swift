import CycladesTransport
import Testing

@testable import CycladesReplication

@Suite("Copies of data folders", .timeLimit(.minutes(1)))
struct BootIDTests {
  @Test("a node whose folder was set back has no vote, and those that have everything go on")
  func setBack() throws {
    let trio = try Trio(World.Options(seed: 1, hosts: 3))
    func stop(_ index: Int) throws {
      trio.hosts[index].stop()
      try trio.run(for: .seconds(1))
    }
    try stop(2)
    try trio.copyFolder(of: 2)
    try trio.restart(2)
    try trio.run(for: .seconds(2))
    try stop(0)
    for _ in 0..<10 { trio.submit(at: 1) }
    try trio.run(for: .seconds(2))
    #expect(trio.times.count == 10)
    try stop(2)
    try stop(1)
    try trio.copyFolder(of: 2, isBack: true)
    try trio.restart(0)
    try trio.restart(2)
    try trio.run(for: .seconds(5))
    #expect(trio.hosts[0].leader(of: 0) == nil)
    #expect(trio.hosts[2].leader(of: 0) == nil)
    #expect(trio.hosts[2].failure?.code == .foreignFolder, "it is told why")
    #expect(throws: ReplicationError.self, "each start makes it older, too") { try trio.restart(2) }
    try trio.restart(1)
    try trio.run(for: .seconds(5))
    trio.submit(at: 0)
    try trio.run(for: .seconds(2))
    #expect(trio.count(0, at: 0) == 11)
    try trio.stop()
  }

  @Test("a copy of the folder of a node that ran is known, also by peers that were started again")
  func copiedWhileRunning() throws {
    let trio = try Trio(World.Options(seed: 1, hosts: 3))
    try trio.copyFolder(of: 2)
    trio.submit()
    try trio.run(for: .seconds(4))
    for host in trio.hosts { host.stop() }
    try trio.run(for: .seconds(1))
    try trio.copyFolder(of: 2, isBack: true)
    for index in 0..<3 { try trio.restart(index) }
    try trio.run(for: .seconds(2))
    #expect(trio.hosts[2].failure?.code == .foreignFolder)
    #expect(trio.hosts[0].leader(of: 0) != nil)
    try trio.stop()
  }

  @Test("nodes that have nothing to do do not keep each other writing how old they are")
  func quiet() throws {
    let trio = try Trio(World.Options(seed: 1, hosts: 3))
    func ages() -> [UInt64] { trio.hosts.map(\.folder.superblock.durable.sequence) }
    trio.submit()
    try trio.run(for: .seconds(10))
    let before = ages()
    try trio.run(for: .seconds(20))
    #expect(ages() == before)
    try trio.stop()
  }

  @Test("a node that is started again is let in at once, also when its machine had lost its power")
  func startedAgain() throws {
    let trio = try Trio(World.Options(seed: 1, hosts: 3))
    for isSilent in [false, true, false, true] {
      for _ in 0..<5 {
        trio.submit()
        try trio.run(for: .milliseconds(700))
      }
      try trio.crash(2, isSilent: isSilent)
      try trio.run(for: .seconds(1))
      #expect(trio.hosts[0].connected.count == 2)
      #expect(trio.hosts[2].connected.count == 2)
    }
    try trio.stop()
  }

  @Test("a peer's boot record is read back")
  func text() {
    var record = BootRecord(BootID(incarnation: .max, generation: 7, number: 8))
    record.duplicateNumber = .max
    #expect(BootRecord(record.text.split(separator: " ")[...]) == record)
    #expect(BootRecord("1 2 3".split(separator: " ")[...]) == nil)
    #expect(BootRecord("1 2 4294967296 3".split(separator: " ")[...]) == nil)
  }
}
