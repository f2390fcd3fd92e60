/// An insertion-ordered set of the groups that have work, so that the cost of each loop iteration
/// and tick does not grow with the number of idle groups.
struct WorkList {
  private(set) var groups: [Int] = []
  private var isListed: [Bool]

  init(groupCount: Int) { isListed = Array(repeating: false, count: groupCount) }

  mutating func addGroup() { isListed.append(false) }

  mutating func insert(_ group: Int) {
    guard !isListed[group] else { return }
    isListed[group] = true
    groups.append(group)
  }

  /// Keeps the groups that still need attention.
  mutating func keep(where needsAttention: (Int) -> Bool) {
    var kept = 0
    // By index, because iterating over the array would copy it at the first write.
    for place in groups.indices {
      let group = groups[place]
      if needsAttention(group) {
        groups[kept] = group
        kept += 1
      } else {
        isListed[group] = false
      }
    }
    groups.removeSubrange(kept...)
  }
}
