/// The FIFO queue of pops that wait for one key.
///
/// Thousands may wait for one key and leave together. So a removal leaves a gap, and the gaps are
/// compacted once they outnumber the waiters.
struct WaitQueue {
  private var places: [(number: UInt64, pop: BlockedPop?)] = []
  /// The index of the first waiter; only gaps precede it.
  private var head = 0
  private(set) var count = 0

  /// The longest waiter.
  var first: BlockedPop? { count == 0 ? nil : places[head].pop }

  /// All waiters, in order.
  var pops: [BlockedPop] { places[head...].compactMap(\.pop) }

  /// The longest waiters without an attempt in flight.
  func idle(atMost count: Int) -> [BlockedPop] {
    var found: [BlockedPop] = []
    for case (_, let pop?) in places[head...] where !pop.isInFlight {
      if found.count == count { break }
      found.append(pop)
    }
    return found
  }

  /// Appends a pop, whose number must be the highest.
  mutating func append(_ pop: BlockedPop) {
    precondition(
      places.last.map { $0.number < pop.number } ?? true, "pops are appended in arrival order")
    places.append((pop.number, pop))
    count += 1
  }

  /// Removes a pop, if it is queued.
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
