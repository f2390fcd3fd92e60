extension Array {
  /// Removes runs of elements, first long and then ever shorter ones, as long as the rest still
  /// `fails` (delta debugging). Gives up after `attemptsMax` candidates.
  func shrunk(attemptsMax: Int, while fails: ([Element]) -> Bool) -> [Element] {
    var (best, length, attempts) = (self, count, 0)
    while length > 0 {
      let before = best.count
      var start = 0
      while start < best.count, attempts < attemptsMax {
        var candidate = best
        candidate.removeSubrange(start..<Swift.min(start + length, best.count))
        attempts += 1
        if fails(candidate) { best = candidate } else { start += length }
      }
      // Removing one element can make an earlier one needless.
      if length > 1 || best.count == before { length /= 2 }
    }
    return best
  }
}
