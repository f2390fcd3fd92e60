import CycladesStateMachine
import Glibc
import Testing

@testable import CycladesStore

@Suite("Writes far beyond a string's end")
struct FarWriteTests {
  private static let key: [UInt8] = [1]

  @Test(
    "the gap reads as zeros, and has the digest of written ones",
    arguments: [(0, 8191), (0, 8192), (4095, 12_288), (4096, 12_289), (5000, 300_000)])
  func gap(length: Int, offset: Int) {
    var table = Table(seed: 1)
    var whole = Table(seed: 1)
    var value = [UInt8](repeating: 7, count: length)
    // Leaves other bytes where the gap will be.
    table.put(Self.key.rawSpan, [UInt8](repeating: 9, count: offset).rawSpan, deadline: nil)
    table.put(Self.key.rawSpan, value.rawSpan, deadline: nil)
    table.write(Self.key.rawSpan, at: offset, 1)
    value += [UInt8](repeating: 0, count: offset - length) + [1]
    whole.put(Self.key.rawSpan, value.rawSpan, deadline: nil)
    let key = Self.key.rawSpan
    var written: [UInt8] = []
    if let entry = table.find(key) { written = copy(entry.value) }
    let (digest, expected) = (table.digest, whole.digest)
    #expect(written == value && digest == expected)
  }

  @Test("the gap's pages are not touched")
  func pageFaults() {
    func faults() -> Int {
      var usage = rusage()
      let thisThread = __rusage_who_t(1)  // RUSAGE_THREAD
      unsafe getrusage(thisThread, &usage)
      return usage.ru_minflt
    }
    var table = Table(seed: 1)
    let (before, pageCount) = (faults(), 10_000)
    table.write(Self.key.rawSpan, at: pageCount * 4096, 1)
    #expect(faults() - before < pageCount / 2)
  }
}
