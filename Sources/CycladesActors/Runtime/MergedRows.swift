import CycladesReplication

/// The first rows of a range in several shards, as far as the searches of all of them have come.
struct MergedRows {
  /// In the order of the scan.
  private(set) var rows: [[UInt8]] = []
  /// The part of the range that is not left for the next page. Further shards are searched only there.
  private(set) var covered: KeyRange
  /// `nil` if all of the range is covered.
  private(set) var rest: KeyRange?
  private let range: KeyRange
  private let countMax: Int

  init(_ range: KeyRange, countMax: Int?) {
    self.range = range
    self.countMax = max(1, countMax ?? .max)
    covered = range
  }

  /// Adds a shard's rows, and what its search has left of `covered` or of a larger part.
  mutating func add(_ found: [[UInt8]], leaving left: KeyRange?) {
    if let left { end(before: left) }
    var position = 0
    for row in found {
      guard position <= countMax, covered.contains(row) else { break }
      position = self.position(of: row, from: position)
      rows.insert(row, at: position)
      position += 1
    }
    guard rows.count > countMax else { return }
    var left = range
    left.skip(through: rows[countMax - 1])
    end(before: left)
  }

  private func position(of row: [UInt8], from start: Int) -> Int {
    var (low, high) = (start, rows.count)
    while low < high {
      let middle = (low + high) / 2
      if range.reaches(rows[middle], before: row) { low = middle + 1 } else { high = middle }
    }
    return low
  }

  private mutating func end(before left: KeyRange) {
    guard rest.map(left.begins(before:)) ?? true else { return }
    var next = range
    if range.isDescending {
      next.upper = left.upper
      covered.lower = left.upper
    } else {
      next.lower = left.lower
      covered.upper = left.lower
    }
    rest = next
    while let last = rows.last, !covered.contains(last) { rows.removeLast() }
  }
}
