/// Pops that wait for one key, those that wait longest first.
///
/// Thousands may wait for the same, and leave together. So who leaves from the middle leaves a gap, and gaps
/// go when they are as many as those who wait.
struct WaitQueue {
  private var places: [(number: UInt64, pop: BlockedPop?)] = []
  /// Gaps before it are forgotten soon.
  private var head = 0
  private(set) var count = 0

  /// Who waits longest.
  var first: BlockedPop? { count == 0 ? nil : places[head].pop }

  /// All who wait, in order.
  var pops: [BlockedPop] { places[head...].compactMap(\.pop) }

  /// Puts a pop behind the others, whose numbers are lower.
  mutating func append(_ pop: BlockedPop) {
    precondition(places.last.map { $0.number < pop.number } ?? true, "who comes last waits last")
    places.append((pop.number, pop))
    count += 1
  }

  /// Takes a pop out, if it is there.
  ///
  /// - Complexity: O(log *n*), amortised.
  mutating func remove(_ pop: BlockedPop) {
    var (low, high) = (head, places.count)
    while low < high {
      let middle = (low + high) / 2
      if places[middle].number < pop.number { low = middle + 1 } else { high = middle }
    }
    guard low < places.count, places[low].pop === pop else { return }
    places[low].pop = nil
    count -= 1
    while head < places.count, places[head].pop == nil { head += 1 }
    if places.count > 2 * count + 8 {
      places.removeAll { $0.pop == nil }
      head = 0
    }
  }
}
