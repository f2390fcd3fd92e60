import CycladesPaxos
import CycladesTransport
import Glibc
import Testing

@testable import CycladesReplication
@testable import CycladesReplicationTests

/// What rots in a log, and what is made of it.
@Suite("Damaged log", .serialized, .timeLimit(.minutes(5)))
struct DamagedLogTests {
  private let fixture = LogFixture()

  /// A log of small and large writes, aligned to sectors of 4 KiB or, as by earlier versions, of 512 bytes.
  /// Small files make a start cheap.
  private func smallLog(_ sectorBytes: Int) throws -> (content: [UInt8], writes: [Range<Int>]) {
    var batches = fixture.tenWrites
    batches.append([(0, 31, 9000), (1, 1, 100), (1, 2, 3000)])
    batches.append([(0, 32, 40)])
    try sectorBytes == 512 ? fixture.writeUnaligned(batches) : fixture.write(batches)
    let content = try fixture.contents(fixture.segment)
    let writes = fixture.writes(content)
    #expect(writes.count == 12)
    let small: [UInt8] = content[..<writes.last!.upperBound] + [UInt8](repeating: 0, count: 1024)
    try fixture.overwrite(fixture.segment, small)
    return (small, writes)
  }

  private func expectWhole(_ recovered: RecoveredLog, _ what: String) {
    #expect(recovered.groups[0].index.last == 32, "\(what)")
    #expect(recovered.groups[1].index.last == 2, "\(what)")
    #expect(recovered.groups.allSatisfy { $0.index.holes.isEmpty }, "\(what)")
    #expect(recovered.groups[1].promised == Ballot(round: 10, node: 1), "\(what)")
    #expect(recovered.generation == 12, "\(what)")
  }

  @Test(
    "any damaged sector is given back, the last write's included, and written back in place",
    arguments: [512, 4096])
  func everySector(sectorBytes: Int) throws {
    let (content, writes) = try smallLog(sectorBytes)
    for sector in stride(from: 0, to: writes.last!.upperBound, by: sectorBytes) {
      for kind in 0..<3 {
        var damaged = content
        for position in sector..<sector + sectorBytes {
          switch kind {
          case 0: damaged[position] = 0
          case 1: damaged[position] ^= 0x40
          default: damaged[position] = UInt8(truncatingIfNeeded: position &* 31)
          }
        }
        try fixture.overwrite(fixture.segment, damaged)
        let recovered = try fixture.recover()
        expectWhole(recovered, "sector \(sector), kind \(kind)")
        #expect(recovered.counts.isClean == false)
        #expect(try fixture.contents(fixture.segment) == content)
        #expect(try fixture.recover().counts.isClean)
      }
    }
  }

  @Test(
    "a log that a full disk has cut off anywhere in its last write is read, and written whole again",
    arguments: [512, 4096]
  )
  func cutOff(sectorBytes: Int) throws {
    let (content, writes) = try smallLog(sectorBytes)
    for end in stride(from: writes.last!.lowerBound, through: content.count, by: 512) {
      try fixture.overwrite(fixture.segment, Array(content[..<end]))
      // As the superblock knows that the write was durable, all of it is to be there or known to be lost.
      let recovered = try fixture.recover()
      #expect(recovered.groups[0].index.last == 32, "cut off at \(end)")
      if end >= writes.last!.upperBound - sectorBytes {
        expectWhole(recovered, "cut off at \(end)")
        #expect(
          try fixture.contents(fixture.segment).starts(with: content[..<writes.last!.upperBound]))
      }
    }
  }

  @Test(
    "any run as long as a write's parity is given back, wherever it begins", arguments: [512, 4096])
  func everyRun(sectorBytes: Int) throws {
    let (content, writes) = try smallLog(sectorBytes)
    let step = sectorBytes == 512 ? 512 : 5 * 512
    for write in writes {
      let length = min(4096, write.count / 2)
      for start in stride(from: write.lowerBound - length + 512, to: write.upperBound, by: step) {
        var damaged = content
        for position in max(write.lowerBound, start)..<min(start + length, write.upperBound) {
          damaged[position] = 0xEE
        }
        try fixture.overwrite(fixture.segment, damaged)
        expectWhole(try fixture.recover(), "run from \(start)")
        #expect(try fixture.contents(fixture.segment) == content)
      }
    }
  }

  @Test("single flipped bits are given back")
  func everyBit() throws {
    let (content, writes) = try smallLog(4096)
    for position in stride(from: 0, to: writes.last!.upperBound, by: 401) {
      var damaged = content
      damaged[position] ^= UInt8(1 << (position % 8))
      try fixture.overwrite(fixture.segment, damaged)
      expectWhole(try fixture.recover(), "bit at \(position)")
      #expect(try fixture.contents(fixture.segment) == content)
    }
  }

  @Test(
    "beyond repair, what is lost is unknown and nothing else, and no wrong value shows",
    arguments: [512, 4096])
  func beyondRepair(sectorBytes: Int) throws {
    let (content, writes) = try smallLog(sectorBytes)
    var random = SplitMix(seed: 7)
    var counts = RecoveryCounts()
    for round in 0..<(sectorBytes == 512 ? 400 : 80) {
      var damaged = content
      // Two to four stretches anywhere; the superblock was written when the log was closed.
      for _ in 0..<2 + round % 3 {
        let start = Int(random.next() % UInt64(writes.last!.upperBound / 512)) * 512
        let end = min(writes.last!.upperBound, start + Int(random.next() % 12 + 1) * sectorBytes)
        for position in start..<end { damaged[position] = round % 2 == 0 ? 0 : 0xA5 }
      }
      try fixture.overwrite(fixture.segment, damaged)
      let recovered = try fixture.recover()
      let after = try fixture.contents(fixture.segment)
      #expect(recovered.groups[0].index.last == 32, "the superblock knows the last slot")
      #expect(recovered.groups[1].index.last == 2)
      #expect(recovered.groups[1].promised == Ballot(round: 10, node: 1))
      for group in recovered.groups {
        for slot in 1...group.index.last {
          guard let location = group.index[slot] else { continue }
          #expect(fixture.slot(at: location, after) == slot)
        }
      }
      counts.add(recovered.counts)
      // A start that looks again sees the same.
      let again = try fixture.recover()
      #expect(again.groups.map(\.index.holes) == recovered.groups.map(\.index.holes))
      #expect(again.head == recovered.head && again.generation == recovered.generation)
    }
    // The other cases have tests of their own.
    for kind in RecoveryCase.allCases {
      switch kind {
      case .tornWrite, .stateLost, .snapshotRepaired, .snapshotDamaged, .superblockCopy:
        #expect(counts[kind] == 0)
      // A run that hits just a part of a small record is rare among the padding.
      case .entryDamaged where sectorBytes > 512, .entryLost where sectorBytes > 512: break
      default: #expect(counts[kind] > 0, "\(kind) was not met")
      }
    }
  }

  @Test("the scrubber mends closed segments while the log is open, and names what it cannot mend")
  func scrub() throws {
    try fixture.write((0..<24).map { [(0, Slot($0 + 1), 3000)] }, segmentBytes: 16 << 10)
    let path = fixture.path + "/" + LogSegment.name(2)
    let content = try fixture.contents(path)
    let writer = try LogWriter(fixture.open(), segmentBytes: 16 << 10, [])
    let log = writer.log!
    var scrubber = Scrubber()
    func round() throws -> Scrubber.Findings {
      var all = Scrubber.Findings()
      let before = scrubber.rounds
      while scrubber.rounds == before {
        let found = try scrubber.step(log, cluster: LogWriter.cluster)
        all.counts.add(found.counts)
        all.damaged += found.damaged
      }
      return all
    }
    #expect(try round().counts.isClean)
    for sector in stride(from: 0, to: fixture.writes(content).last!.upperBound, by: 4096) {
      var damaged = content
      for position in sector..<sector + 4096 { damaged[position] ^= 0x5A }
      try fixture.overwrite(path, damaged)
      let found = try round()
      #expect(found.damaged.isEmpty)
      #expect(found.counts[.recordsRepaired] + found.counts[.parityRepaired] == 1)
      #expect(try fixture.contents(path) == content)
    }
    var damaged = content
    for position in 0..<8192 { damaged[position] = 0 }
    try fixture.overwrite(path, damaged)
    #expect(try round().damaged.contains(2))
    log.stop()
    withExtendedLifetime(writer) {}
  }

  @Test("the scrubber looks at a write of megabytes when it is in memory: a step waits for no disk")
  func scrubLargeWrites() throws {
    try fixture.write(
      [[(0, 1, 6 << 20)], [(0, 2, 40), (0, 3, 6 << 20)], [(0, 4, 40)]], segmentBytes: 4 << 20)
    let writer = try LogWriter(fixture.open(), segmentBytes: 4 << 20, [])
    var scrubber = Scrubber()
    var counts = RecoveryCounts()
    let before = diskWaits()
    while scrubber.rounds == 0 {
      counts.add(try scrubber.step(writer.log, cluster: LogWriter.cluster).counts)
      usleep(20_000)
    }
    #expect(counts.isClean && counts[.wholeWrite] == 2)
    #expect(diskWaits() - before < 20, "of 3,000 pages")
    writer.log.stop()
  }

  /// How often this thread touched a page that was on the disk alone.
  private func diskWaits() -> Int {
    var usage = rusage()
    // RUSAGE_THREAD, which is not in Swift's Glibc.
    unsafe getrusage(1, &usage)
    return usage.ru_majflt
  }

  @Test("an older record does not show where a newer one was lost")
  func lostOverwrite() throws {
    // Slot 2 is accepted twice, and nothing later says that it is decided.
    try fixture.write([[(0, 1, 40), (0, 2, 41)], [(0, 2, 5000)], [(1, 1, 9)]])
    let content = try fixture.contents(fixture.segment)
    let writes = fixture.writes(content)
    var damaged = content
    for position in writes[1] { damaged[position] = 0 }
    try fixture.overwrite(fixture.segment, damaged)
    let group = try fixture.recover().groups[0]
    #expect(group.index.holes.contains(2))
    #expect(group.index.last == 2)
    // Of a decided slot the older record says the same.
    try fixture.overwrite(fixture.segment, content)
    try fixture.write([[(0, 3, 5), (0, 4, 5)]])
    damaged = try fixture.contents(fixture.segment)
    for position in writes[1] { damaged[position] = 0 }
    try fixture.overwrite(fixture.segment, damaged)
    #expect(try fixture.recover().groups[0].index.holes == [2])
    #expect(try fixture.recover().groups[0].commit == 3)
  }

  @Test("a body that rots beyond repair costs its slot alone")
  func damagedBody() throws {
    try fixture.write([[(0, 1, 40)], [(0, 2, 20000), (0, 3, 40)], [(0, 4, 40)]])
    var damaged = try fixture.contents(fixture.segment)
    let write = fixture.writes(damaged)[1]
    for sector in [write.lowerBound + 2048, write.lowerBound + 10240] { damaged[sector] ^= 1 }
    damaged[write.lowerBound + 2048 + 4096 * 3] ^= 2
    try fixture.overwrite(fixture.segment, damaged)
    let recovered = try fixture.recover()
    #expect(recovered.groups[0].index.holes == [2])
    #expect(recovered.counts[.entryDamaged] == 1 && recovered.counts[.recordSalvaged] == 1)
  }

  @Test(
    "the end of the log lost after it was durable is unknown, not torn", arguments: [512, 4096])
  func lostTail(sectorBytes: Int) throws {
    let (content, writes) = try smallLog(sectorBytes)
    try fixture.overwrite(fixture.segment, Array(content[..<writes[10].lowerBound]))
    let recovered = try fixture.recover()
    #expect(recovered.counts[.tornWrite] == 0 && recovered.counts[.bytesLost] > 0)
    #expect(recovered.groups[0].index.holes.contains(31))
    #expect(recovered.groups[0].index.last == 32 && recovered.groups[1].index.last == 2)
    #expect(recovered.generation == 12, "numbers are not used again")
    // The log goes on behind it.
    try fixture.write([[(0, 31, 7), (0, 32, 7)]])
    #expect(try fixture.recover().groups[0].index[32] != nil)
  }

  @Test("a page that the disk cannot give any more is damage, not the end of the process")
  func unreadablePages() throws {
    try fixture.write(fixture.tenWrites)
    let identity = try fixture.open().identity
    let segment = try LogSegment.open(1, in: fixture.path, groupCount: 2)
    defer { Files.close(segment.descriptor) }
    let file = try MappedFile(segment, identity.log, LogWriter.cluster, readsAhead: true)
    // To touch a page behind the end of a file does the same as to touch one that cannot be read.
    try #require(ftruncate(segment.descriptor, 8192) == 0)
    var writes = 0
    var offset = 0
    while let write = file.write(from: offset) {
      writes += file.check(write) == .whole ? 1 : 0
      offset = write.start + write.byteCount
    }
    #expect(writes > 0 && writes < 10)
    #expect(file.find(from: 8192) == nil)
  }

  @Test("a read of an unreadable page fails; a salvage has zeros for it, and reads on")
  func unreadableBytes() throws {
    // Of a file that shows this process's memory nothing can be read where there is none.
    let page = 4096
    guard
      let pages = unsafe mmap(
        nil, 3 * page, PROT_READ | PROT_WRITE, MAP_PRIVATE | MAP_ANONYMOUS, -1, 0)
    else { preconditionFailure("no memory") }
    unsafe memset(pages, 7, 3 * page)
    unsafe munmap(pages + page, page)
    defer {
      unsafe munmap(pages, page)
      unsafe munmap(pages + 2 * page, page)
    }
    let memory = try Files.open("/proc/self/mem", O_RDONLY)
    defer { Files.close(memory) }
    #expect(throws: ReplicationError.self) {
      try Files.read(memory, "memory", at: Int(bitPattern: pages), count: 3 * page)
    }
    let bytes = try Files.salvage(memory, "memory", at: Int(bitPattern: pages), count: 3 * page)
    let expected =
      [UInt8](repeating: 7, count: page) + [UInt8](repeating: 0, count: page)
      + [UInt8](repeating: 7, count: page)
    #expect(bytes == expected)
  }

  @Test("what is put back in a file leaves what is beside it")
  func mending() throws {
    let folder = TemporaryFolder()
    let path = folder.path + "/mended"
    let file = try Files.open(path, O_RDWR | O_CREAT)
    defer { Files.close(file) }
    let before = (0..<10_000).map { UInt8(truncatingIfNeeded: $0 / 7) }
    try Files.write(before, to: file, path, at: 0)
    for range in [100..<200, 4000..<4200, 0..<4096, 8191..<10_000] {
      try Files.repair(
        file, path, with: [UInt8](repeating: 255, count: range.count), at: range.lowerBound)
      var expected = before
      expected.replaceSubrange(range, with: repeatElement(255, count: range.count))
      #expect(try Files.read(file, path, at: 0, count: 20_000) == expected)
      try Files.repair(file, path, with: Array(before[range]), at: range.lowerBound)
    }
    #expect(try Files.read(file, path, at: 0, count: 20_000) == before)
  }

  @Test("a group whose snapshot is lost has lost its state, though the log has nothing of it")
  func lostSnapshot() throws {
    try fixture.write([[(1, 1, 9)]])
    let folder = try fixture.open()
    folder.superblock.content.groups[0].last = 1000
    try folder.superblock.storeNow()
    folder.close()
    let lost = try fixture.recover().groups[0]
    #expect(lost.isStateLost && lost.isDropped && lost.forgotten == 1000)
    let kept = try fixture.recover(snapshots: [1000, 0]).groups[0]
    #expect(!kept.isStateLost && !kept.isDropped && kept.index.last == 1000)
  }

  @Test("a node that was begun anew goes on from the older snapshot that it was given")
  func begunAnew() throws {
    try fixture.write([[(0, 1, 9), (0, 2, 9)]])
    let writer = try LogWriter(
      fixture.open(), segmentBytes: 64 << 20, [[(1, 1, 9)], [(0, 601, 9), (0, 602, 9)]])
    writer.log.append(dropOf: 0, through: 1000)
    writer.log.flush()
    writer.droppedThen = { log in
      log.installed(group: 0, through: 600)
      writer.reactor.schedule(after: .zero) { log.flush() }
    }
    try writer.run()
    writer.log.stop()
    let group = try fixture.recover(snapshots: [600, 0]).groups[0]
    #expect(!group.isStateLost && !group.isDropped)
    #expect(group.index.base == 600 && group.index.last == 602 && group.forgotten == 1000)
  }
}
