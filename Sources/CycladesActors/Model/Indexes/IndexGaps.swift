import CycladesReplication
import CycladesState
import DequeModule

/// The ranges of a replica's index rows in which searches have found only removed ones. Later searches
/// skip them, so a queue's first page does not step over all that has passed through it.
///
/// Each replica has its own, and stores none. Unchecked: copies of the shard share it, but only the
/// replica's reactor uses it.
final class IndexGaps: @unchecked Sendable {
  /// Since the last `IndexSweeper` has looked.
  var removalCount = 0
  /// In ascending order, and apart from each other.
  private var gaps: [DeadRange] = []
  private var searchCount = 0
  /// The latest of the rows that were inserted during searches, and the number of all.
  private var insertions = Deque<[UInt8]>()
  private var insertionCount = 0

  private static let countMax = 256
  private static let insertionsMax = 4096

  private static func precedes(_ a: [UInt8], _ b: [UInt8]) -> Bool {
    a.rawSpan.precedes(key: b.rawSpan)
  }

  /// The position of the first gap that ends after a key.
  private func position(after key: [UInt8]) -> Int {
    var range = gaps.indices
    while !range.isEmpty {
      let middle = range.lowerBound + range.count / 2
      range =
        Self.precedes(key, gaps[middle].upper)
        ? range.lowerBound..<middle : middle + 1..<range.upperBound
    }
    return range.lowerBound
  }

  func noteInsertion(of key: [UInt8]) {
    if !gaps.isEmpty { split(at: key) }
    guard searchCount > 0 else { return }
    insertions.append(key)
    insertionCount += 1
    if insertions.count > Self.insertionsMax { insertions.removeFirst() }
  }

  private func split(at key: [UInt8]) {
    let index = position(after: key)
    guard index < gaps.count, !Self.precedes(key, gaps[index].lower) else { return }
    if Self.precedes(gaps[index].last, key) { return gaps[index].upper = key }
    if Self.precedes(key, gaps[index].first) { return gaps[index].lower = key + [0] }
    gaps[index].count /= 2
    var (below, above) = (gaps[index], gaps[index])
    (below.upper, below.last) = (key, key)
    (above.lower, above.first) = (key + [0], key)
    gaps.replaceSubrange(
      index...index,
      with: [below, above].filter {
        $0.count >= RunRange.deadCountMin && Self.precedes($0.lower, $0.upper)
      })
    evict()
  }

  private func evict() {
    guard gaps.count > Self.countMax else { return }
    gaps.remove(at: gaps.indices.min { gaps[$0].count < gaps[$1].count }!)
  }

  /// Divides a range into the part that a scan must read first, and what is left after the next gap.
  func divide(_ range: KeyRange) -> (first: KeyRange, rest: KeyRange?) {
    let inside = gaps[position(after: range.lower)...].prefix {
      Self.precedes($0.lower, range.upper)
    }
    guard !range.isEmpty, let gap = range.isDescending ? inside.last : inside.first else {
      return (range, nil)
    }
    var (below, above) = (range, range)
    below.upper = gap.lower
    above.lower = gap.upper
    let (first, rest) = range.isDescending ? (above, below) : (below, above)
    return first.isEmpty ? divide(rest) : (first, rest.isEmpty ? nil : rest)
  }

  /// Returns a function that ends the search, and takes what it has found.
  func beginSearch() -> ([DeadRange]) -> Void {
    searchCount += 1
    return { [self, start = insertionCount] found in
      let missed = insertionCount - start
      if !found.isEmpty, missed <= insertions.count {
        for gap in found { add(gap) }
        for key in insertions.suffix(missed) { split(at: key) }
      }
      searchCount -= 1
      if searchCount == 0 { insertions.removeAll() }
    }
  }

  private func add(_ new: DeadRange) {
    var start = position(after: new.lower)
    if start > 0, gaps[start - 1].upper == new.lower { start -= 1 }
    let touched = gaps[start...].prefix { !Self.precedes(new.upper, $0.lower) }
    guard !touched.isEmpty || new.count >= RunRange.deadCountMin else { return }
    var joined = new
    for gap in touched {
      if Self.precedes(gap.lower, joined.lower) { joined.lower = gap.lower }
      if Self.precedes(gap.first, joined.first) { joined.first = gap.first }
      if Self.precedes(joined.last, gap.last) { joined.last = gap.last }
      if Self.precedes(joined.upper, gap.upper) { joined.upper = gap.upper }
      joined.count += gap.count
    }
    gaps.replaceSubrange(start..<start + touched.count, with: [joined])
    evict()
  }
}
