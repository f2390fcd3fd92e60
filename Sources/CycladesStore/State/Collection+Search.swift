extension Collection {
  /// The ranks of at most `limit` elements of a list that equal `element`, in the order in which a
  /// search of at most `scanned` elements from one end finds them.
  func ranks(of element: RawSpan, fromRight: Bool, limit: Int, scanned: Int = .max) -> [Int] {
    let scanned = min(count, scanned)
    guard fromRight else { return ranks(of: element, in: 0..<scanned, limit: limit) }
    // Items can only be read forwards, so search growing blocks from the last to the first.
    var (found, end, size) = ([Int](), count, 8)
    while end > count - scanned, found.count < limit {
      let start = max(end - size, count - scanned)
      found += ranks(of: element, in: start..<end, limit: .max).reversed()
      (end, size) = (start, min(2 * size, 1024))
    }
    found.removeLast(max(found.count - limit, 0))
    return found
  }

  private func ranks(of element: RawSpan, in range: Range<Int>, limit: Int) -> [Int] {
    var (found, rank) = ([Int](), range.lowerBound)
    forEach(range) { candidate, _ in
      if candidate.isEqual(to: element) { found.append(rank) }
      rank += 1
      return found.count < limit
    }
    return found
  }
}
