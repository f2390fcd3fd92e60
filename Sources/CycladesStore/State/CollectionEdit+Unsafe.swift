internal import CCycladesTable

/// Removal of many items at once.
///
/// Removing a million items one by one would stall a shard for seconds. If most items go, the rest
/// are copied into a new tree, and the old one is freed lazily, like that of a deleted key.
extension CollectionEdit {
  /// Trims a list to a range of ranks.
  func keep(_ ranks: Range<Int>) {
    remove(range: ranks.upperBound..<count)
    remove(range: 0..<ranks.lowerBound)
  }

  /// Removes consecutive items of a list or a stream.
  func remove(range: Range<Int>) {
    if range.count == 1 { return remove(at: range.lowerBound) }
    unsafe cyc_tree_remove_range(
      trees, UInt64(range.lowerBound), UInt64(range.upperBound), cyc_table_garbage(table))
  }

  /// Removes the pending entries of a stream's consumer, given their ranks in its own section.
  func removePending(owned ranks: Range<Int>, _ group: [UInt8]) {
    let prefix = StreamKey.pending(group)
    unsafe cyc_tree_remove_indexed(
      trees, UInt64(ranks.lowerBound), UInt64(ranks.upperBound), prefix, UInt32(prefix.count),
      UInt32(MemoryLayout<StreamID>.size), cyc_table_garbage(table))
  }

  /// Removes the items of a list, hash or set at some ranks, which are in ascending order.
  func remove(at ranks: some BidirectionalCollection<Int>) {
    guard isMost(ranks.count) else {
      // Backwards, so that the remaining ranks stay valid.
      for rank in ranks.reversed() { remove(at: rank) }
      return
    }
    var (kept, start) = ([Range<Int>](), 0)
    for rank in ranks {
      if start < rank { kept.append(start..<rank) }
      start = rank + 1
    }
    kept.append(start..<count)
    rebuild(keeping: kept)
  }

  /// Removes a range of ranks in score order.
  func removeOrdered(at ranks: Range<Int>) {
    // One pass over all members is faster than a lookup for each twentieth.
    guard ranks.count > 16, ranks.count > count / 20 else {
      for rank in ranks.reversed() { removeOrdered(at: rank) }
      return
    }
    unsafe cyc_tree_remove_scores(
      trees, UInt64(ranks.lowerBound), UInt64(ranks.upperBound), cyc_table_garbage(table))
  }

  /// Whether removing so many items makes it cheaper to rebuild the tree.
  private func isMost(_ removed: Int) -> Bool { removed > 16 && removed > count / 2 }

  private func rebuild(keeping ranges: some Sequence<Range<Int>>) {
    unsafe take(ranges, of: trees) { item in
      var key = unsafe cyc_tree_key()
      unsafe key.tail = item.key
      unsafe key.tail_length = item.key_length
      unsafe cyc_tree_insert(trees, trees.pointee.count, &key, item.value, item.value_length)
    }
  }

  /// Empties a tree, and visits its former items in some ranges of ranks.
  private func take(
    _ ranges: some Sequence<Range<Int>>, of tree: UnsafeMutablePointer<cyc_tree>,
    _ visit: (cyc_tree_item) -> Void
  ) {
    let garbage = unsafe cyc_table_garbage(table)
    var old = unsafe cyc_tree_share(tree)
    unsafe cyc_tree_drop(tree, garbage)
    unsafe withUnsafeMutablePointer(to: &old) { old in
      for range in ranges {
        var iterator = unsafe cyc_tree_iterate(old, UInt64(range.lowerBound))
        var item = unsafe cyc_tree_item()
        for _ in range where unsafe cyc_tree_next(&iterator, &item) { unsafe visit(item) }
      }
      unsafe cyc_tree_drop(old, garbage)
    }
  }
}
