import CycladesState

/// The changes to a `StoredState`, as logs store them. Numbers are zigzag varints.
///
///     delta      = value, 1 if any base is a sibling or a path and otherwise 0
///     value      = 2 * (size, or -1 to keep the bytes) + (1 with collections), bytes,
///                  [count, collection...]
///     collection = base, step..., 0
///     step       = 4 * distance from the last slot + 1, value    sets an entry
///                | 4 * distance from the last slot + 2, count    removes consecutive entries
enum Delta {
  /// The collection of the previous state that steps are applied to.
  enum Base: Int {
    case empty
    /// The one with the same ordinal in the same value.
    case same
    /// Another of the same value. Its ordinal follows.
    case sibling
    /// Any other. A count follows, and then ordinals and slots in turn, from the root.
    case path
  }

  enum Step: Int { case end, set, remove }

  static func apply(_ delta: RawSpan, to state: inout StoredState) throws {
    var last = ByteReader(delta.extracting(last: 1))
    // While a copy exists, nothing is changed in place.
    var previous = last.read(UInt8.self) == 0 ? nil : state
    try FastDecoder.reading(delta) { try apply(&$0, to: &state, previous, depth: 0) }
    previous?.retireCollections()
  }

  private static func apply(
    _ input: inout FastDecoder, to value: inout StoredState, _ previous: StoredState?, depth: Int
  ) throws {
    let header = try input.readZigzag()
    if header >= 0 { try input.read(byteCount: header >> 1) { value.bytes.assign($0) } }
    guard header & 1 == 1 else { return value.retireCollections() }
    let count = try input.readZigzag()
    guard count > 0, depth < StoredState.depthMax else { throw FastDecoder.mismatch }
    let siblings = previous == nil ? [] : value.collections
    for ordinal in 0..<count {
      if ordinal == value.collections.count { value.collections.append(SlotTree()) }
      switch Base(rawValue: try input.readZigzag()) {
      case .empty: value.collections[ordinal].retire()
      case .same: break
      case .sibling: value.collections[ordinal] = try pick(&input, among: siblings)
      case .path: value.collections[ordinal] = try follow(&input, from: previous)
      case nil: throw FastDecoder.mismatch
      }
      try applySteps(&input, to: &value.collections[ordinal], previous, depth: depth + 1)
    }
    value.retireCollections(keeping: count)
  }

  private static func applySteps(
    _ input: inout FastDecoder, to tree: inout SlotTree, _ previous: StoredState?, depth: Int
  ) throws {
    var slot = 0
    while true {
      let header = try input.readZigzag()
      slot += header >> 2
      guard SlotTree.slots.contains(slot), let step = Step(rawValue: header & 3) else {
        throw FastDecoder.mismatch
      }
      switch step {
      case .end: return
      case .set:
        try tree.updateEntry(at: slot) { try apply(&input, to: &$0, previous, depth: depth) }
      case .remove:
        let count = try input.readZigzag()
        guard (0...tree.count).contains(count) else { throw FastDecoder.mismatch }
        for removed in slot..<slot + count { tree.retire(slot: removed) }
      }
    }
  }

  private static func pick(_ input: inout FastDecoder, among trees: [SlotTree]?) throws -> SlotTree
  {
    let ordinal = try input.readZigzag()
    guard let trees, trees.indices.contains(ordinal) else { throw FastDecoder.mismatch }
    return trees[ordinal]
  }

  private static func follow(_ input: inout FastDecoder, from root: StoredState?) throws -> SlotTree
  {
    let count = try input.readZigzag()
    var tree = try pick(&input, among: root?.collections)
    for _ in 0..<max(0, count / 2) {
      let slot = try input.readZigzag()
      guard SlotTree.slots.contains(slot) else { throw FastDecoder.mismatch }
      tree = try pick(&input, among: tree[slot]?.value(as: StoredState.self).collections)
    }
    return tree
  }
}

extension SlotTree {
  /// Changes the `StoredState` in a slot, after adding it if it is missing.
  @inline(__always) mutating func updateEntry(
    at slot: Int, _ change: (inout StoredState) throws -> Void
  ) rethrows {
    let isNew = self[slot] == nil
    if isNew { self[slot] = Box(StoredState()) }
    let entry = uniqueBox(at: slot, of: StoredState.self)
    if !isNew { storedByteCount -= entry.value.entryByteCount }
    defer { storedByteCount += entry.value.entryByteCount }
    try change(&entry.value)
  }
}

extension FastEncoder {
  mutating func append(zigzag number: Int) {
    append(varint: UInt64(truncatingIfNeeded: number << 1 ^ number >> 63))
  }
}

extension FastDecoder {
  fileprivate mutating func readZigzag() throws -> Int {
    let bits = try readVarint()
    return Int(bits >> 1) ^ -Int(bits & 1)
  }
}

extension StoredState {
  /// A delta that does not fit must neither stop the shard nor pass for applied. Without its bytes,
  /// the actor fails to activate.
  mutating func apply(delta: RawSpan) {
    do { try Delta.apply(delta, to: &self) } catch { bytes = .empty }
  }
}
