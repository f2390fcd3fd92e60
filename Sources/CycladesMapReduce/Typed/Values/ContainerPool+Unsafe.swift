// Making a keyed container allocates, and in generic code looks up several types' metadata under a
// lock. That takes longer than coding a few fields, so containers are kept and used again.

/// A value whose type its user knows, and need not look up to copy it.
final class Held<Value> {
  private let value: Value

  fileprivate init(_ value: Value) { self.value = value }

  @inline(never) private func copy() -> Value { value }

  @inline(__always) static func value(at address: UnsafeRawPointer) -> Value {
    unsafe Unmanaged<Held>.fromOpaque(address)._withUnsafeGuaranteedRef { $0.copy() }
  }
}

/// Keeps one container.
@safe final class ContainerSlot {
  private var owner: AnyObject?
  /// A `Held`.
  @exclusivity(unchecked) private(set) var held: UnsafeRawPointer?
  /// The node of a `ValueTree` that it now stands for.
  @safe @exclusivity(unchecked) var node: Int32 = -1

  func hold<Value>(_ value: Value) -> Value {
    let box = Held(value)
    owner = box
    unsafe held = UnsafeRawPointer(Unmanaged.passUnretained(box).toOpaque())
    return value
  }
}

/// The containers of a tree's records, each of which is free again when the tree is emptied.
@safe final class ContainerPool {
  /// Plain data, so that a search retains nothing.
  @unsafe private struct Entry {
    let keyType: Any.Type
    let slot: Unmanaged<ContainerSlot>
    /// Set if the slot has the result of `allKeys` for a record with this one member, as enums are
    /// coded.
    let caseName: UnsafeRawBufferPointer?
    /// The value of `generation` when it was last used.
    var generation: Int
  }

  private static let countMax = 48

  private let entries = UnsafeMutablePointer<Entry>.allocate(capacity: countMax)
  @safe @exclusivity(unchecked) private var count = 0
  @safe @exclusivity(unchecked) private var generation = 0

  deinit {
    for index in 0..<count {
      unsafe entries[index].slot.release()
      unsafe entries[index].caseName?.deallocate()
    }
    unsafe entries.deallocate()
  }

  func releaseAll() { generation += 1 }

  /// A free container with these keys, which now stands for the node.
  @inline(__always) func container(for node: Int32, keyedBy type: Any.Type) -> UnsafeRawPointer? {
    for index in 0..<count {
      let entry = unsafe entries[index]
      guard unsafe entry.keyType == type, unsafe entry.generation != generation,
        unsafe entry.caseName == nil
      else { continue }
      unsafe entries[index].generation = generation
      return unsafe entry.slot._withUnsafeGuaranteedRef {
        $0.node = node
        return unsafe $0.held
      }
    }
    return nil
  }

  @inline(__always) func keys(ofCase name: RawSpan, keyedBy type: Any.Type) -> UnsafeRawPointer? {
    for index in 0..<count {
      let entry = unsafe entries[index]
      guard unsafe entry.keyType == type, let own = unsafe entry.caseName,
        own.count == name.byteCount,
        name.byteOffsets.allSatisfy({ unsafe own[$0] == name.byte($0) })
      else { continue }
      return unsafe entry.slot._withUnsafeGuaranteedRef { unsafe $0.held }
    }
    return nil
  }

  /// An empty slot, which the caller fills. Nil if the pool is full.
  func addSlot(for node: Int32, keyedBy type: Any.Type, caseName: [UInt8]? = nil) -> ContainerSlot?
  {
    guard count < Self.countMax else { return nil }
    let slot = ContainerSlot()
    slot.node = node
    let name = unsafe caseName.map { bytes in
      let copy = UnsafeMutableRawBufferPointer.allocate(byteCount: bytes.count, alignment: 1)
      unsafe copy.copyBytes(from: bytes)
      return UnsafeRawBufferPointer(copy)
    }
    unsafe (entries + count).initialize(
      to: Entry(keyType: type, slot: .passRetained(slot), caseName: name, generation: generation))
    count += 1
    return slot
  }
}

/// What a container refers to. The tree owns its pooled containers, so they must not retain it.
@safe struct RecordReference {
  private let owner: Unmanaged<ValueTree>
  private let slot: Unmanaged<ContainerSlot>?
  private let fixed: Int32

  init(_ tree: ValueTree, _ node: Int32, slot: ContainerSlot?) {
    unsafe owner = .passUnretained(tree)
    unsafe self.slot = slot.map(Unmanaged.passUnretained)
    fixed = node
  }

  @inline(__always) var tree: ValueTree { unsafe owner.takeUnretainedValue() }
  @inline(__always) var node: Int32 { unsafe slot?._withUnsafeGuaranteedRef { $0.node } ?? fixed }

  /// Unlike `tree`, it retains nothing.
  @inline(__always) func withTree<Result>(_ body: (ValueTree) throws -> Result) rethrows -> Result {
    try unsafe owner._withUnsafeGuaranteedRef(body)
  }
}
