import CCycladesWire
import CycladesPaxos
import CycladesTransport
import Glibc
import Testing

@testable import CycladesReplication

/// Disks write and lose 4 KiB at a time.
@Suite("Physical sectors", .serialized, .timeLimit(.minutes(3)))
struct PhysicalSectorTests {
  private let fixture = LogFixture()
  private var superblock: String { fixture.path + "/" + Superblock.name }

  private func destroy(sector offset: Int, of path: String, with byte: UInt8 = 0) throws {
    let file = try Files.open(path, O_RDWR)
    defer { Files.close(file) }
    let count = min(4096, try Files.size(file, path) - offset)
    try Files.write([UInt8](repeating: byte, count: count), to: file, path, at: offset)
  }

  private func inode(_ path: String) -> UInt {
    var status = stat()
    let result = unsafe stat(path, &status)
    #expect(result == 0)
    return status.st_ino
  }

  @Test("any sector of the log is restored, also when the superblock knows of no write")
  func anySector() throws {
    try fixture.open().close()
    let unmarked = try fixture.contents(superblock)
    // With 3,880 bytes the END prefix spans two sectors. The last write is alone in its segment.
    let sizes = [10, 10, 10, 3880, 10, 9000, 10]
    try fixture.write(
      sizes.indices.map { [(0, Slot($0 + 1), sizes[$0])] }, segmentBytes: 60 << 10)
    for number in 1...2 as ClosedRange<UInt64> {
      let path = fixture.path + "/" + LogSegment.name(number)
      let writes = fixture.writes(try fixture.contents(path))
      #expect(writes.count == (number == 1 ? 6 : 1))
      let content = Array(try fixture.contents(path)[..<writes.last!.upperBound])
      try fixture.overwrite(path, content)
      for sector in stride(from: 0, to: content.count, by: 4096) {
        try fixture.overwrite(superblock, unmarked)
        try destroy(sector: sector, of: path)
        let index = try fixture.recover().groups[0].index
        #expect(index.last == 7 && index.holes.isEmpty, "segment \(number), offset \(sector)")
        try #require(try fixture.contents(path) == content)
      }
    }
  }

  @Test("so is a sector of an entry of many megabytes")
  func largeEntry() throws {
    try fixture.write([[(0, 1, 10), (0, 2, 7 << 20)]])
    let end = fixture.writes(try fixture.contents(fixture.segment))[0].upperBound
    for (sector, byte) in [(0, 0), (4096, 0), (5 << 20, 0xA5), (end - 8192, 0)] {
      try destroy(sector: sector, of: fixture.segment, with: UInt8(byte))
      let recovered = try fixture.recover()
      #expect(recovered.counts[.recordsRepaired] == 1, "offset \(sector)")
      #expect(recovered.groups[0].index.last == 2 && recovered.groups[0].index.holes.isEmpty)
    }
  }

  @Test("no two writes share a sector, after restarts and in recycled segments")
  func aligned() throws {
    var slot: Slot = 0
    for _ in 0..<3 {
      let writer = try LogWriter(
        fixture.open(), segmentBytes: 20 << 10, snapshots: [slot, 0],
        (1...7).map { [(0, slot + Slot($0), 900 * $0)] })
      slot += 7
      writer.afterwards = { log in
        for segment in log.segments {
          let writes = fixture.writes(try! fixture.contents(segment.path))
          #expect(writes.allSatisfy { $0.lowerBound % 4096 == 0 && $0.count % 4096 == 0 })
        }
        log.dropOldest { _ in slot }
        log.flush()
        return log.segments.count > 1
      }
      try writer.run()
      writer.log.stop()
    }
  }

  @Test("a log with 512-byte alignment is read whole and never appended to", arguments: [3, 4])
  func earlierLayout(writes: Int) throws {
    // Four of them end at a multiple of 4 KiB.
    try fixture.writeUnaligned((1...writes).map { [(0, Slot($0), 10)] })
    let before = try fixture.contents(fixture.segment)
    try fixture.write([[(0, Slot(writes + 1), 10)]])
    #expect(try fixture.contents(fixture.segment) == before)
    let recovered = try fixture.recover()
    #expect(recovered.counts.isClean && recovered.groups[0].index.last == Slot(writes + 1))
    #expect(recovered.unalignedThrough == 1)
  }

  @Test("a torn write in such a log is cut off without rewriting the sector that it shares")
  func earlierLayoutTorn() throws {
    try fixture.open().close()
    let unmarked = try fixture.contents(superblock)
    try fixture.writeUnaligned([[(0, 1, 10)], [(0, 2, 2000)]])
    try fixture.overwrite(superblock, unmarked)
    try fixture.overwrite(fixture.segment, Array(try fixture.contents(fixture.segment)[..<1536]))
    let before = inode(fixture.segment)
    #expect(try fixture.recover().counts[.tornWrite] == 1)
    #expect(inode(fixture.segment) != before)
    try fixture.write([[(0, 2, 10)]])
    let recovered = try fixture.recover()
    #expect(recovered.counts.isClean && recovered.groups[0].index[2]?.byteCount == 138)
  }

  /// The bytes that this thread has passed to `write` and its kin.
  private func bytesWritten() throws -> Int {
    let file = try Files.open("/proc/thread-self/io", O_RDONLY)
    defer { Files.close(file) }
    let text = String(decoding: try Files.read(file, "io", at: 0, count: 1024), as: UTF8.self)
    let words = text.split(whereSeparator: \.isWhitespace)
    return try #require(words.firstIndex(of: "wchar:").flatMap { Int(words[$0 + 1]) })
  }

  @Test(
    "a repair writes the damaged sector alone",
    .enabled(if: try Files.exists("/proc/thread-self/io")))
  func repairWrites() throws {
    try fixture.write([[(0, 1, 20_000)]])
    try destroy(sector: 8192, of: fixture.segment)
    let before = try bytesWritten()
    #expect(try fixture.recover().counts[.recordsRepaired] == 1)
    #expect(try bytesWritten() - before == Int(getpagesize()))
  }

  @Test("any sector of the superblock is restored")
  func superblockSector() throws {
    try fixture.write(fixture.tenWrites)
    let content = try fixture.contents(superblock)
    let expected = try fixture.open().superblock.content
    for copy in 0..<Superblock.copies {
      try destroy(sector: copy * content.count / Superblock.copies, of: superblock)
      #expect(try fixture.open().superblock.content == expected)
      #expect(try fixture.contents(superblock) == content)
    }
  }

  /// A file with its parity as earlier versions wrote it, for up to 8 KiB of content.
  private func unpadded(_ content: [UInt8]) -> [UInt8] {
    let copy = content + [UInt8](repeating: 0, count: -content.count & 511)
    var end: [UInt8] = []
    for start in stride(from: 0, to: content.count, by: 4096) {
      let block = Array(content[start..<min(start + 4096, content.count)])
      end += bytes(unsafe cyc_block_checksum(block, block.count, UInt64(start / 4096)))
    }
    end += bytes(UInt64(content.count))
    return copy + copy + end + bytes(WireHeader.checksum(ofBody: end.rawSpan, cluster: 0).low)
  }

  @Test(
    "any sector of a snapshot's file is restored, also of one in the earlier layout once it was read",
    arguments: [
      (300, true), (3000, true), (5000, true), (1, false), (4096, false), (30_000, false),
    ]
  )
  func snapshotSector(length: Int, isEarlierLayout: Bool) throws {
    let folder = fixture.folder.path
    let path = folder + "/file"
    let content = (0..<length).map { UInt8(truncatingIfNeeded: $0 / 3) | 1 }
    var parity = FileParity()
    parity.add(content.rawSpan)
    func renew() throws -> Bool {
      var copy = parity
      return try copy.renew(path, in: folder)
    }
    if isEarlierLayout {
      try fixture.overwrite(path, [0] + unpadded(content).dropFirst())
      #expect(try FileParity.repair(path))
    } else {
      var copy = parity
      try fixture.overwrite(path, content + copy.finish())
    }
    #expect(try !renew(), "it is not damaged")
    let whole = try fixture.contents(path)
    #expect(whole.starts(with: content))
    for sector in stride(from: 0, to: whole.count, by: 4096) {
      try destroy(sector: sector, of: path, with: 0xA5)
      #expect(try sector < length ? FileParity.repair(path) : renew(), "offset \(sector)")
      #expect(try fixture.contents(path) == whole)
    }
  }

  @Test("a sole node keeps what it acknowledged through power cuts that destroy sectors")
  func powerCuts() throws {
    var options = World.Options(seed: 5, hosts: 3)
    options.losesSectors = true
    var limits = HostLimits()
    limits.segmentBytes = 32 << 10
    limits.logBytesTarget = 128 << 10
    let trio = try Trio(options, groups: [[1]], limits: limits)
    for round in 0..<25 {
      for _ in 0..<3 {
        let before = trio.times.count
        trio.submit(padding: 400 * round)
        for _ in 0..<1000 where trio.times.count == before { try trio.run(for: .milliseconds(5)) }
      }
      trio.submit()
      try trio.run(for: .microseconds(10 * round + 1))
      let acknowledged = UInt64(trio.times.count)
      try trio.crash(0, isSilent: true)
      // It applies its last entry only once it leads again.
      try trio.run(for: .seconds(1))
      #expect(trio.hosts[0].leader(of: 0) == 1)
      #expect(trio.hosts[0].logStatus.recovery[.slotUnknown] == 0)
      #expect(try #require(trio.count(0, at: 0)) >= acknowledged)
    }
    #expect(trio.times.count >= 75)
    #expect(trio.world.statistics.lostSectors > 5)
    try trio.stop()
  }

  @Test("lost+found does not make a data folder non-empty", arguments: [1, 2])
  func lostAndFound(reactors: Int) throws {
    try Files.makeFolder(fixture.path + "/lost+found")
    defer { unsafe rmdir(fixture.path + "/lost+found") }
    let address = try SocketAddress(host: "127.0.0.1", port: 1)
    var configuration = HostConfiguration(
      cluster: "log", node: 1, peers: [1: address], peerListen: address, directory: fixture.path,
      groups: [GroupConfiguration(id: 0, members: [1])])
    configuration.share = HostShare(count: reactors)
    try SharedFolder.prepare(configuration)
    configuration.directory = SharedFolder.path(configuration.share, in: fixture.path)
    try DataFolder(configuration).close()
    #expect(try Files.exists(fixture.path + "/lost+found"))
  }
}
