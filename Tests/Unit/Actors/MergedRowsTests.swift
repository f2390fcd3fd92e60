import CycladesPaxos
import CycladesReplication
import Testing

@testable import CycladesActors

@Suite struct MergedRowsTests {
  private func search(_ shard: [[UInt8]], in range: KeyRange, countMax: Int)
    -> (rows: [[UInt8]], rest: KeyRange?)
  {
    let rows = Array(shard.filter(range.contains).sorted(by: range.reaches).prefix(countMax))
    guard rows.count == countMax else { return (rows, nil) }
    var rest = range
    rest.skip(through: rows[countMax - 1])
    return (rows, rest)
  }

  @Test(arguments: 1...200 as ClosedRange<UInt64>) func pagesHaveEachRowOnceAndInOrder(seed: UInt64)
  {
    var random = SplitMix(seed: seed)
    var shards = [[[UInt8]]](repeating: [], count: .random(in: 1...8, using: &random))
    // With keys that follow each other directly, as the bounds of a range do.
    for number in 0..<90 as Range<UInt8> {
      let key: [UInt8] = [number / 3] + repeatElement(0, count: Int(number % 3))
      shards[.random(in: shards.indices, using: &random)].append(key)
    }
    let whole = KeyRange(from: [2], before: [27, 0], isDescending: .random(using: &random))
    let totalMax = seed.isMultiple(of: 4) ? nil : Int.random(in: 1...20, using: &random)
    var (rows, rest) = ([[UInt8]](), Optional(whole))
    for _ in 0..<200 {
      guard let range = rest else { break }
      var merged = MergedRows(range, countMax: totalMax)
      // A search that reads from disk ends after those that began later.
      var slow: [(rows: [[UInt8]], rest: KeyRange?)] = []
      for shard in shards {
        let page = search(shard, in: merged.covered, countMax: .random(in: 1...9, using: &random))
        if .random(using: &random) {
          slow.append(page)
        } else {
          merged.add(page.rows, leaving: page.rest)
        }
      }
      for page in slow { merged.add(page.rows, leaving: page.rest) }
      #expect(merged.rows.count <= totalMax ?? .max)
      rows += merged.rows
      rest = merged.rest
    }
    #expect(rest == nil)
    #expect(rows == shards.joined().filter(whole.contains).sorted(by: whole.reaches))
  }
}
