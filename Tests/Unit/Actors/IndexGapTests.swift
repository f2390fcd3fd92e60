import CycladesPaxos
import CycladesReplication
import CycladesState
import Testing

@testable import CycladesActors

@Suite struct IndexGapTests {
  /// The live keys of a range, and the searches that have found them.
  private func scan(_ range: KeyRange, _ table: IndexTable, _ runs: RunSet, _ gaps: IndexGaps)
    throws
    -> (keys: [[UInt8]], deadCount: Int)
  {
    var (keys, deadCount, rest) = ([[UInt8]](), 0, Optional(range))
    while let range = rest {
      let (part, afterGap) = gaps.divide(range)
      var search = table.search(part, in: runs, countMax: 1 << 20, lookahead: 1)
      let learn = gaps.beginSearch()
      try search.finish()
      learn(search.deadRanges)
      keys += search.keys
      deadCount += search.deadRanges.reduce(0) { $0 + $1.count }
      rest = afterGap
    }
    return (keys, deadCount)
  }

  @Test(arguments: 1...12 as ClosedRange<UInt64>) func gapsHideNoRow(seed: UInt64) throws {
    var random = SplitMix(seed: seed)
    var (table, runs, live) = (IndexTable(), RunSet(), Set<Int>())
    let (gaps, name) = (
      IndexGaps(), SmallBytes(Reply.bytes(ActorAddress(type: "T", key: "k").append))
    )
    func entry(_ number: Int) -> [UInt8] { [1, 1, 1, 1, UInt8(number >> 8), UInt8(number & 255)] }
    func row(_ number: Int) -> [UInt8] {
      RowKey.indexed + entry(number) + [KeyRange.groupEnd] + "k".utf8
    }
    func set(_ number: Int, isLive: Bool) throws {
      guard isLive ? live.insert(number).inserted : live.remove(number) != nil else { return }
      let entries = IndexEntries(bytes: SmallBytes(Reply.bytes { $0.append(field: entry(number)) }))
      let change = IndexChange(old: isLive ? .init() : entries, new: isLive ? entries : .init())
      let bytes = Reply.bytes { change.append(name: name, to: &$0) }
      var input = ByteReader(bytes.rawSpan, at: 1)
      try table.applyChange(from: &input, hasRuns: true, gaps: gaps)
    }
    func seal() {
      var rows = RowBuffer(byteCountEstimate: 0)
      table.addBufferedRows(to: &rows)
      runs.seal(rows, at: 0, compacts: false)
      table.emptyBuffer()
    }
    for round in 0..<30 {
      let start = Int.random(in: 0..<600, using: &random)
      for number in start..<start + .random(in: 1..<200, using: &random) {
        try set(number, isLive: round < 6 || round % 5 == 0)
      }
      for _ in 0..<3 { try set(.random(in: 0..<800, using: &random), isLive: true) }
      if round % 3 == 0 { seal() }
      let bounds = (0..<2).map { _ in Int.random(in: 0..<800, using: &random) }.sorted()
      let range = KeyRange(
        from: row(bounds[0]), before: row(bounds[1]), isDescending: round % 2 == 0)
      let expected = live.filter((bounds[0]..<bounds[1]).contains).sorted().map(row)
      #expect(
        try scan(range, table, runs, gaps).keys
          == (range.isDescending ? expected.reversed() : expected))
    }
    for number in 0..<800 { try set(number, isLive: true) }
    seal()
    for number in 0..<790 { try set(number, isLive: false) }
    let all = KeyRange(from: row(0), before: row(800))
    #expect(try scan(all, table, runs, gaps).deadCount > 0)
    let again = try scan(all, table, runs, gaps)
    #expect(again.keys.count == 10 && again.deadCount == 0)
  }

  @Test func aRowThatIsInsertedDuringASearchIsNotHidden() {
    let gaps = IndexGaps()
    let learn = gaps.beginSearch()
    gaps.noteInsertion(of: [5])
    learn([DeadRange(lower: [1], upper: [9], first: [2], last: [8], count: 1000)])
    let (first, rest) = gaps.divide(KeyRange(from: [1], before: [9]))
    #expect(first.lower == [5] && first.upper == [5, 0] && rest == nil)
  }
}
