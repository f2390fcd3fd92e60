import CycladesState
import Synchronization

/// Writes the `Delta` from a committed state to the current one. It changes neither.
struct DeltaWriter {
  struct TooLarge: Error {}

  private let root: CommittedValue
  private var topLevel: BaseFinder
  private let dropped: Set<String>?
  private let byteCountMax: Int
  /// Stale entries are rewritten while the delta is smaller than this.
  private let migrationBytesMax: Int
  /// Of the value or collection that is being written; see `Lineage.path`.
  private var path: [Int] = []
  private var newPaths: [(lineage: Lineage?, path: [Int])] = []
  private var hasMoves = false
  /// Grows with everything that the replicas must hear of.
  private var changeCount = 0

  /// How many stale entries are rewritten.
  enum Migration { case none, part, all }

  init(
    from root: CommittedValue, dropping dropped: Set<String>?, byteCountMax: Int,
    _ migration: Migration
  ) {
    self.root = root
    topLevel = BaseFinder(root.collections)
    self.dropped = dropped
    self.byteCountMax = byteCountMax
    migrationBytesMax =
      switch migration {
      case .none: 0
      case .part: min(byteCountMax / 2, 4 << 20)
      case .all: .max
      }
    path.reserveCapacity(4)
  }

  /// The delta is `nil` if it would change nothing.
  mutating func delta(to bytes: RawSpan, _ collections: [any ReferableCollection]) throws
    -> (bytes: SmallBytes?, collections: [CommittedCollection])
  {
    try FastEncoder.lend { output in
      let written = try write(bytes, collections, over: root, to: &output)
      // A collection that was moved brings levels that were not visited.
      try Self.check(depth: CommittedValue(collections: written).height)
      if changeCount == 0 { return (nil, written) }
      output.append(zigzag: hasMoves ? 1 : 0)
      guard output.byteCount <= byteCountMax else { throw TooLarge() }
      return (output.withBytes { SmallBytes(copying: $0) }, written)
    }
  }

  private static func check(depth: Int) throws {
    guard depth > StoredState.depthMax else { return }
    throw StateCodingError("durable collections are nested more than \(StoredState.depthMax) deep")
  }

  /// To be called once the delta is accepted.
  func notePaths() { for (lineage, path) in newPaths { lineage?.path.withLock { $0 = path } } }

  private mutating func write(
    _ bytes: RawSpan, _ collections: [any ReferableCollection], over old: CommittedValue?,
    to output: inout FastEncoder
  ) throws -> [CommittedCollection] {
    let keepsBytes =
      old?.isStale == false && old!.collections.count == collections.count
      && old!.bytes.withBytes { $0.hasSameBytes(as: bytes) }
    output.append(zigzag: 2 * (keepsBytes ? -1 : bytes.byteCount) + (collections.isEmpty ? 0 : 1))
    if !keepsBytes {
      guard bytes.byteCount <= byteCountMax - output.byteCount else { throw TooLarge() }
      output.append(bytes)
      changeCount += 1
    }
    if collections.isEmpty { return [] }
    try Self.check(depth: path.count / 2 + 1)
    output.append(zigzag: collections.count)
    var siblings = BaseFinder(old?.collections ?? [])
    return try collections.indices.map { ordinal in
      path.append(ordinal)
      defer { path.removeLast() }
      let collection = collections[ordinal] as! any DurableCollection
      let base = writeBase(of: collection.entries, at: ordinal, &siblings, to: &output)
      return try writeSteps(from: base, to: collection, &output)
    }
  }

  private mutating func writeBase(
    of entries: Entries, at ordinal: Int, _ siblings: inout BaseFinder, to output: inout FastEncoder
  ) -> CommittedCollection {
    let sibling = siblings.closest(to: entries, at: ordinal)
    if sibling == ordinal {
      output.append(zigzag: Delta.Base.same.rawValue)
      return siblings.collections[ordinal]
    }
    changeCount += 1
    newPaths.append((entries.lineage, path))
    if let sibling {
      hasMoves = true
      output.append(zigzag: Delta.Base.sibling.rawValue)
      output.append(zigzag: sibling)
      return siblings.collections[sibling]
    }
    // The noted path may be that of a copy, so the original is first looked for at the top.
    let source =
      topLevel.closest(to: entries, at: 0).map { [$0] }
      ?? entries.lineage?.path.withLock { $0 } ?? []
    guard let base = root.collection(at: source[...]), base.entries.lineage === entries.lineage
    else {
      output.append(zigzag: Delta.Base.empty.rawValue)
      return CommittedCollection()
    }
    hasMoves = true
    for number in [Delta.Base.path.rawValue, source.count] + source {
      output.append(zigzag: number)
    }
    return base
  }

  private mutating func writeSteps<Collection: DurableCollection>(
    from base: CommittedCollection, to collection: Collection, _ output: inout FastEncoder
  ) throws -> CommittedCollection {
    var codec = StateCodec<Collection.Entry>.codable()
    codec.dropped = dropped
    let tree = collection.entries.tree
    var result = base
    result.isVolatile = !ValueSemantics.hold(for: Collection.Entry.self)
    var steps = StepWriter()

    func set(_ slot: Int, _ leaf: SlotTree.Leaf) throws {
      path.append(slot)
      defer { path.removeLast() }
      let entry = collection.entries.value(of: leaf, as: Collection.Entry.self)
      var old = base.value(at: slot)
      // A stale entry that is visited only because it is volatile waits for its turn.
      let defersMigration =
        old?.isStale == true && old!.collections.isEmpty && output.byteCount >= migrationBytesMax
      if defersMigration { old?.isStale = false }
      let before = (steps: steps, byteCount: output.byteCount, changeCount: changeCount)
      steps.set(slot, &output)
      try codec.withBytes(of: entry, referring: .durable) { bytes, inner in
        var value = CommittedValue()
        value.collections = try write(bytes, inner, over: old, to: &output)
        if changeCount == before.changeCount {
          value.isStale = defersMigration
          steps = before.steps
          output.truncate(to: before.byteCount)
        } else if !codec.isLossless {
          try codec.checkReadable(
            entry, encoded: bytes, referringTo: inner, previous: bytes.extracting(first: 0))
          try Collection.checkKey(of: entry)
        }
        result.subtract(slot)
        result.add(leaf, at: slot, bytes, value)
      }
    }

    func revisit(_ slot: Int) throws {
      if let leaf = tree[slot], leaf === base.entries.tree[slot] { try set(slot, leaf) }
    }

    try tree.forEachDifference(from: base.entries.tree) { slot, leaf in
      if let leaf { return try set(slot, leaf) }
      steps.remove(slot, &output)
      result.subtract(slot)
      changeCount += 1
    }
    if base.isVolatile { try tree.forEachLeaf { slot, _ in try revisit(slot) } }
    var next = base.isVolatile ? nil : base.stale.firstSlot()
    while let slot = next, output.byteCount < migrationBytesMax {
      try revisit(slot)
      next = base.stale.firstSlot(from: slot + 1)
    }
    steps.end(&output)
    result.entries = collection.entries
    return result
  }
}

/// Writes the steps of one collection, and joins consecutive removals.
private struct StepWriter {
  private var lastSlot = 0
  private var removed = 0..<0

  mutating func set(_ slot: Int, _ output: inout FastEncoder) {
    flush(&output)
    begin(.set, at: slot, &output)
  }

  mutating func remove(_ slot: Int, _ output: inout FastEncoder) {
    if slot != removed.upperBound { flush(&output) }
    removed = (removed.first ?? slot)..<slot + 1
  }

  mutating func end(_ output: inout FastEncoder) {
    flush(&output)
    begin(.end, at: lastSlot, &output)
  }

  private mutating func flush(_ output: inout FastEncoder) {
    guard let first = removed.first else { return }
    begin(.remove, at: first, &output)
    output.append(zigzag: removed.count)
    removed = 0..<0
  }

  private mutating func begin(_ step: Delta.Step, at slot: Int, _ output: inout FastEncoder) {
    output.append(zigzag: 4 * (slot - lastSlot) + step.rawValue)
    lastSlot = slot
  }
}
