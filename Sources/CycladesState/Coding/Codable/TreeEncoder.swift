import CycladesStateMachine

/// Encodes a value in two passes: `Codable` builds a tree, which is then written in canonical order.
///
/// A tree is needed because `encode(to:)` may fill several containers in any order. Sets,
/// dictionaries and long arrays stay outside it, so that the tree of a large state is small.
struct TreeEncoder: PooledCoder, ~Copyable {
  static let pool = CoderPool<TreeEncoder>()

  enum Kind: UInt8 { case empty, scalar, bytes, list, record, collection }

  private struct Node: BitwiseCopyable {
    var nameStart: Int32
    var nameEnd: Int32
    var parent: Int32
    var next: Int32 = -1
    /// The first and last child; for `scalar` and `bytes`, the bounds in `scratch`; for
    /// `collection`, the index in `collections`.
    var first: Int32 = -1
    var last: Int32 = -1
    var count: Int32 = 0
    var kind = Kind.empty
    /// The index in a list; negative for a field.
    var position: Int32 = -1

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

  private struct FieldName: Hashable {
    let record: Int
    let name: ExactString
  }

  private let nodes = Stack<Node>()
  /// Names and encoded scalars, in the order of their arrival.
  private let scratch = Stack<UInt8>()
  private let collections = Immortal<[any EncodableCollection]> { _ in [] }
  private let items = Stack<Item>()
  /// The nodes whose `encode(to:)` is running.
  private let calls = Stack<Int>()
  /// The nodes that were given two different things.
  private let conflicts = Stack<Int>()
  /// The nested containers of large records. An entry may be left from a node that is gone.
  private let nestedFields = Immortal<[FieldName: Int]> { _ in [:] }
  private let collectionTypes = ConformanceCache<any EncodableCollection.Type>()
  private let containers = ContainerCache()
  private let reference: Immortal<TreeEncoder>
  private let referenceScope = Immortal<ReferenceScope> { _ in .none }
  private let doubts = Immortal<Doubts> { _ in Doubts() }
  private let losslessTypes = ConformanceCache<any (LosslessCodable & FastCodable).Type>()
  /// For codecs that users write.
  let reply = Immortal<Reply> { _ in Reply() }

  init(_ reference: Immortal<TreeEncoder>) { self.reference = reference }

  @inline(__always) func encode(_ value: some Encodable, to output: inout FastEncoder) throws {
    defer { reset() }
    referenceScope.value = output.referenceScope
    if output.doubts.all != nil { doubts.value.all = [] }
    try write(value, in: -1, position: nil, to: &output)
    if doubts.value.hasAny {
      output.doubts.hasAny = true
      output.doubts.all? += doubts.value.all ?? []
    }
  }

  /// Builds the tree of a value or of a collection's element, writes it, and removes it.
  func write(
    _ value: some Encodable, in parent: Int, position: Int?, name: String = "",
    to output: inout FastEncoder
  ) throws {
    let (node, start, collectionCount) = (nodes.count, scratch.count, collections.value.count)
    defer {
      nodes.truncate(to: node)
      scratch.truncate(to: start)
      while collections.value.count > collectionCount { collections.value.removeLast() }
    }
    if !name.isEmpty { scratch.append(name, isCounted: false) }
    nodes.append(
      Node(
        nameStart: Int32(clamping: start), nameEnd: Int32(clamping: scratch.count),
        parent: Int32(parent), position: Int32(clamping: position ?? -1)))
    try encode(value, at: node)
    if conflicts.count > 0 {
      throw error(at: conflicts[0], "encode(to:) wrote more than one kind of container or value")
    }
    try write(node, to: &output)
  }

  private func reset() {
    nodes.removeAll()
    scratch.removeAll()
    items.removeAll()
    conflicts.removeAll()
    doubts.value = Doubts()
    if !nestedFields.value.isEmpty { nestedFields.value = [:] }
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
    var depth = 0
    while depth < calls.count, calls[calls.count - 1 - depth] == node { depth += 1 }
    // A record leaves out its absent fields, so a `nil` there may be inside an optional already.
    if depth > (nodes[node].parent >= 0 && nodes[node].position < 0 ? 0 : 1) {
      doubts.value.note(.nestedNil(depth: depth, field: path(to: node).fieldName))
    }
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
    let bits = double.canonicalBits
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
    if FoundationData.isType(Value.self), nodes[node].kind == .empty,
      case let bytes = FoundationData.bytes(of: value), !bytes.isEmpty
    {
      return try encodeComposite(bytes, at: node)
    }
    if FoundationUUID.isType(Value.self) {
      let start = scratch.count
      FoundationUUID.append(value, to: scratch)
      return try set(node, .scalar, from: start)
    }
    guard calls.count < Format.callDepthMax else { throw error(at: node, Format.tooDeep) }
    guard max(scratch.count, nodes.count) <= Format.byteCountMax else {
      throw error(at: node, Format.tooLarge)
    }
    if let type = collectionTypes[Value.self], nodes[node].kind == .empty {
      if let large = referred(value) { return set(node, to: DeferredReference(collection: large)) }
      if let collection = type.deferring(value) { return set(node, to: collection) }
    }
    if case let actual = type(of: value), actual != Value.self {
      doubts.value.note(.subclass(actual, of: Value.self, field: path(to: node).fieldName))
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
  }

  /// The standard collection, if a reference is to stand for it.
  private func referred(_ value: some Any) -> (any SeparableCollection)? {
    switch referenceScope.value {
    case .none, .durable: nil
    case .large(let countMin):
      (value as? any SeparableCollection).flatMap {
        $0.count >= countMin && $0.isSeparable ? $0 : nil
      }
    case .all: (value as? any SeparableCollection).flatMap { $0.count > 1 ? $0 : nil }
    }
  }

  private func set(_ node: Int, to collection: any EncodableCollection) {
    nodes[node].kind = .collection
    nodes[node].first = Int32(collections.value.count)
    collections.value.append(collection)
  }

  func encode(referable collection: some ReferableCollection, at node: Int) throws {
    guard nodes[node].kind == .empty else {
      return try collection.plain.encode(to: NodeEncoder(coder: reference, node: node))
    }
    guard referenceScope.value != .none, collection.identity != nil else {
      return try encode(collection.plain, at: node)
    }
    set(node, to: DeferredReference(collection: collection))
  }

  func set(_ node: Int, toEncoded bytes: RawSpan) throws {
    scratch.append(bytes)
    try set(node, .scalar, from: scratch.count - bytes.byteCount)
  }

  /// Moves a collection into the tree, because `encode(to:)` adds to it, as when a type flattens a
  /// dictionary into its own fields.
  @inline(never) private func expand(_ node: Int) {
    let collection = collections.value[Int(nodes[node].first)]
    (nodes[node].kind, nodes[node].first) = (.empty, -1)
    do { try collection.encode(to: NodeEncoder(coder: reference, node: node)) } catch {
      conflicts.append(node)
    }
  }

  /// Makes `node` a container, and returns the node to add children to.
  func open(_ node: Int, as kind: Kind) -> Int {
    if nodes[node].kind == .collection { expand(node) }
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
    return addChild(to: record, nameStart: start, position: -1)
  }

  /// The field for a nested container, which `encode(to:)` may ask for several times.
  func findOrAddField(_ name: String, to record: Int) -> Int {
    let start = scratch.count
    scratch.append(name, isCounted: false)
    func matches(_ node: Int) -> Bool {
      nodes[node].parent == record && nodes[node].kind != .scalar
        && scratch.compare(nodes[node].name, start..<scratch.count) == 0
    }
    var child = Int(nodes[record].first)
    for _ in 0..<min(Int(nodes[record].count), Format.treeElementsMax) {
      if matches(child) { return child }
      child = Int(nodes[child].next)
    }
    if nodes[record].count >= Format.treeElementsMax {
      let key = FieldName(record: record, name: ExactString(name))
      if let known = nestedFields.value[key], known < nodes.count, matches(known) { return known }
      nestedFields.value[key] = nodes.count
    }
    return addChild(to: record, nameStart: start, position: -1)
  }

  func addItem(to list: Int) -> Int {
    unpack(list)
    return addChild(to: list, nameStart: scratch.count, position: nodes[list].count)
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

  @inline(__always) private func addChild(to parent: Int, nameStart: Int, position: Int32) -> Int {
    let child = Int32(truncatingIfNeeded: nodes.count)
    nodes.append(
      Node(
        nameStart: Int32(clamping: nameStart), nameEnd: Int32(clamping: scratch.count),
        parent: Int32(truncatingIfNeeded: parent), position: position))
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

  private func write(_ index: Int, to output: inout FastEncoder) throws {
    let node = nodes[index]
    if node.kind == .bytes {
      output.append(.bytes)
      output.append(varint: UInt64(node.payload.count))
    }
    if node.kind == .scalar || node.kind == .bytes {
      return scratch.write(node.payload, to: &output)
    }
    guard output.depth < Format.depthMax else { throw error(at: index, Format.tooDeep) }
    if node.kind == .collection { return try writeCollection(index, to: &output) }
    guard node.kind == .list else { return try writeFields(of: node, to: &output) }
    try output.begin(.list, count: Int(node.count))
    defer { output.end() }
    var child = Int(node.first)
    while child >= 0 {
      try write(child, to: &output)
      child = Int(nodes[child].next)
    }
  }

  @inline(never) private func writeCollection(_ node: Int, to output: inout FastEncoder) throws {
    // A copy, because its elements may add further collections.
    let collection = collections.value[Int(nodes[node].first)]
    func writeDirectly<Lossless: FastCodable>(_ value: some Any, as _: Lossless.Type) throws {
      try DefaultCodec<Lossless>.shared.codec.write(identityCast(value), &output)
    }
    do {
      // Near the limit of depth, the elements take the path that can name a field in an error.
      if output.depth < Format.depthMax / 2, let type = losslessTypes[type(of: collection)] {
        return try writeDirectly(collection, as: type)
      }
      try collection.write(at: node, of: reference, to: &output)
    } catch let unnamed as StateCodingError where unnamed.field.isEmpty {
      throw error(at: node, unnamed.reason)
    }
  }

  private func writeFields(of record: Node, to output: inout FastEncoder) throws {
    let base = items.count
    defer { items.truncate(to: base) }
    var child = Int(record.first)
    while child >= 0 {
      let node = nodes[child]
      items.append(Item(start: Int(node.nameStart), end: Int(node.nameEnd), node: child))
      child = Int(node.next)
    }
    items.sort(from: base) { scratch.compare($0.range, $1.range) < 0 }
    // The last value of a repeated field counts, as in JSON. The sort is stable.
    var end = base
    for index in base..<items.count {
      if end == base || scratch.compare(items[end - 1].range, items[index].range) != 0 { end += 1 }
      items[end - 1] = items[index]
    }
    try output.begin(.record, count: end - base)
    defer { output.end() }
    for index in base..<end {
      let item = items[index]
      output.append(varint: UInt64(item.range.count))
      scratch.write(item.range, to: &output)
      if nodes[item.node].kind == .scalar {
        scratch.write(nodes[item.node].payload, to: &output)
      } else {
        try write(item.node, to: &output)
      }
    }
  }

  // MARK: Errors

  func path(to node: Int) -> [any CodingKey] {
    var (path, node) = ([any CodingKey](), nodes[node])
    while node.parent >= 0 {
      path.append(
        node.position < 0
          ? PathKey(stringValue: scratch.string(node.name)) : PathKey(intValue: Int(node.position)))
      node = nodes[Int(node.parent)]
    }
    return path.reversed()
  }

  private func error(at node: Int, _ reason: String) -> StateCodingError {
    StateCodingError(field: path(to: node).fieldName, reason)
  }
}
