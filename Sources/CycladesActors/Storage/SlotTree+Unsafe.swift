import Synchronization

/// A persistent radix tree from integers, the *slots*, to boxed values of one type.
///
/// A change copies only the shared nodes on its path, so two versions are compared in the time of
/// their differences. It is not generic, because an app's types would run it unspecialized.
/// Unchecked: a node changes only while it is uniquely referenced.
struct SlotTree: @unchecked Sendable {
  class Node {
    fileprivate func copy() -> Node { preconditionFailure("a subclass copies itself") }
  }

  class Leaf: Node {
    private let size = Atomic(0)

    /// The size of the value's encoding; 0 until it is noted.
    final var byteCount: Int {
      isEncoded ? value(as: StoredState.self).bytes.count : size.load(ordering: .relaxed)
    }

    /// Whether it holds a `StoredState`.
    final var isEncoded: Bool { type(of: self) == Box<StoredState>.self }

    /// The first size stays, so that each actor that shares the leaf subtracts what it has added.
    final func note(byteCount: Int) {
      _ = size.compareExchange(expected: 0, desired: byteCount, ordering: .relaxed)
    }

    fileprivate final func forgetByteCount() { size.store(0, ordering: .relaxed) }

    final func value<Value>(as _: Value.Type) -> Value {
      unsafe unsafeDowncast(self, to: Box<Value>.self).value
    }
  }

  final class Box<Value>: Leaf {
    var value: Value

    init(_ value: Value) { self.value = value }
    fileprivate override func copy() -> Node { Box(value) }
  }

  private final class Branch: Node {
    var children = InlineArray<16, Node?>(repeating: nil)
    /// Of the leaves below it.
    var count = 0

    override func copy() -> Node {
      let copy = Branch()
      copy.count = count
      for index in 0..<16 { copy.children[index] = children[index] }
      return copy
    }
  }

  private var root: Node?
  /// The root covers `1 << bits` positions from `base` on.
  private var base = 0
  private var bits = 0
  private(set) var count = 0
  /// In a `StoredState`: the sum of `entryByteCount`, which whoever changes an entry maintains.
  var storedByteCount = 0

  /// A position is a slot plus this, which keeps the tree low on both sides of slot 0.
  private static var bias: Int { 0x0888_8888_8888_8880 }
  static var slots: Range<Int> { -(1 << 56)..<1 << 56 }

  var isEmpty: Bool { count == 0 }
  var identity: UInt? { root.map { UInt(bitPattern: ObjectIdentifier($0)) } }

  private static func branch(_ node: Node) -> Branch {
    unsafe unsafeDowncast(node, to: Branch.self)
  }
  private static func leaf(_ node: Node?) -> Leaf? {
    node.map { unsafe unsafeDowncast($0, to: Leaf.self) }
  }

  private func covers(_ position: Int) -> Bool { position >> bits == base >> bits }

  subscript(slot: Int) -> Leaf? {
    get {
      let position = slot + Self.bias
      guard covers(position) else { return nil }
      var (node, shift) = (root, bits)
      while shift > 0, let parent = node {
        shift -= 4
        node = Self.branch(parent).children[position >> shift & 15]
      }
      return Self.leaf(node)
    }
    set {
      if newValue == nil, self[slot] == nil { return }
      update(slot) { $0 = newValue }
    }
  }

  /// The box in an occupied slot, which no copy shares, to be changed at once.
  mutating func uniqueBox<Value>(at slot: Int, of _: Value.Type) -> Box<Value> {
    unsafe unsafeDowncast(uniqueLeaf(at: slot), to: Box<Value>.self)
  }

  private mutating func uniqueLeaf(at slot: Int) -> Leaf {
    var leaf: Leaf?
    update(slot) { node in
      if !isKnownUniquelyReferenced(&node) { node = node!.copy() }
      leaf = Self.leaf(node)
    }
    leaf!.forgetByteCount()
    return leaf!
  }

  private mutating func update(_ slot: Int, _ change: (inout Node?) -> Void) {
    let position = slot + Self.bias
    if root == nil {
      base = position & ~15
      bits = 4
    }
    while !covers(position) { grow() }
    count += Self.update(&root, bits: bits, position, change)
  }

  /// Returns the change of the number of leaves.
  private static func update(
    _ node: inout Node?, bits: Int, _ position: Int, _ change: (inout Node?) -> Void
  ) -> Int {
    if bits == 0 {
      let before = node == nil ? 0 : 1
      change(&node)
      return (node == nil ? 0 : 1) - before
    }
    if !isKnownUniquelyReferenced(&node) { node = node?.copy() ?? Branch() }
    let (parent, index) = (branch(node!), position >> (bits - 4) & 15)
    let growth = update(&parent.children[index], bits: bits - 4, position, change)
    parent.count += growth
    if parent.count == 0 { node = nil }
    return growth
  }

  private mutating func grow() {
    let parent = Branch()
    parent.children[base >> bits & 15] = root
    parent.count = count
    root = parent
    bits += 4
    base = (base >> bits) << bits
  }

  /// The slot that has `rank` occupied ones before it.
  func slot(atRank rank: Int) -> Int {
    precondition((0..<count).contains(rank))
    var (node, position, rest) = (Self.branch(root!), base, rank)
    for shift in stride(from: bits - 4, through: 0, by: -4) {
      for index in 0..<16 {
        guard let child = node.children[index] else { continue }
        let count = shift == 0 ? 1 : Self.branch(child).count
        guard rest < count else {
          rest -= count
          continue
        }
        position += index << shift
        if shift > 0 { node = Self.branch(child) }
        break
      }
    }
    return position - Self.bias
  }

  /// The first occupied slot that is not below `slot`.
  func firstSlot(from slot: Int = slots.lowerBound) -> Int? {
    func search(_ node: Node?, base: Int, bits: Int) -> Int? {
      guard let node else { return nil }
      if bits == 0 { return base - Self.bias }
      let shift = bits - 4
      for index in min(16, max(0, slot + Self.bias - base) >> shift)..<16 {
        let child = Self.branch(node).children[index]
        if let found = search(child, base: base + index << shift, bits: shift) { return found }
      }
      return nil
    }
    return search(root, base: base, bits: bits)
  }

  func forEachLeaf(_ body: (Int, Leaf) throws -> Void) rethrows {
    try forEachDifference(from: SlotTree()) { try body($0, $1!) }
  }

  /// Visits the slots in which `old` has another leaf, in ascending order, with this tree's leaf.
  func forEachDifference(from old: SlotTree, _ body: (Int, Leaf?) throws -> Void) rethrows {
    var (old, new) = (old, self)
    while !old.isEmpty, !new.isEmpty, old.bits != new.bits || old.base != new.base {
      if old.bits < new.bits { old.grow() } else { new.grow() }
    }
    let frame = new.isEmpty ? old : new
    if old.root !== new.root {
      try Self.compare(old.root, new.root, base: frame.base, bits: frame.bits, body)
    }
  }

  private static func compare(
    _ old: Node?, _ new: Node?, base: Int, bits: Int, _ body: (Int, Leaf?) throws -> Void
  ) rethrows {
    if bits == 0 { return try body(base - bias, leaf(new)) }
    let (old, new, shift) = (old.map(branch), new.map(branch), bits - 4)
    for index in 0..<16 where old?.children[index] !== new?.children[index] {
      try compare(
        old?.children[index], new?.children[index], base: base + index << shift, bits: shift, body)
    }
  }
}
