import CycladesState

/// Carries a state of any size to the replicas, in parts that each fit into a command.
///
///     part  = name of the upload, value...
///     value = u8 depth, depth * (u32 ordinal, i64 slot), bytes, u32 number of its collections
///
/// The name has the form of an actor's. A value comes after the one that contains it.
enum StateUpload {
  /// An upload without a new part is dropped after this long, which is longer than any call.
  static let lifetime = Duration.seconds(3600)

  static func parts(of state: StoredState, id: UInt64, byteCountTarget: Int) -> [[UInt8]] {
    let name = Reply.bytes {
      $0.append(field: "")
      $0.append(field: "\(id)")
    }
    var parts: [[UInt8]] = []
    var path: [(ordinal: Int, slot: Int)] = []
    var item = Reply()
    func add(_ value: StoredState) {
      item.removeAll()
      item.append(UInt8(path.count))
      for step in path {
        item.append(littleEndian: UInt32(step.ordinal))
        item.append(littleEndian: Int64(step.slot))
      }
      item.append(field: value.bytes)
      item.append(littleEndian: UInt32(value.collections.count))
      if parts.last?.count ?? byteCountTarget > byteCountTarget - item.byteCount {
        parts.append(name)
      }
      parts[parts.count - 1] += item.bytes
      for (ordinal, tree) in value.collections.enumerated() {
        tree.forEachLeaf { slot, leaf in
          path.append((ordinal, slot))
          add(leaf.value(as: StoredState.self))
          path.removeLast()
        }
      }
    }
    add(state)
    // The last part of a large state leaves the room to the timers.
    return parts.count > 1 ? parts + [name] : parts
  }

  /// Applies the values of a part. Throws if one that contains them is missing.
  static func apply(_ input: inout ByteReader, to state: inout StoredState) throws {
    while let depth = input.read(UInt8.self) { try set(&input, in: &state, depth: depth) }
  }

  private static func set(_ input: inout ByteReader, in value: inout StoredState, depth: UInt8)
    throws
  {
    if depth == 0 {
      let bytes = try input.smallField()
      let count = Int(try input.number(UInt32.self))
      guard count <= bytes.count else { throw FastDecoder.mismatch }
      return value = StoredState(bytes: bytes, collectionCount: count)
    }
    let ordinal = Int(try input.number(UInt32.self))
    let slot = Int(try input.number(Int64.self))
    guard depth <= StoredState.depthMax else { throw FastDecoder.mismatch }
    try value.updateEntry(at: slot, ofCollection: ordinal) {
      try set(&input, in: &$0, depth: depth - 1)
    }
  }
}

extension StoredState {
  init(bytes: SmallBytes, collectionCount: Int) {
    self.init(bytes: bytes, collections: Array(repeating: SlotTree(), count: collectionCount))
  }

  mutating func updateEntry(
    at slot: Int, ofCollection ordinal: Int, _ change: (inout StoredState) throws -> Void
  ) throws {
    guard ordinal < collections.count, SlotTree.slots.contains(slot) else {
      throw StateCodingError("an entry is outside its collection")
    }
    try collections[ordinal].updateEntry(at: slot, change)
  }
}
