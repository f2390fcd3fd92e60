/// Maps hash slots to shards.
///
/// Initially slot *x* belongs to shard `x·G/16384` of *G*, rounded down. Each shard has one
/// contiguous range, so the topology is *G* ranges and not thousands. A ``Split`` gives the upper
/// part of a range to an empty shard, and a merge joins two neighbours, so ranges stay contiguous.
package struct SlotTable: Sendable, Equatable {
  /// A migration of slots from one shard to another.
  package struct Split: Sendable, Equatable {
    /// The shard that is split.
    package var source: Int
    /// The shard that gets its slots from ``slot`` on; a spare one until then.
    package var target: Int
    /// The first slot that changes hands.
    package var slot: Int
    /// The number of splits that had been cancelled, and of merges, when this one began. It distinguishes this
    /// split from a cancelled one with the same source or target.
    package var round: UInt32 = 0
    /// Whether the target owns the slots. Until then the source does.
    package var isDone = false
    /// Whether the split is to be rolled back, unless the target owns the slots by then.
    package var isCancelled = false

    /// Whether both describe the same split, whatever their progress.
    package func isSame(as other: Split) -> Bool { (target, round) == (other.target, other.round) }
  }

  /// The slots of a shard, which reach to the start of the next range.
  struct OwnedRange: Equatable {
    var shard: Int
    var start: Int
    var isCut = false
  }

  /// The number of shards that the cluster began with.
  package let foundingCount: Int
  /// The splits, in the order in which they began. Once shards have been automatic, finished ones are dropped.
  package let splits: [Split]
  /// The patterns of `--keep-together`. Keys that match are in the shard of slot 0.
  package var keptPatterns: [[UInt8]] = []
  /// The shards that have slots, in the order of these.
  package private(set) var shards: [Int] = []
  private let base: [OwnedRange]
  private var cutShards: Set<Int> = []
  /// By shard.
  private var ranges: [Int: Range<Int>] = [:]
  /// By slot: its owner now, and its owner once all splits are done. Both are empty before the
  /// first split, when computing the owner is faster.
  private var owners: [UInt16] = []
  private var futureOwners: [UInt16] = []

  /// The table of a cluster that began with so many shards, and was split since.
  ///
  /// - Precondition: every split concerns slots of its source, and a target without any.
  package init(foundingCount: Int, splits: [Split] = []) {
    self.init(foundingCount: foundingCount, base: [], splits: splits)
  }

  /// - Parameter base: the ranges before the splits, in order; none for those of a new cluster.
  init(foundingCount: Int, base: [OwnedRange], splits: [Split]) {
    (self.foundingCount, self.base, self.splits) = (foundingCount, base, splits)
    let first =
      base.isEmpty
      ? (0..<foundingCount).map {
        OwnedRange(shard: $0, start: Self.firstSlot(of: $0, of: foundingCount))
      } : base
    for (range, end) in zip(first, first.dropFirst().map(\.start) + [KeySlot.count]) {
      ranges[range.shard] = range.start..<end
      if range.isCut { cutShards.insert(range.shard) }
    }
    for split in splits where split.isDone {
      guard let range = ranges[split.source] else { continue }
      precondition(range.contains(split.slot) && ranges[split.target] == nil, "no such split")
      ranges[split.source] = range.lowerBound..<split.slot
      ranges[split.target] = split.slot..<range.upperBound
      cutShards.insert(split.source)
    }
    shards = ranges.sorted { $0.value.lowerBound < $1.value.lowerBound }.map(\.key)
    if splits.isEmpty, base.isEmpty { return }
    for shard in shards { owners += repeatElement(UInt16(shard), count: ranges[shard]!.count) }
    futureOwners = owners
    for split in splits where !split.isDone {
      for slot in slots(of: split.source) where slot >= split.slot {
        futureOwners[slot] = UInt16(split.target)
      }
    }
  }

  /// The same table with other splits.
  package func with(splits: [Split]) -> SlotTable {
    splits == self.splits
      ? self : SlotTable(foundingCount: foundingCount, base: base, splits: splits)
  }

  /// The ranges that the finished splits have led to.
  var ownedRanges: [OwnedRange] {
    shards.map { OwnedRange(shard: $0, start: slots(of: $0).lowerBound, isCut: isCut($0)) }
  }

  /// Whether one shard has all slots, and is not being split.
  package var isUnsharded: Bool { shards.count == 1 && splits.isEmpty }

  /// The slots that have changed hands since an earlier table, as finished splits.
  package func moves(since earlier: SlotTable) -> [Split] {
    Set((ownedRanges + earlier.ownedRanges).map(\.start)).sorted().compactMap { slot in
      let (source, target) = (
        earlier.shard(of: KeySlot(clamping: slot)), shard(of: KeySlot(clamping: slot))
      )
      return source == target
        ? nil : Split(source: source, target: target, slot: slot, isDone: true)
    }
  }

  /// The shard that has the slots after those of another.
  package func successor(of shard: Int) -> Int? {
    ranges[shard].flatMap {
      $0.upperBound < KeySlot.count ? self.shard(of: KeySlot(clamping: $0.upperBound)) : nil
    }
  }

  /// The shard that has a slot.
  package func shard(of slot: KeySlot) -> Int {
    owners.isEmpty
      ? Int(slot.rawValue) * foundingCount / KeySlot.count : Int(owners[Int(slot.rawValue)])
  }

  /// The shard that has a key.
  package func shard(of key: RawSpan) -> Int { shard(of: slot(of: key)) }

  /// The slot that decides a key's shard.
  package func slot(of key: RawSpan) -> KeySlot { KeySlot(key, keepingTogether: keptPatterns) }

  /// The slot that decides the shard of a request's first key; 0 when it has none.
  package func slot(of command: Command, _ arguments: borrowing Arguments) -> KeySlot {
    var positions = command.keyPositions(of: arguments)
    return positions.next().map { slot(of: arguments[$0]) } ?? KeySlot(clamping: 0)
  }

  /// The shard that has a slot when all splits that were begun are done.
  func futureOwner(of slot: KeySlot) -> Int {
    futureOwners.isEmpty ? shard(of: slot) : Int(futureOwners[Int(slot.rawValue)])
  }

  /// The slots of a shard; none of a spare one.
  package func slots(of shard: Int) -> Range<Int> { ranges[shard] ?? 0..<0 }

  /// Whether a shard has given slots away.
  package func isCut(_ shard: Int) -> Bool { cutShards.contains(shard) }

  /// The end of a shard's slots if it has given some away; otherwise `nil`.
  package func cut(of shard: Int) -> Int? { isCut(shard) ? slots(of: shard).upperBound : nil }

  /// The split of a shard that is under way, if one is.
  package func split(of shard: Int) -> Split? { splits.first { !$0.isDone && $0.source == shard } }

  /// Whether a shard neither has slots nor is getting any.
  package func isSpare(_ shard: Int) -> Bool {
    ranges[shard] == nil && !splits.contains { $0.target == shard }
  }

  /// The split that would halve a shard's slots, with the first spare shard as its target.
  ///
  /// - Parameters:
  ///   - shard: the shard to split.
  ///   - spares: the numbers of the shards that began without slots.
  /// - Throws: ``StoreError`` of code ``StoreError/Code-swift.struct/badPlacement``.
  package func halving(_ shard: Int, spares: Range<Int>) throws(StoreError) -> Split {
    guard let range = ranges[shard] else {
      throw StoreError(.badPlacement, "shard \(shard) does not exist or has no slots")
    }
    guard split(of: shard) == nil else {
      throw StoreError(.badPlacement, "shard \(shard) is being split already")
    }
    guard range.count > 1 else {
      throw StoreError(.badPlacement, "shard \(shard) has only one slot, so it cannot be split")
    }
    guard let spare = spares.first(where: isSpare)
    else {
      throw StoreError(
        .badPlacement,
        spares.isEmpty
          ? "cannot split: the cluster was created without spare shards (--spare-shards)"
          : "cannot split: all \(spares.count) spare shards of the cluster are in use")
    }
    return Split(source: shard, target: spare, slot: range.lowerBound + range.count / 2)
  }

  /// The least slot *x* with `x·G/16384 >= shard`.
  static func firstSlot(of shard: Int, of shardCount: Int) -> Int {
    (shard * KeySlot.count + shardCount - 1) / shardCount
  }
}
