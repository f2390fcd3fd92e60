internal import CCycladesColumns
internal import CCycladesRows
internal import CycladesState
internal import FoundationEssentials

/// Nested values between their Swift types and their bytes. Its memory is reused for the next value.
///
///   Encodable ──┐                ┌── Decodable
///   packed ─────┤                ├── packed, for the shuffle and between rounds
///   JSON ───────┼── ValueTree ───┼── JSON
///   Parquet ────┘                └── typed columns
@usableFromInline @safe final class ValueTree {
  enum Kind: UInt8 {
    case null, boolean, double, float, date, duration
    /// `bits / 10^scale`.
    case number
    /// These have bytes. `digits` is a number as JSON writes it, and `decimal` a `Decimal` in memory.
    case digits, decimal, text, binary
    case list, record
  }

  struct Node {
    /// An integer, attoseconds, or the bit pattern of a float or of a date's reference interval.
    var bits: Int128 = 0
    var bytes: Range<Int32> = 0..<0
    /// In a record.
    var name: Range<Int32> = 0..<0
    var parent: Int32 = -1
    var next: Int32 = -1
    var first: Int32 = -1
    var last: Int32 = -1
    /// The child that was looked up last.
    var found: Int32 = -1
    var count: Int32 = 0
    var scale: Int16 = 0
    var kind = Kind.null
    /// Whether text is a folder's name, which has no type.
    var isUntyped = false

    var double: Double { Double(bitPattern: UInt64(truncatingIfNeeded: bits)) }
  }

  let types = LeafTypes()
  let encoders = ContainerPool()
  let decoders = ContainerPool()
  /// The zone of times without an offset.
  var zone: Zone?
  /// Set if the values are a job's input.
  @safe @exclusivity(unchecked) var input: NestedRules?
  @exclusivity(unchecked) private var nodes = UnsafeMutableBufferPointer<Node>.allocate(
    capacity: 64)
  @safe @exclusivity(unchecked) private var nodeCount = 0
  @exclusivity(unchecked) private var storage = unsafe cyc_bytes()

  @usableFromInline init() { unsafe cyc_bytes_append(&storage, nil, 0) }

  deinit {
    unsafe nodes.deallocate()
    unsafe cyc_bytes_free(&storage)
  }

  @inline(__always) subscript(node: Int32) -> Node {
    unsafeAddress { unsafe UnsafePointer(nodes.baseAddress.unsafelyUnwrapped + Int(node)) }
    unsafeMutableAddress { unsafe nodes.baseAddress.unsafelyUnwrapped + Int(node) }
  }

  func removeAll() {
    nodeCount = 0
    unsafe storage.length = 0
    encoders.releaseAll()
    decoders.releaseAll()
  }

  /// Adds a null, as the last child of `parent` unless that is negative.
  @inline(__always) func add(to parent: Int32 = -1) -> Int32 {
    if unsafe nodeCount == nodes.count { grow() }
    let node = Int32(nodeCount)
    nodeCount += 1
    self[node] = Node(parent: parent)
    if parent >= 0 { link(node, to: parent) }
    return node
  }

  @inline(__always) func add(_ name: String, to record: Int32) -> Int32 {
    let node = add(to: record)
    self[node].name = store(name)
    return node
  }

  @inline(__always) private func link(_ node: Int32, to parent: Int32) {
    let last = self[parent].last
    if last < 0 { self[parent].first = node } else { self[last].next = node }
    self[parent].last = node
    self[parent].count += 1
  }

  private func grow() {
    let larger = UnsafeMutableBufferPointer<Node>.allocate(capacity: 2 * nodeCount)
    _ = unsafe larger.initialize(fromContentsOf: nodes)
    unsafe nodes.deallocate()
    unsafe nodes = larger
  }

  // MARK: Bytes

  /// The bytes must not be the tree's own.
  @inline(__always) func store(_ bytes: RawSpan) -> Range<Int32> {
    let start = unsafe Int32(storage.length)
    unsafe bytes.withUnsafeBytes { unsafe cyc_bytes_append(&storage, $0.baseAddress, $0.count) }
    return unsafe start..<Int32(storage.length)
  }

  @inline(__always) func store(_ text: String) -> Range<Int32> {
    var text = text
    return text.withUTF8 { unsafe store(RawSpan(_unsafeElements: $0)) }
  }

  /// They have slack, and are valid until more are stored.
  @_lifetime(borrow self) @inline(__always) func bytes(_ range: Range<Int32>) -> RawSpan {
    let first = unsafe storage.bytes + Int(range.lowerBound)
    let span = unsafe RawSpan(_unsafeStart: first, byteCount: range.count)
    return unsafe _overrideLifetime(span, borrowing: self)
  }

  @inline(__always) func string(_ range: Range<Int32>) -> String {
    unsafe String(utf8: storage.bytes + Int(range.lowerBound), count: range.count)
  }

  // MARK: Leaves

  @inline(__always) func set(_ node: Int32, _ kind: Kind, bits: Int128, scale: Int = 0) {
    self[node].kind = kind
    self[node].bits = bits
    self[node].scale = Int16(scale)
  }

  @inline(__always) func set(_ node: Int32, _ kind: Kind, double: Double) {
    set(node, kind, bits: Int128(double.bitPattern))
  }

  @inline(__always) func set(_ node: Int32, _ kind: Kind, bytes: RawSpan) {
    self[node].kind = kind
    self[node].bytes = store(bytes)
  }

  func set(_ node: Int32, text: String) {
    self[node].kind = .text
    self[node].bytes = store(text)
  }

  func set(_ node: Int32, decimal: Decimal) {
    unsafe withUnsafeBytes(of: decimal) {
      unsafe set(node, .decimal, bytes: RawSpan(_unsafeBytes: $0))
    }
  }

  /// The node must be of that kind.
  func storedDecimal(_ node: Int32) -> Decimal {
    unsafe bytes(self[node].bytes).withUnsafeBytes { unsafe $0.loadUnaligned(as: Decimal.self) }
  }

  // MARK: Children

  @inline(__always) func forEachChild(of node: Int32, _ body: (Int32) throws -> Void) rethrows {
    var child = self[node].first
    while child >= 0 {
      try body(child)
      child = self[child].next
    }
  }

  func children(of node: Int32) -> [Int32] {
    var all: [Int32] = []
    all.reserveCapacity(Int(self[node].count))
    forEachChild(of: node) { all.append($0) }
    return all
  }

  func setChildren(of node: Int32, to order: some Sequence<Int32>) {
    self[node].last = -1
    self[node].count = 0
    for child in order {
      self[child].next = -1
      link(child, to: node)
    }
  }

  /// Members are mostly asked for in their order, so the search begins where the last one ended.
  func member(_ name: String, of record: Int32) -> Int32? {
    var name = name
    return name.withUTF8 { wanted in
      var child = self[record].found
      for _ in 0..<self[record].count {
        if child < 0 { child = self[record].first }
        let own = self[child].name
        if own.count == wanted.count,
          wanted.indices.allSatisfy({ unsafe wanted[$0] == storage.bytes[Int(own.lowerBound) + $0] }
          )
        {
          self[record].found = child
          return child
        }
        child = self[child].next
      }
      return nil
    }
  }

  func isName(_ a: Int32, before b: Int32) -> Bool {
    unsafe bytes(self[a].name).withUnsafeBytes { left in
      unsafe bytes(self[b].name).withUnsafeBytes { unsafe left.lexicographicallyPrecedes($0) }
    }
  }

  /// The names and indexes that lead to a node.
  func path(to node: Int32) -> [any CodingKey] {
    let parent = self[node].parent
    guard parent >= 0 else { return [] }
    let key =
      self[parent].kind == .record
      ? ValueTreeKey(stringValue: string(self[node].name))
      : ValueTreeKey(intValue: children(of: parent).firstIndex(of: node) ?? 0)
    return path(to: parent) + [key]
  }

  /// Such as ` at items[2].price`, or nothing for the root.
  func place(of node: Int32) -> String {
    let steps = path(to: node).map { $0.intValue.map { "[\($0)]" } ?? ".\($0.stringValue)" }
    return steps.isEmpty ? "" : " at " + steps.joined().trimmingPrefix(".")
  }
}

struct ValueTreeKey: CodingKey {
  let stringValue: String
  var intValue: Int?

  init(stringValue: String) { self.stringValue = stringValue }
  init(intValue: Int) { (stringValue, self.intValue) = (String(intValue), intValue) }
}
