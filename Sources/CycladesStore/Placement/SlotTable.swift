/// Maps hash slots to shards.
///
/// Initially slot *x* belongs to shard `x·G/16384` of *G*, rounded down. Each shard has one
/// contiguous range, so the topology is *G* ranges and not thousands. A ``Split`` gives the upper
/// part of a range to an empty shard, so ranges stay contiguous.
public struct SlotTable: Sendable, Equatable {
  /// A migration of slots from one shard to another.
  public struct Split: Sendable, Equatable {
    /// The shard that is split.
    public var source: Int
    /// The shard that gets its slots from ``slot`` on; a spare one until then.
    public var target: Int
    /// The first slot that changes hands.
    public var slot: Int
    /// The number of splits that had been cancelled when this one began. It distinguishes this
    /// split from a cancelled one with the same source or target.
    public var round: UInt32 = 0
    /// Whether the target owns the slots. Until then the source does.
    public var isDone = false
    /// Whether the split is to be rolled back, unless the target owns the slots by then.
    public var isCancelled = false

    /// Whether both describe the same split, whatever their progress.
    package func isSame(as other: Split) -> Bool { (target, round) == (other.target, other.round) }
  }

  /// The number of shards that the cluster began with.
  public let foundingCount: Int
  /// The splits, in the order in which they began.
  public let splits: [Split]
  /// By shard.
  private var ranges: [Int: Range<Int>] = [:]
  /// By slot: its owner now, and its owner once all splits are done. Both are empty before the
  /// first split, when computing the owner is faster.
  private var owners: [UInt16] = []
  private var futureOwners: [UInt16] = []

  /// The table of a cluster that began with so many shards, and was split since.
  ///
  /// - Precondition: every split concerns slots of its source, and a target without any.
  public init(foundingCount: Int, splits: [Split] = []) {
    self.foundingCount = foundingCount
    self.splits = splits
    for shard in 0..<foundingCount {
      ranges[shard] =
        Self.firstSlot(
          of: shard, of: foundingCount)..<Self.firstSlot(
          of: shard + 1, of: foundingCount)
    }
    guard !splits.isEmpty else { return }
    owners = (0..<KeySlot.count).map { UInt16($0 * foundingCount / KeySlot.count) }
    futureOwners = owners
    for split in splits {
      for slot in split.slot..<KeySlot.count where Int(futureOwners[slot]) == split.source {
        futureOwners[slot] = UInt16(split.target)
        if split.isDone { owners[slot] = UInt16(split.target) }
      }
      guard split.isDone, let range = ranges[split.source] else { continue }
      precondition(range.contains(split.slot) && ranges[split.target] == nil, "no such split")
      ranges[split.source] = range.lowerBound..<split.slot
      ranges[split.target] = split.slot..<range.upperBound
    }
  }

  /// The shards that have slots, in the order of these.
  public var shards: [Int] {
    ranges.keys.sorted { ranges[$0]!.lowerBound < ranges[$1]!.lowerBound }
  }

  /// The shard that has a slot.
  public func shard(of slot: KeySlot) -> Int {
    owners.isEmpty
      ? Int(slot.rawValue) * foundingCount / KeySlot.count : Int(owners[Int(slot.rawValue)])
  }

  /// The shard that has a key.
  public func shard(of key: RawSpan) -> Int { shard(of: KeySlot(key)) }

  /// The shard that has a slot when all splits that were begun are done.
  func futureOwner(of slot: KeySlot) -> Int {
    futureOwners.isEmpty ? shard(of: slot) : Int(futureOwners[Int(slot.rawValue)])
  }

  /// The slots of a shard; none of a spare one.
  public func slots(of shard: Int) -> Range<Int> { ranges[shard] ?? 0..<0 }

  /// Whether a shard has given slots away.
  public func isCut(_ shard: Int) -> Bool { splits.contains { $0.isDone && $0.source == shard } }

  /// The end of a shard's slots if it has given some away; otherwise `nil`.
  package func cut(of shard: Int) -> Int? { isCut(shard) ? slots(of: shard).upperBound : nil }

  /// The split of a shard that is under way, if one is.
  package func split(of shard: Int) -> Split? { splits.first { !$0.isDone && $0.source == shard } }

  /// The split that would halve a shard's slots, with the first spare shard as its target.
  ///
  /// - Parameters:
  ///   - shard: the shard to split.
  ///   - spares: the numbers of the shards that began without slots.
  /// - Throws: ``StoreError`` of code ``StoreError/Code-swift.struct/badPlacement``.
  public func halving(_ shard: Int, spares: Range<Int>) throws(StoreError) -> Split {
    guard let range = ranges[shard] else {
      throw StoreError(.badPlacement, "shard \(shard) does not exist or has no slots")
    }
    guard split(of: shard) == nil else {
      throw StoreError(.badPlacement, "shard \(shard) is being split already")
    }
    guard range.count > 1 else {
      throw StoreError(.badPlacement, "shard \(shard) has only one slot, so it cannot be split")
    }
    guard let spare = spares.first(where: { spare in !splits.contains { $0.target == spare } })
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
