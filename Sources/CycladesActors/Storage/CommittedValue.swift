import CycladesState

/// What an activation knows of a state or an entry that its replicas hold.
struct CommittedValue {
  /// As this release encodes the value.
  var bytes = SmallBytes.empty
  /// By ordinal.
  var collections: [CommittedCollection] = []
  /// Whether the replicas hold other bytes, such as those of an earlier release.
  var isStale = false

  var collectionByteCount: Int { collections.reduce(0) { $0 + $1.byteCount } }
  /// The levels of collections in it.
  var height: Int { collections.reduce(0) { max($0, $1.height) } }
  var hasStaleEntries: Bool { collections.contains { !$0.stale.isEmpty } }

  /// See `Lineage.path`.
  func collection(at path: ArraySlice<Int>) -> CommittedCollection? {
    guard let ordinal = path.first, ordinal < collections.count else { return nil }
    guard let slot = path.dropFirst().first else { return collections[ordinal] }
    return collections[ordinal].value(at: slot)?.collection(at: path.dropFirst(2))
  }
}

/// The version of a durable collection that the replicas hold.
struct CommittedCollection {
  var entries = Entries()
  /// Whether its entries may hold objects, and so change without a write to the collection.
  var isVolatile = false
  /// Of the encoded entries, with the collections in them.
  private(set) var byteCount = 0
  /// The `CommittedValue` of each entry that has collections, or is stale or volatile.
  private var values = SlotTree()
  /// Those of `values` that are stale, or contain such an entry.
  private(set) var stale = SlotTree()
  /// By height, the number of entries that have collections.
  private var heights: [Int: Int] = [:]

  init() {}

  /// Of entries that stay encoded, and have no collections.
  init(encoded tree: SlotTree) {
    entries.tree = tree
    byteCount = tree.storedByteCount - tree.count * StoredState().entryByteCount
  }

  var height: Int { 1 + (heights.keys.max() ?? 0) }

  func value(at slot: Int) -> CommittedValue? { values[slot]?.value(as: CommittedValue.self) }

  /// Accounts for an entry. The bytes of `value` are set here if it is kept.
  mutating func add(_ leaf: SlotTree.Leaf, at slot: Int, _ bytes: RawSpan, _ value: CommittedValue)
  {
    guard value.isStale || isVolatile || !value.collections.isEmpty else {
      leaf.note(byteCount: bytes.byteCount)
      return byteCount += leaf.byteCount
    }
    let box = SlotTree.Box(value)
    box.value.bytes = SmallBytes(copying: bytes)
    box.note(byteCount: bytes.byteCount + value.collectionByteCount)
    byteCount += box.byteCount
    values[slot] = box
    count(value, by: 1)
    if value.isStale || value.hasStaleEntries { stale[slot] = box }
  }

  /// Undoes `add` for the leaf that `entries` has in this slot, if any.
  mutating func subtract(_ slot: Int) {
    guard let box = values[slot] else { return byteCount -= entries.tree[slot]?.byteCount ?? 0 }
    byteCount -= box.byteCount
    values[slot] = nil
    stale[slot] = nil
    count(box.value(as: CommittedValue.self), by: -1)
  }

  private mutating func count(_ value: CommittedValue, by change: Int) {
    guard case let height = value.height, height > 0 else { return }
    let count = heights[height, default: 0] + change
    heights[height] = count == 0 ? nil : count
  }
}
