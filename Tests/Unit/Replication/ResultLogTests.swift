import CycladesPaxos
import Testing

@testable import CycladesReplication

@Suite("Results and digests of states")
struct ResultLogTests {
  private let folder = TemporaryFolder()

  @Test("appended bytes are in the file at once, across mappings and after reopening")
  func appending() throws {
    let path = folder.path + "/results"
    var expected: [UInt8] = []
    func append(_ sizes: [Int]) throws {
      var file = try AppendFile(path, byteCount: expected.count)
      for size in sizes {
        let bytes = [UInt8](repeating: UInt8(1 + size % 251), count: size)
        try file.append(bytes.rawSpan)
        expected += bytes
        let isWritten = try Array(Files.contents(of: path).prefix(expected.count)) == expected
        #expect(isWritten)
      }
    }
    try append([48, AppendFile.windowBytes - 48, 7])
    #expect(try Files.size(of: path) == expected.count)
    try append([48, AppendFile.windowBytes, 9])
    #expect(try Files.size(of: path) == expected.count)
  }

  @Test("a file system that copies on write is mapped only while it has space")
  func copyOnWrite() throws {
    let path = folder.path + "/results"
    var file = try AppendFile(path, byteCount: 0, overwritesInPlace: false)
    let window = AppendFile.windowBytes
    var expected: [UInt8] = []
    // A mapping allocates its whole window.
    let steps = [
      (true, 48, 48), (false, window - 48, window), (true, 48, window + 48),
      (false, 48, 2 * window),
    ]
    for (step, (isShort, size, fileSize)) in steps.enumerated() {
      let bytes = [UInt8](repeating: UInt8(step + 1), count: size)
      file.noteSpace(isShort: isShort)
      try file.append(bytes.rawSpan)
      expected += bytes
      #expect(try Files.size(of: path) == fileSize)
    }
    let isWritten = try Files.contents(of: path).starts(with: expected)
    #expect(isWritten)
  }

  /// Changes a state of 10,000 bytes with entries of 100 commands, and counts its digests.
  private func digests(_ schedule: inout StateDigestSchedule, entries: Slot, gap: UInt64) -> Int {
    (1...entries).count { slot in
      let isDue = schedule.noteChange(
        in: 0, slot: slot, commandCount: 100, byteCount: 10_000, now: slot * gap)
      if isDue { schedule.charge(10_000, now: slot * gap) }
      return isDue
    }
  }

  @Test("a busy host digests by its work, however long that takes", arguments: [1000, 40_000_000])
  func busy(gap: UInt64) {
    var schedule = StateDigestSchedule(groupCount: 2)
    // The first 26 are paid by the credit that a host starts with.
    #expect((44...47).contains(digests(&schedule, entries: 2000, gap: gap)))
    #expect(schedule.nextIdle(now: 2000 * gap + 1) == nil)
    #expect(schedule.nextIdle(now: 2000 * gap + 60_000_000)?.slot == 2000)
    #expect(schedule.nextIdle(now: 2000 * gap + 70_000_000) == nil)
  }

  @Test("a host that is mostly idle digests every entry")
  func idle() {
    var schedule = StateDigestSchedule(groupCount: 1)
    #expect(digests(&schedule, entries: 500, gap: 100_000_000) == 500)
  }
}
