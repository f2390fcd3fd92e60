// The commands of automatic shards, from cluster version 5:
//
//     auto on 8                    with the number of the map's group
//     auto off
//     divide 3 9 3584 size         as `split`, with a reason. The founders follow if 9 is a new group.
//     merge 3 9                    shard 3 should take over the slots of its successor 9
//     merged 4                     the merge of round 4 is done, and its source is spare
//     unmerged 4                   it will never be
extension ClusterMap {
  static let layoutCommands: Set<Substring> = ["auto", "divide", "merge", "merged", "unmerged"]

  mutating func changeLayout(_ words: [Substring]) throws(StoreError) {
    let numbers = words.dropFirst().compactMap { UInt32($0).map(Int.init) }
    switch (words[0], words.count, numbers.count) {
    case ("auto", 2, 0) where words[1] == "off": layout?.isAutomatic = false
    case ("auto", 3, 1)
    where words[1] == "on" && (plan.shardCount..<ShardLayout.groupsMax).contains(numbers[0]):
      if layout == nil {
        layout = ShardLayout(mapGroup: numbers[0], ranges: table.ownedRanges)
        splits.removeAll(where: \.isDone)
        for shard in 0..<numbers[0] { plan.members[shard] = plan.members(of: shard) }
      }
      layout?.isAutomatic = true
    case ("divide", 5...6, 3):
      let split = SlotTable.Split(
        source: numbers[0], target: numbers[1], slot: numbers[2], round: round)
      try divide(split, reason: words[4], founders: words.dropFirst(5).first ?? "")
    case ("merge", 3, 2):
      guard layout?.isAutomatic == true, table.successor(of: numbers[0]) == numbers[1],
        numbers.allSatisfy(isSettled)
      else {
        throw StoreError(
          .badPlacement, "shards \(numbers[0]) and \(numbers[1]) cannot be merged now")
      }
      layout?.merges.append(ShardLayout.Merge(target: numbers[0], source: numbers[1], round: round))
      round += 1
    case ("merged", 2, 1), ("unmerged", 2, 1):
      guard let merge = layout?.merges.first(where: { $0.round == numbers[0] }) else { return }
      layout?.merges.removeAll { $0 == merge }
      guard words[0] == "merged", let index = table.shards.firstIndex(of: merge.target) else {
        return
      }
      layout?.ranges[index].isCut = false
      layout?.ranges.remove(at: index + 1)
    default: throw StoreError(.badPlacement, "wrong arguments for '\(words[0])'")
    }
  }

  /// Whether a shard has slots, and is neither being split nor merged.
  package func isSettled(_ shard: Int) -> Bool {
    !table.slots(of: shard).isEmpty && table.split(of: shard) == nil
      && layout?.merge(of: shard) == nil
  }

  private mutating func divide(_ split: SlotTable.Split, reason: Substring, founders: Substring)
    throws(StoreError)
  {
    guard var changed = layout, let reason = ShardLayout.Reason(rawValue: String(reason)),
      isSettled(split.source),
      table.slots(of: split.source).dropFirst().contains(split.slot), table.isSpare(split.target)
    else {
      throw StoreError(
        .badPlacement, "shard \(split.source) cannot be split at slot \(split.slot) now")
    }
    if split.target == changed.groupCount, split.target < ShardLayout.groupsMax,
      let founders = ShardLayout.founders(in: founders)
    {
      changed.founders.append(founders)
    }
    guard changed.shards.contains(split.target), ring != nil else {
      throw StoreError(.badPlacement, "shard \(split.target) cannot be created")
    }
    changed.reasons[split.target] = reason
    layout = changed
    plan.members[split.target] = nil
    splits.append(split)
  }

  /// Updates the slot table after a change. A layout takes in the finished splits, so that the map
  /// does not grow with its history.
  mutating func updateTable() {
    table = SlotTable(foundingCount: plan.shardCount, base: layout?.ranges ?? [], splits: splits)
    guard let reasons = layout?.reasons else { return }
    splits.removeAll(where: \.isDone)
    let running = Set(splits.map(\.target))
    layout?.reasons = reasons.filter { running.contains($0.key) }
    layout?.ranges = table.ownedRanges
    table = SlotTable(foundingCount: plan.shardCount, base: table.ownedRanges, splits: splits)
  }
}
