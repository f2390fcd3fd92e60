import CycladesState

/// An actor's state as its replicas hold it. A copy is cheap, and any thread may read it.
///
/// An entry of a durable collection has the same form, so whatever replaces a value frees the
/// collections in it.
struct StoredState: Sendable {
  var bytes = SmallBytes.empty
  /// By the ordinals of the references in `bytes`. Their leaves hold a `StoredState`.
  var collections: [SlotTree] = []

  /// How deep durable collections may be nested. Each takes two levels of a snapshot.
  static let depthMax = 32

  /// Of the bytes and all entries.
  var byteCount: Int { collections.reduce(bytes.count) { $0 + $1.storedByteCount } }
  /// With the box that holds it in a collection.
  var entryByteCount: Int { 64 + byteCount }

  /// A copy with only the first entries of each collection.
  func truncated(toEntries count: Int) -> StoredState {
    let trees = collections.map { tree in
      var (result, next) = (SlotTree(), tree.firstSlot())
      while let slot = next, result.count < count {
        let entry = tree[slot]!.value(as: StoredState.self).truncated(toEntries: max(1, count / 4))
        result[slot] = SlotTree.Box(entry)
        result.storedByteCount += entry.entryByteCount
        next = tree.firstSlot(from: slot + 1)
      }
      return result
    }
    return StoredState(bytes: bytes, collections: trees)
  }

  /// The bytes, with the chosen collections in place of their references, as plain collections.
  func inlining(where isChosen: (Int) -> Bool) throws -> SmallBytes {
    try FastEncoder.lend { output in
      var offset = 0
      try copyValue(at: &offset, to: &output, isChosen)
      return output.withBytes { SmallBytes(copying: $0) }
    }
  }

  private func copyValue(
    at offset: inout Int, to output: inout FastEncoder, _ isChosen: (Int) -> Bool = { _ in true }
  ) throws {
    try bytes.withBytes {
      try CollectionReference.copyValue(of: $0, at: &offset, to: &output) { reference, output in
        guard collections.indices.contains(reference.ordinal) else { throw FastDecoder.mismatch }
        guard isChosen(reference.ordinal) else { return false }
        try Self.inline(collections[reference.ordinal], as: reference.shape, to: &output)
        return true
      }
    }
  }

  private static func inline(
    _ tree: SlotTree, as shape: CollectionReference.Shape, to output: inout FastEncoder
  ) throws {
    // The entry of a dictionary is a list of two items, so its key follows a tag and a count.
    let keyOffset = 2
    var entries: [StoredState] = []
    tree.forEachLeaf { entries.append($1.value(as: StoredState.self)) }
    guard shape == .record else {
      let width = shape == .pairs ? 2 : 1
      try output.begin(.list, count: width * entries.count)
      for entry in entries {
        var offset = shape == .pairs ? keyOffset : 0
        for _ in 0..<width { try entry.copyValue(at: &offset, to: &output) }
      }
      return output.end()
    }
    try output.encodeSorted(entries, as: .record, itemCount: entries.count) { entry, _, output in
      try entry.bytes.withBytes {
        try FastDecoder.reading($0.extracting(droppingFirst: keyOffset + 1)) { input in
          try input.read(byteCount: input.readCount()) { output.append($0) }
        }
      }
    } value: { entry, _, output in
      var offset = keyOffset
      entry.bytes.withBytes { $0.skipValue(at: &offset) }
      try entry.copyValue(at: &offset, to: &output)
    }
  }
}

// In a snapshot: the bytes alone, or a list of them and the collections. A collection is a list in
// which each entry follows the distance from the previous slot.
extension StoredState {
  func write(to output: inout FastEncoder) throws {
    try output.expect(byteCountMin: bytes.count)
    if collections.isEmpty { return try output.encode(bytes) }
    try output.begin(.list, count: 1 + collections.count)
    try output.encode(bytes)
    for tree in collections {
      try output.begin(.list, count: 2 * tree.count)
      var previous = 0
      try tree.forEachLeaf { slot, leaf in
        try output.encode(slot - exchange(&previous, with: slot))
        try leaf.value(as: StoredState.self).write(to: &output)
        try output.endElement()
      }
      output.end()
    }
    output.end()
  }

  init(from input: inout FastDecoder) throws {
    if input.skip(.bytes) {
      bytes = try input.read(byteCount: input.readCount()) { SmallBytes(copying: $0) }
      return
    }
    let count = try input.begin(.list)
    if count > 0 { bytes = try input.decode(SmallBytes.self) }
    for _ in (0..<count).dropFirst() {
      var tree = SlotTree()
      var slot = 0
      let itemCount = try input.begin(.list)
      for _ in 0..<itemCount / 2 {
        slot &+= try input.decode(Int.self)
        guard SlotTree.slots.contains(slot) else { throw FastDecoder.mismatch }
        let entry = try StoredState(from: &input)
        tree[slot] = SlotTree.Box(entry)
        tree.storedByteCount += entry.entryByteCount
      }
      try input.end(itemCount % 2)
      collections.append(tree)
    }
    try input.end()
  }
}
