import CycladesStateMachine

/// Encodes a value in two passes: `Codable` builds a tree, which is then written in canonical order.
///
/// A tree is needed because `encode(to:)` may fill several containers in any order.
struct TreeEncoder: PooledCoder, ~Copyable {
  static let pool = CoderPool<TreeEncoder>()

  enum Kind: UInt8 { case empty, scalar, bytes, list, record }

  private struct Node: BitwiseCopyable {
    var nameStart: Int32
    var nameEnd: Int32
    var parent: Int32
    var next: Int32 = -1
    /// The first and last child; for `scalar` and `bytes`, the bounds in `scratch`.
    var first: Int32 = -1
    var last: Int32 = -1
    var count: Int32 = 0
    var kind = Kind.empty
    /// For a list that must be sorted, the items per element.
    var sortStride: UInt8 = 0

    var name: Range<Int> { Int(nameStart)..<Int(nameEnd) }
    var payload: Range<Int> { Int(first)..<Int(last) }
  }

  /// A child to sort, by a range of bytes.
  private struct Item: BitwiseCopyable {
    var start: Int
    var end: Int
    var node = 0
    var range: Range<Int> { start..<end }
  }

  private struct KnownType: BitwiseCopyable {
    var id: UInt = 0
    var sortStride: UInt8 = 0
  }

  private let nodes = Stack<Node>()
  /// Names and encoded scalars, in the order of their arrival.
  private let scratch = Stack<UInt8>()
  private let output = Stack<UInt8>()
  private let items = Stack<Item>()
  /// The nodes whose `encode(to:)` is running.
  private let calls = Stack<Int>()
  /// The nodes that were given two different things.
  private let conflicts = Stack<Int>()
  /// Caches conformance checks, which are slow.
  private let types = Stack<KnownType>()
  private let containers = ContainerCache()
  private let reference: Immortal<TreeEncoder>
  /// For codecs that users write.
  let reply = Immortal<Reply> { _ in Reply() }

  init(_ reference: Immortal<TreeEncoder>) {
    self.reference = reference
    types.append(KnownType(), times: 64)
  }

  /// Lends the bytes of a value to `body`.
  @inline(__always)
  func encode(_ value: some Encodable, _ body: (RawSpan) throws -> Void) throws {
    defer { reset() }
    nodes.append(Node(nameStart: 0, nameEnd: 0, parent: -1))
    try encode(value, at: 0)
    if conflicts.count > 0 {
      throw error(at: conflicts[0], "encode(to:) wrote more than one kind of container or value")
    }
    try write(0, depth: 0)
    guard output.count <= Format.byteCountMax else { throw error(at: 0, Format.tooLarge) }
    try output.withBytes(body)
  }

  private func reset() {
    nodes.removeAll()
    scratch.removeAll()
    output.removeAll()
    items.removeAll()
    conflicts.removeAll()
  }

  // MARK: Building the tree

  @inline(__always) func encode<Value: Encodable>(_ value: Value, at node: Int) throws {
    let start = scratch.count
    if Value.self == Int.self {
      put(identityCast(value, to: Int.self))
    } else if Value.self == String.self {
      put(.string)
      scratch.append(identityCast(value), isCounted: true)
    } else if Value.self == Bool.self {
      put(identityCast(value) ? .true : .false)
    } else if !putOtherScalar(value) {
      return try encodeComposite(value, at: node)
    }
    try set(node, .scalar, from: start)
  }

  func encodeNil(at node: Int) throws {
    put(.null)
    try set(node, .scalar, from: scratch.count - 1)
  }

  @inline(__always) private func putOtherScalar<Value>(_ value: Value) -> Bool {
    if Value.self == Double.self {
      self.put(double: identityCast(value))
      return true
    }
    if Value.self == Float.self {
      self.put(double: Double(identityCast(value, to: Float.self)))
      return true
    }
    if Value.self == UInt64.self { return put(value, as: UInt64.self) }
    if Value.self == Int64.self { return put(value, as: Int64.self) }
    if Value.self == UInt32.self { return put(value, as: UInt32.self) }
    if Value.self == Int32.self { return put(value, as: Int32.self) }
    if Value.self == UInt16.self { return put(value, as: UInt16.self) }
    if Value.self == Int16.self { return put(value, as: Int16.self) }
    if Value.self == UInt8.self { return put(value, as: UInt8.self) }
    if Value.self == Int8.self { return put(value, as: Int8.self) }
    if Value.self == UInt.self { return put(value, as: UInt.self) }
    if Value.self == Int128.self { return put(value, as: Int128.self) }
    if Value.self == UInt128.self { return put(value, as: UInt128.self) }
    return false
  }

  @inline(__always) private func put(_ value: some Any, as type: (some BinaryInteger).Type) -> Bool
  {
    put(identityCast(value, to: type))
    return true
  }

  @inline(__always) private func put(_ tag: Format.Tag) { scratch.append(tag.rawValue) }

  @inline(__always) private func put(_ value: some BinaryInteger) {
    let magnitude = value < 0 ? ~value : value
    let high = value.bitWidth > 64 ? UInt64(truncatingIfNeeded: magnitude >> 64) : 0
    if high == 0 {
      put(value < 0 ? .negative : .unsigned)
    } else {
      put(value < 0 ? .wideNegative : .wideUnsigned)
    }
    scratch.append(varint: UInt64(truncatingIfNeeded: magnitude))
    if high != 0 { scratch.append(varint: high) }
  }

  private func put(double: Double) {
    put(.double)
    // Processors differ in the sign and payload of the NaN that they produce.
    let bits = double.isNaN ? 0x7FF8_0000_0000_0000 : double.bitPattern
    for byte in 0..<8 { scratch.append(UInt8(truncatingIfNeeded: bits >> (8 * byte))) }
  }

  @inline(__always) private func set(_ node: Int, _ kind: Kind, from start: Int) throws {
    guard scratch.count <= Format.byteCountMax else { throw error(at: node, Format.tooLarge) }
    guard nodes[node].kind == .empty else { return conflicts.append(node) }
    nodes[node].kind = kind
    nodes[node].first = Int32(truncatingIfNeeded: start)
    nodes[node].last = Int32(truncatingIfNeeded: scratch.count)
  }

  private func encodeComposite<Value: Encodable>(_ value: Value, at node: Int) throws {
    if Value.self == [UInt8].self, case let bytes = identityCast(value, to: [UInt8].self),
      !bytes.isEmpty
    {
      scratch.append(bytes.rawSpan)
      return try set(node, .bytes, from: scratch.count - bytes.count)
    }
    guard calls.count < Format.callDepthMax else { throw error(at: node, Format.tooDeep) }
    guard max(scratch.count, nodes.count) <= Format.byteCountMax else {
      throw error(at: node, Format.tooLarge)
    }
    calls.append(node)
    defer { calls.truncate(to: calls.count - 1) }
    do {
      try value.encode(to: NodeEncoder(coder: reference, node: node))
    } catch EncodingError.invalidValue(_, let context) {
      throw error(at: node, context.debugDescription)
    } catch let other where !(other is StateCodingError) {
      throw error(at: node, "\(other)")
    }
    // Sets, and dictionaries whose keys are not strings, look like arrays to an encoder.
    guard nodes[node].kind == .list || nodes[node].kind == .bytes else { return }
    let stride = sortStride(of: Value.self)
    guard stride > 0 else { return }
    unpack(node)
    nodes[node].sortStride = stride
  }

  private func sortStride(of type: Any.Type) -> UInt8 {
    let id = UInt(bitPattern: ObjectIdentifier(type))
    let index = spread(id, bits: 6)
    if types[index].id != id {
      let stride = (type as? any UnorderedCollection.Type)?.itemsPerElement ?? 0
      types[index] = KnownType(id: id, sortStride: UInt8(stride))
    }
    return types[index].sortStride
  }

  /// Makes `node` a container, and returns the node to add children to.
  func open(_ node: Int, as kind: Kind) -> Int {
    let old = nodes[node].kind
    if old == .empty { nodes[node].kind = kind }
    if old == .empty || old == kind || (old, kind) == (.bytes, .list) { return node }
    // This call cannot throw, so the children go to a node that is never written.
    conflicts.append(node)
    nodes.append(Node(nameStart: 0, nameEnd: 0, parent: -1, kind: kind))
    return nodes.count - 1
  }

  @inline(__always)
  func record<Key: CodingKey>(_ key: Key.Type, at node: Int) -> KeyedEncodingContainer<Key> {
    let node = open(node, as: .record)
    return containers.container(key, at: node) { makeRecord(key, at: node) }
  }

  @inline(never)
  private func makeRecord<Key: CodingKey>(_ key: Key.Type, at node: Int) -> KeyedEncodingContainer<
    Key
  > {
    let container = KeyedEncodingContainer(RecordEncoder<Key>(coder: reference, node: node))
    containers.store(container, key, at: node)
    return container
  }

  func addField(_ name: consuming String, to record: Int) -> Int {
    let start = scratch.count
    scratch.append(name, isCounted: false)
    return addChild(to: record, nameStart: start)
  }

  func addItem(to list: Int) -> Int {
    unpack(list)
    return addChild(to: list, nameStart: scratch.count)
  }

  /// Adds a byte to a list. A list of nothing else, such as `Data`, stays one node.
  func addByte(_ byte: UInt8, to list: Int) throws {
    let node = nodes[list]
    if node.kind == .list, node.count == 0 {
      nodes[list].kind = .empty
      scratch.append(byte)
      try set(list, .bytes, from: scratch.count - 1)
    } else if node.kind == .bytes, node.last == scratch.count, node.last < Format.byteCountMax {
      scratch.append(byte)
      nodes[list].last += 1
    } else {
      try encode(byte, at: addItem(to: list))
    }
  }

  /// Turns packed bytes into a list of integers.
  private func unpack(_ list: Int) {
    guard nodes[list].kind == .bytes else { return }
    let bytes = nodes[list].payload
    (nodes[list].kind, nodes[list].first, nodes[list].last) = (.list, -1, -1)
    // `encodeComposite` reports an excessive size.
    for index in bytes { try? encode(scratch[index], at: addItem(to: list)) }
  }

  @inline(__always) private func addChild(to parent: Int, nameStart: Int) -> Int {
    let child = Int32(truncatingIfNeeded: nodes.count)
    nodes.append(
      Node(
        nameStart: Int32(clamping: nameStart), nameEnd: Int32(clamping: scratch.count),
        parent: Int32(truncatingIfNeeded: parent)))
    let last = Int(nodes[parent].last)
    if last < 0 { nodes[parent].first = child } else { nodes[last].next = child }
    nodes[parent].last = child
    nodes[parent].count += 1
    return Int(child)
  }

  func count(of list: Int) -> Int {
    nodes[list].kind == .bytes ? nodes[list].payload.count : Int(nodes[list].count)
  }

  // MARK: Writing the tree

  private func write(_ index: Int, depth: Int) throws {
    let node = nodes[index]
    switch node.kind {
    case .scalar: return output.append(node.payload, of: scratch)
    case .bytes:
      writeHeader(.bytes, node.payload.count)
      return output.append(node.payload, of: scratch)
    case .list: writeHeader(.list, Int(node.count))
    case .record, .empty: writeHeader(.record, Int(node.count))
    }
    guard depth < Format.depthMax else { throw error(at: index, Format.tooDeep) }
    let base = items.count
    defer { items.truncate(to: base) }
    if node.kind == .list {
      try writeItems(of: node, base: base, depth: depth + 1)
    } else {
      try writeFields(of: node, base: base, depth: depth + 1)
    }
  }

  @inline(__always) private func writeHeader(_ tag: Format.Tag, _ count: Int) {
    output.append(tag.rawValue)
    output.append(varint: UInt64(count))
  }

  private func writeFields(of record: Node, base: Int, depth: Int) throws {
    var child = Int(record.first)
    while child >= 0 {
      let node = nodes[child]
      items.append(Item(start: Int(node.nameStart), end: Int(node.nameEnd), node: child))
      child = Int(node.next)
    }
    items.sort(from: base) { scratch.compare($0.range, $1.range) < 0 }
    for index in base..<items.count {
      let item = items[index]
      if index > base, scratch.compare(items[index - 1].range, item.range) == 0 {
        throw error(at: item.node, "encode(to:) wrote it twice")
      }
      output.append(varint: UInt64(item.range.count))
      output.append(item.range, of: scratch)
      if nodes[item.node].kind == .scalar {
        output.append(nodes[item.node].payload, of: scratch)
      } else {
        try write(item.node, depth: depth)
      }
    }
  }

  private func writeItems(of list: Node, base: Int, depth: Int) throws {
    let (start, stride) = (output.count, Int(list.sortStride))
    var (child, written, elementStart) = (Int(list.first), 0, start)
    while child >= 0 {
      try write(child, depth: depth)
      (child, written) = (Int(nodes[child].next), written + 1)
      if stride > 0, written % stride == 0 || child < 0 {
        items.append(Item(start: elementStart, end: output.count))
        elementStart = output.count
      }
    }
    guard items.count - base > 1 else { return }
    items.sort(from: base) { output.compare($0.range, $1.range) < 0 }
    let spare = scratch.count
    for index in base..<items.count { scratch.append(items[index].range, of: output) }
    output.truncate(to: start)
    output.append(spare..<scratch.count, of: scratch)
    scratch.truncate(to: spare)
  }

  // MARK: Errors

  func path(to node: Int) -> [any CodingKey] {
    var (path, node) = ([any CodingKey](), node)
    while case let parent = Int(nodes[node].parent), parent >= 0 {
      if nodes[parent].kind == .record {
        path.append(PathKey(stringValue: scratch.string(nodes[node].name)))
      } else {
        var (index, sibling) = (0, Int(nodes[parent].first))
        while sibling != node { (index, sibling) = (index + 1, Int(nodes[sibling].next)) }
        path.append(PathKey(intValue: index))
      }
      node = parent
    }
    return path.reversed()
  }

  private func error(at node: Int, _ reason: String) -> StateCodingError {
    StateCodingError(field: path(to: node).fieldName, reason)
  }
}
