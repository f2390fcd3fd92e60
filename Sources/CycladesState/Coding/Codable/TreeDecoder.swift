/// Decodes a value from a `ParsedTree`, and refuses to lose any part of it.
///
/// Containers throw `DecodingError`, which an `init(from:)` may catch. It becomes a
/// `StateCodingError` at the top.
struct TreeDecoder: PooledCoder, ~Copyable {
  static let pool = CoderPool<TreeDecoder>()

  let tree = ParsedTree()
  /// The nodes whose `init(from:)` is running. An error leaves them in place, to name its field.
  private let calls = Stack<Int>()
  /// The fields for which `allKeys` found no key.
  private let unknownKeys = Stack<Int>()
  private let containers = ContainerCache()
  private let caseKeys = CaseKeyCache()
  private let reference: Immortal<TreeDecoder>
  /// How deep `init(from:)` calls are nested.
  private let callDepth = Immortal<Int> { _ in 0 }
  private let mode = Immortal<Mode> { _ in .strict }
  /// Set once a collapsed collection has failed to decode. Its own `init(from:)` then has the last word.
  private let expandsAll = Immortal<Bool> { _ in false }
  private let collectionTypes = ConformanceCache<any DecodableCollection.Type>()
  private let losslessTypes = ConformanceCache<any (LosslessCodable & FastCodable).Type>()
  private let conversions = Immortal<Conversions> { _ in .off }

  /// JSON has one kind of number, and reads a missing superclass as `nil`. This decoder does the
  /// same only where decoding fails otherwise, because a type may tell its cases apart by trying.
  private enum Conversions { case off, wanted, on }

  struct Options {
    /// The names of fields that the type may ignore; `nil` for all.
    var dropped: Set<String>?
    /// Extra capacity for each set and dictionary, which changes its order of iteration.
    var spareCapacity: (() -> Int)?
    /// See `UnreadFields`.
    var isFresh = false
    /// Whether the value is only compared, so that it accounts for nothing.
    var isTrial = false
    var resolver: (any ReferenceResolver)?
    var defaults: FieldDefaults?
  }

  /// `Options` in one word. Copying them for each small value would cost as much as decoding a field.
  enum Mode {
    case strict, fresh, knownFields
    indirect case custom(Options)
  }

  @inline(__always) private var options: Options {
    switch mode.value {
    case .strict: Options(dropped: [])
    case .fresh: Options(dropped: [], isFresh: true)
    case .knownFields: Options(dropped: nil)
    case .custom(let options): options
    }
  }

  init(_ reference: Immortal<TreeDecoder>) { self.reference = reference }

  @inline(__always) func decode<Value: Decodable>(
    _ type: Value.Type, from bytes: RawSpan, _ given: Mode
  ) throws(StateCodingError) -> Value {
    mode.value = given
    defer { reset() }
    return try tree.input.viewing(bytes) { () throws(StateCodingError) in
      guard try tree.parseRoot(depth: 0) == tree.input.count else {
        throw tree.malformed(0, "there are bytes after its end")
      }
      do throws(StateCodingError) { return try decodeRoot(type) } catch {
        guard conversions.value == .wanted else { throw error }
        return try decodeRootWithConversions(type)
      }
    }
  }

  @inline(never)
  private func decodeRootWithConversions<Value: Decodable>(_ type: Value.Type)
    throws(StateCodingError) -> Value
  {
    conversions.value = .on
    return try decodeRoot(type)
  }

  /// Decodes a value inside `depth` containers, and sets `end` to its size. It takes the strictest
  /// options, because the whole value is decoded with the right ones if this throws.
  func decode<Value: Decodable>(
    _ type: Value.Type, atStartOf bytes: RawSpan, depth: Int, end: inout Int
  ) throws(StateCodingError) -> Value {
    mode.value = .fresh
    defer { reset() }
    return try tree.input.viewing(bytes) { () throws(StateCodingError) in
      end = try tree.parseRoot(depth: depth)
      return try decodeRoot(type)
    }
  }

  @inline(__always)
  private func decodeRoot<Value: Decodable>(_ type: Value.Type) throws(StateCodingError) -> Value {
    let value: Value
    do { value = try decode(type, at: 0) } catch { throw explain(error) }
    if !tree.isAllRead { try finish(from: 0) }
    return value
  }

  private func reset() {
    tree.nodes.removeAll()
    calls.removeAll()
    unknownKeys.removeAll()
    expandsAll.value = false
    conversions.value = .off
    mode.value = .strict
  }

  // MARK: Values

  @inline(__always) func decode<Value: Decodable>(_ type: Value.Type, at node: Int) throws -> Value
  {
    tree.nodes[node].isRead = true
    if type == Int.self { return identityCast(try integer(Int.self, node)) }
    if type == String.self { return identityCast(try string(node)) }
    if type == Bool.self { return identityCast(try bool(node)) }
    if type == Double.self { return identityCast(try double(node)) }
    if type == Float.self { return identityCast(try float(node)) }
    if type == UInt64.self { return identityCast(try integer(UInt64.self, node)) }
    if type == Int64.self { return identityCast(try integer(Int64.self, node)) }
    if type == UInt32.self { return identityCast(try integer(UInt32.self, node)) }
    if type == Int32.self { return identityCast(try integer(Int32.self, node)) }
    if type == UInt16.self { return identityCast(try integer(UInt16.self, node)) }
    if type == Int16.self { return identityCast(try integer(Int16.self, node)) }
    if type == UInt8.self { return identityCast(try integer(UInt8.self, node)) }
    if type == Int8.self { return identityCast(try integer(Int8.self, node)) }
    if type == UInt.self { return identityCast(try integer(UInt.self, node)) }
    if type == Int128.self { return identityCast(try integer(Int128.self, node)) }
    if type == UInt128.self { return identityCast(try integer(UInt128.self, node)) }
    return try composite(type, node)
  }

  private func composite<Value: Decodable>(_ type: Value.Type, _ node: Int) throws -> Value {
    let stored = tree.nodes[node]
    if case .custom = mode.value { return try otherComposite(type, node) }
    guard stored.tag != .bytes, !stored.isCollapsed, conversions.value != .on else {
      return try otherComposite(type, node)
    }
    if type == [String].self, let strings = strings(node) { return identityCast(strings) }
    let depth = try enter(node)
    defer { callDepth.value = depth }
    return try initialize(type, node, depth: depth)
  }

  /// Out of line, because its optional and array types need lookups of metadata on entry.
  @inline(never)
  private func otherComposite<Value: Decodable>(_ type: Value.Type, _ node: Int) throws -> Value {
    if type == [UInt8].self, tree.nodes[node].tag == .bytes {
      return identityCast(tree.input.array(tree.nodes[node].contents))
    }
    if tree.nodes[node].tag == .bytes, FoundationData.isType(type) {
      return FoundationData.make(type, of: tree.input.array(tree.nodes[node].contents))
    }
    if tree.nodes[node].tag == .wideNegative, let value = try resolve(type, at: node) {
      return value
    }
    if conversions.value == .on {
      conversions.value = .off
      defer { conversions.value = .on }
      if let value = try? composite(type, node) as Value { return value }
    }
    let depth = try enter(node)
    defer { callDepth.value = depth }
    let entered = options.defaults.flatMap { $0.enter(type, at: node) ? $0 : nil }
    defer { entered?.leave() }
    if tree.nodes[node].isCollapsed { return enlarged(try large(type, node)) }
    let value = try initialize(type, node, depth: depth)
    return options.spareCapacity == nil ? value : enlarged(value)
  }

  /// Notes that a node's `init(from:)` begins, and returns the depth of its caller.
  @inline(__always) private func enter(_ node: Int) throws -> Int {
    let depth = callDepth.value
    guard depth < Format.callDepthMax else { throw corrupt(node, Format.tooDeep) }
    calls.truncate(to: depth)
    calls.append(node)
    callDepth.value = depth + 1
    return depth
  }

  @inline(__always)
  private func initialize<Value: Decodable>(_ type: Value.Type, _ node: Int, depth: Int) throws
    -> Value
  {
    let value = try Value(from: NodeDecoder(coder: reference, node: node))
    if !tree.consumeIfRead(node) { try accountForUnread(in: value, at: node) }
    calls.truncate(to: depth)
    return value
  }

  @inline(never) private func accountForUnread<Value: Decodable>(in value: Value, at node: Int)
    throws
  {
    guard !options.isTrial, try unread.exist(below: node), let value = value as? any Encodable
    else { return }
    try unread.account(for: value, at: node) {
      // Ignores unread fields, which would decode each nested value twice again.
      let own = mode.value
      mode.value = .custom(
        Options(dropped: nil, isTrial: true, resolver: options.resolver, defaults: options.defaults)
      )
      defer { mode.value = own }
      return try? Value(from: NodeDecoder(coder: reference, node: node)) as? any Encodable
    }
  }

  private var unread: UnreadFields {
    let options = options
    return UnreadFields(
      tree: tree, dropped: options.dropped, isFresh: options.isFresh,
      referenceScope: options.resolver?.scope ?? .none)
  }

  /// Whether to convert what does not decode as it is. If not, a second attempt may.
  private func converts() -> Bool {
    if conversions.value == .off { conversions.value = .wanted }
    return conversions.value == .on
  }

  /// The default of a field that a record lacks. Throws if it has none.
  @inline(never)
  func missing<Value: Decodable>(_ type: Value.Type, _ key: some CodingKey, in record: Int) throws
    -> Value
  {
    guard let bytes = options.defaults?.bytes(of: key.stringValue, in: record, of: tree) else {
      throw DecodingError.keyNotFound(key, context(record, "the field is missing"))
    }
    return try Self.pool.lend { try $0.value.decode(type, from: bytes.rawSpan, .knownFields) }
  }

  /// A `nil` that stands for a superclass that was not encoded.
  func missingSuperclass(of record: Int) -> Int? {
    guard converts() else { return nil }
    tree.nodes.append(.init(parent: Int32(record), use: .read))
    return tree.nodes.count - 1
  }

  /// Decodes a collapsed node, one element at a time if the type allows it.
  @inline(never) private func large<Value: Decodable>(_ type: Value.Type, _ node: Int) throws
    -> Value
  {
    let (depth, unknownCount) = (callDepth.value, unknownKeys.count)
    func readDirectly<Lossless: FastCodable>(_: Lossless.Type) throws -> Value? {
      let (read, range) = (DefaultCodec<Lossless>.shared.codec.fastRead, try tree.range(of: node))
      return tree.input.withBytes { read?($0.extracting(range)) }.map { identityCast($0) }
    }
    if let lossless = losslessTypes[type], let value = try readDirectly(lossless) {
      calls.truncate(to: depth - 1)
      if !options.isTrial { tree.nodes[node].isConsumed = true }
      return value
    }
    if !expandsAll.value, let collection = collectionTypes[type] {
      var elements = ElementDecoder(coder: reference, cursor: tree.children(of: node))
      let decoded = try? collection.init(elements: &elements)
      // These refer to nodes that are gone.
      unknownKeys.truncate(to: unknownCount)
      calls.truncate(to: decoded == nil ? depth : depth - 1)
      if let decoded {
        if !options.isTrial { tree.nodes[node].isConsumed = true }
        return decoded as! Value
      }
      expandsAll.value = true
    }
    return try initialize(type, node, depth: depth - 1)
  }

  @inline(never) private func enlarged<Value>(_ value: Value) -> Value {
    guard let spare = options.spareCapacity, Value.self is any UnorderedCollection.Type,
      var collection = value as? any UnorderedCollection
    else { return value }
    collection.reserveCapacity(collection.count + spare())
    return collection as? Value ?? value
  }

  @inline(__always)
  private func integer<Integer: FixedWidthInteger>(_ type: Integer.Type, _ node: Int) throws
    -> Integer
  {
    let stored = tree.nodes[node]
    if stored.tag == .unsigned, let value = Integer(exactly: stored.value) { return value }
    return try otherInteger(type, node)
  }

  private func otherInteger<Integer: FixedWidthInteger>(_ type: Integer.Type, _ node: Int) throws
    -> Integer
  {
    let stored = tree.nodes[node]
    var magnitude = UInt128(stored.value)
    switch stored.tag {
    case .unsigned, .negative: break
    case .wideUnsigned, .wideNegative:
      guard collectionReference(at: node) == nil else { throw mismatch(type, node) }
      var offset = Int(stored.value)
      magnitude = UInt128(try tree.varint(&offset, of: node))
      magnitude |= UInt128(try tree.varint(&offset, of: node)) << 64
    case .double:
      if let value = Integer(exactly: Double(bitPattern: stored.value)), converts() { return value }
      throw mismatch(type, node)
    default: throw mismatch(type, node)
    }
    let isNegative = stored.tag == .negative || stored.tag == .wideNegative
    guard let value = Integer(exactly: magnitude), Integer.isSigned || !isNegative else {
      throw corrupt(node, "the number does not fit in \(type)")
    }
    return isNegative ? ~value : value
  }

  private func string(_ node: Int) throws -> String {
    guard tree.nodes[node].tag == .string else { throw mismatch(String.self, node) }
    return tree.input.string(tree.nodes[node].contents)
  }

  /// A short list that has only strings. Records often have one, and `Array`'s own decoding is slow.
  private func strings(_ list: Int) -> [String]? {
    let children = tree.nodes[list].tag == .list ? tree.nodes[list].contents : nil
    guard let children, children.allSatisfy({ tree.nodes[$0].tag == .string }) else { return nil }
    return children.map { child in
      tree.nodes[child].isRead = true
      return tree.input.string(tree.nodes[child].contents)
    }
  }

  private func bool(_ node: Int) throws -> Bool {
    let tag = tree.nodes[node].tag
    guard tag == .true || tag == .false else { throw mismatch(Bool.self, node) }
    return tag == .true
  }

  private func double(_ node: Int) throws -> Double {
    guard tree.nodes[node].tag == .double else {
      let integer = try? otherInteger(Int128.self, node)
      if let value = integer.flatMap({ Double(exactly: $0) }), converts() { return value }
      throw mismatch(Double.self, node)
    }
    return Double(bitPattern: tree.nodes[node].value)
  }

  private func float(_ node: Int) throws -> Float {
    let value = try double(node)
    guard value.isNaN || Double(Float(value)) == value else {
      throw corrupt(node, "the number does not fit in Float")
    }
    return Float(value)
  }

  func isNil(_ node: Int) -> Bool {
    guard tree.nodes[node].tag == .null else { return false }
    tree.nodes[node].isRead = true
    return true
  }

  // MARK: References

  private func collectionReference(at node: Int) -> CollectionReference? {
    guard tree.nodes[node].tag == .wideNegative, options.resolver != nil else { return nil }
    return tree.input.withBytes { CollectionReference(in: $0, at: tree.nodes[node].start) }
  }

  /// The collection that a node refers to, if it is a reference and has this type.
  @inline(never) func resolve<Value>(_ type: Value.Type, at node: Int) throws -> Value? {
    guard let found = collectionReference(at: node), let resolver = options.resolver else {
      return nil
    }
    tree.nodes[node].isRead = true
    return try resolver.resolve(found, as: type)
  }

  @inline(never) private func noContainer(_ expected: String, _ node: Int) -> DecodingError {
    if let found = collectionReference(at: node) {
      options.resolver?.needsElements(of: found)
    }
    return mismatch(expected, node)
  }

  // MARK: Containers

  @inline(__always)
  func record<Key: CodingKey>(_ key: Key.Type, at node: Int) throws -> KeyedDecodingContainer<Key> {
    guard tree.nodes[node].tag == .record else { throw noContainer("a record", node) }
    tree.nodes[node].isRead = true
    if tree.nodes[node].isCollapsed { try tree.expand(node) }
    return containers.container(key, at: node) { makeRecord(key, at: node) }
  }

  @inline(never)
  private func makeRecord<Key: CodingKey>(_ key: Key.Type, at node: Int) -> KeyedDecodingContainer<
    Key
  > {
    let container = KeyedDecodingContainer(RecordDecoder<Key>(coder: reference, node: node))
    containers.store(container, key, at: node)
    return container
  }

  func list(at node: Int) throws -> ListDecoder {
    let tag = tree.nodes[node].tag
    guard tag == .list || tag == .bytes else { throw noContainer("a list", node) }
    tree.nodes[node].isRead = true
    if tree.nodes[node].isCollapsed { try tree.expand(node) }
    return ListDecoder(coder: reference, node: node)
  }

  func keys<Key: CodingKey>(of record: Int) -> [Key] {
    // An enum has one key, and making its array costs more than decoding its fields.
    guard tree.nodes[record].count == 1,
      let name = tree.input.smallString(tree.nodes[Int(tree.nodes[record].value)].name)
    else { return makeKeys(of: record) }
    return caseKeys.keys(named: name) { makeKeys(of: record) }
  }

  @inline(never) private func makeKeys<Key: CodingKey>(of record: Int) -> [Key] {
    var keys: [Key] = []
    keys.reserveCapacity(tree.nodes[record].count)
    for child in tree.nodes[record].contents {
      if let key = Key(stringValue: tree.input.string(tree.nodes[child].name)) {
        keys.append(key)
      } else if unknownKeys.count < 64 {
        unknownKeys.append(child)
      }
    }
    return keys
  }

  // MARK: Errors

  /// Throws if a node from `first` on holds something that was not decoded.
  func finish(from first: Int) throws(StateCodingError) {
    var index = first
    while index < tree.nodes.count {
      defer { index += 1 }
      let node = tree.nodes[index]
      if node.isRead {
        if node.isCollapsed, !node.isConsumed { try tree.expand(index) }
        continue
      }
      let parent = tree.nodes[Int(node.parent)]
      guard parent.isRead, !parent.isConsumed else { continue }
      let isField = parent.tag == .record
      if unread.mayDrop(index) { continue }
      throw StateCodingError(
        field: tree.path(to: index).fieldName,
        "the type does not decode it, so it would be lost"
          + (node.use == .changed ? "; to keep it, declare it with var, or decode it" : "")
          + (isField ? "; to discard it, list its name in StateCodec.codable(dropping:)" : ""))
    }
  }

  @inline(never) private func explain(_ error: any Error) -> StateCodingError {
    let node = calls.count > 0 ? calls[calls.count - 1] : 0
    switch error as? DecodingError {
    case .keyNotFound(let key, let context):
      return StateCodingError(
        field: (context.codingPath + [key]).fieldName,
        "it is missing; a field that was added later must be optional")
    case .typeMismatch(_, let context), .valueNotFound(_, let context), .dataCorrupted(let context):
      // A synthesized enum only says that it found no key.
      for index in 0..<unknownKeys.count {
        let key = unknownKeys[index]
        guard tree.nodes[key].parent == node, tree.nodes[node].count == 1 else { continue }
        return StateCodingError(field: tree.path(to: key).fieldName, "the type has no such case")
      }
      let path = context.codingPath.isEmpty ? tree.path(to: node) : context.codingPath
      return StateCodingError(field: path.fieldName, context.debugDescription)
    default: return StateCodingError(field: tree.path(to: node).fieldName, "\(error)")
    }
  }

  func context(_ node: Int, _ reason: String) -> DecodingError.Context {
    DecodingError.Context(codingPath: tree.path(to: node), debugDescription: reason)
  }

  @inline(never) private func corrupt(_ node: Int, _ reason: String) -> DecodingError {
    .dataCorrupted(context(node, reason))
  }

  @inline(never) private func mismatch(_ expected: Any, _ node: Int) -> DecodingError {
    let found =
      switch tree.nodes[node].tag {
      case .null: "nil"
      case .false, .true: "a Boolean"
      case .unsigned, .negative, .wideUnsigned, .wideNegative: "an integer"
      case .double: "a floating-point number"
      case .string: "a string"
      case .bytes, .list: "a list"
      case .record: "a record"
      }
    let type = expected as? Any.Type ?? Any.self
    let context = context(node, "expected \(expected), found \(found)")
    return tree.nodes[node].tag == .null
      ? .valueNotFound(type, context) : .typeMismatch(type, context)
  }
}
