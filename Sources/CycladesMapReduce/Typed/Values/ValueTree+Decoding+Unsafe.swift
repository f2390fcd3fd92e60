internal import CCycladesRows
internal import FoundationEssentials

extension ValueTree {
  /// - Parameter isMember: Whether it is a member or an element, which in a job's input is read as a cell
  ///   is. A type that tries one form after another must see that JSON's 7 is not "7".
  @inline(__always) func decode<Value: Decodable>(
    _ type: Value.Type, at node: Int32, isMember: Bool = false
  ) throws -> Value {
    let kind = self[node].kind
    if type == Int.self, kind == .number, self[node].scale == 0,
      let number = Int(exactly: self[node].bits)
    {
      return sameType(number)
    }
    if type == Double.self, kind == .double { return sameType(self[node].double) }
    if type == String.self, kind == .text { return sameType(string(self[node].bytes)) }
    guard types[type] == .other, type != [Int].self else {
      return try decodeLeaf(type, at: node, isMember: isMember)
    }
    return try Value(from: ValueTreeDecoder(tree: self, node: node))
  }

  @inline(never) private func decodeLeaf<Value: Decodable>(
    _ type: Value.Type, at node: Int32, isMember: Bool
  )
    throws -> Value
  {
    func checked<Leaf>(_ value: Leaf?, _ name: StaticString) throws -> Value {
      guard let value else { throw mismatch(type, at: node, "\(name)") }
      return sameType(value)
    }
    let leaf = types[type]
    let node = try input?.interpret(node, of: self, as: leaf, isMember: isMember) ?? node
    let kind = self[node].kind
    switch leaf {
    case .signed, .unsigned:
      // The engine's own numbers have 38 digits.
      if kind == .digits, let wide = type as? any FixedWidthInteger.Type,
        let number = wide.init(string(self[node].bytes)) as? Value
      {
        return number
      }
      let isFloat = kind == .double || kind == .float
      let number = isFloat ? Int128(exactly: self[node].double) : fixed(node)?.mantissa(places: 0)
      return try checked(number.flatMap { leaf.integer($0, as: type) }, "an integer that fits")
    case .string: return try checked(text(node), "text")
    case .double: return try checked(double(node), "a number")
    case .float:
      return try checked(double(node).flatMap(Float.init(fitting:)), "a number that fits")
    case .boolean:
      let word = self[node].isUntyped ? text(node).flatMap(CellText.boolean) : nil
      return try checked(kind == .boolean ? self[node].bits != 0 : word, "true or false")
    case .date: return try checked(date(node), "a date")
    case .day: return try checked(date(node).map { Day($0, in: zone) }, "a date")
    case .decimal: return try checked(decimal(node), "a number of at most 38 digits")
    case .data where kind == .binary: return sameType(Data(bytes(self[node].bytes).copied()))
    case .data where kind == .list: return sameType(Data(try decode([UInt8].self, at: node)))
    case .data: return try checked(text(node).flatMap { Data(base64Encoded: $0) }, "Base64")
    case .url where kind != .record:
      return try checked(text(node).flatMap { URL(string: $0) }, "a URL")
    case .duration where kind != .list: return try checked(duration(node), "a duration")
    case .other where kind == .list:
      var numbers: [Int] = []
      numbers.reserveCapacity(Int(self[node].count))
      try forEachChild(of: node) { numbers.append(try decode(Int.self, at: $0, isMember: true)) }
      return sameType(numbers)
    default: return try Value(from: ValueTreeDecoder(tree: self, node: node))
    }
  }

  fileprivate func mismatch(_ type: Any.Type, at node: Int32, _ wanted: String) -> DecodingError {
    let context = DecodingError.Context(
      codingPath: path(to: node),
      debugDescription: "\(excerpt(of: node))\(place(of: node)) is not \(wanted)")
    return self[node].kind == .null ? .valueNotFound(type, context) : .typeMismatch(type, context)
  }

  /// NaN is a missing value in the input, but not in the shuffle.
  @inline(__always) fileprivate func isNil(_ node: Int32) -> Bool {
    switch self[node].kind {
    case .null: true
    case .double, .float: self[node].double.isNaN && input != nil
    default: false
    }
  }

  /// An exact number.
  func fixed(_ node: Int32) -> FixedDecimal? {
    switch self[node].kind {
    case .number: FixedDecimal(mantissa: self[node].bits, scale: Int(self[node].scale))
    case .decimal: storedDecimal(node).fixed
    default: digits(node).flatMap { BigDecimal(Array($0.utf8))?.fixed }
    }
  }

  func digits(_ node: Int32) -> String? {
    switch self[node].kind {
    case .number: BigDecimal(self[node].bits, scale: Int(self[node].scale)).description
    case .decimal: storedDecimal(node).description
    case .double: self[node].double.description
    case .float: Float(self[node].double).description
    case .digits: string(self[node].bytes)
    case .text where self[node].isUntyped: string(self[node].bytes)
    default: nil
    }
  }

  func double(_ node: Int32) -> Double? {
    if self[node].kind == .double { return self[node].double }
    // A job's own JSON has NaN and infinity as strings.
    if self[node].kind == .text, input == nil, let number = text(node).flatMap(Double.init),
      !number.isFinite
    {
      return number
    }
    return (self[node].kind == .number ? fixed(node)?.double : nil)
      ?? digits(node).flatMap(Double.init)
  }

  private func decimal(_ node: Int32) -> Decimal? {
    if self[node].kind == .decimal { return storedDecimal(node) }
    let exact =
      self[node].kind == .text ? BigDecimal(bytes(self[node].bytes).copied())?.fixed : fixed(node)
    return exact.flatMap { Decimal(mantissa: $0.mantissa, scale: $0.scale) }
  }

  /// What JSON has as a string.
  func text(_ node: Int32) -> String? {
    switch self[node].kind {
    case .text: string(self[node].bytes)
    case .binary: String(validating: bytes(self[node].bytes).copied(), as: UTF8.self)
    case .date: String(excerpt(of: node).dropFirst().dropLast())
    default: nil
    }
  }

  func date(_ node: Int32) -> Date? {
    if self[node].kind == .date { return Date(timeIntervalSinceReferenceDate: self[node].double) }
    guard self[node].kind == .text else { return nil }
    let date = DateFormat().read(bytes(self[node].bytes))
    return date.isValid ? Date(date, zone: zone) : Date(infinity: string(self[node].bytes))
  }

  private func duration(_ node: Int32) -> Duration? {
    if self[node].kind == .duration { return Duration(attoseconds: self[node].bits) }
    return text(node).flatMap { Duration(text: Array($0.utf8)) }
  }
}

struct ValueTreeDecoder: Decoder {
  let tree: ValueTree
  let node: Int32

  var codingPath: [any CodingKey] { tree.path(to: node) }
  var userInfo: [CodingUserInfoKey: Any] { [:] }

  @inline(__always) func container<Key>(keyedBy _: Key.Type) throws -> KeyedDecodingContainer<Key> {
    guard tree[node].kind == .record else {
      throw tree.mismatch([String: Any].self, at: node, "an object")
    }
    guard let held = unsafe tree.decoders.container(for: node, keyedBy: Key.self) else {
      return makeContainer()
    }
    return unsafe Held.value(at: held)
  }

  @inline(never) private func makeContainer<Key>() -> KeyedDecodingContainer<Key> {
    let slot = tree.decoders.addSlot(for: node, keyedBy: Key.self)
    let container = KeyedDecodingContainer(
      Members<Key>(record: RecordReference(tree, node, slot: slot)))
    return slot?.hold(container) ?? container
  }

  func unkeyedContainer() throws -> any UnkeyedDecodingContainer {
    if tree[node].kind == .record, tree[node].scale == ValueTree.mapMark {
      return Elements(tree: tree, node: tree.alternating(node))
    }
    // PostgreSQL writes an empty array as {}.
    guard tree[node].kind == .list || tree[node].kind == .record && tree[node].count == 0 else {
      throw tree.mismatch([Any].self, at: node, "a list")
    }
    return Elements(tree: tree, node: node)
  }

  func singleValueContainer() -> any SingleValueDecodingContainer { self }
}

extension ValueTreeDecoder: WideSingleValueDecoding {
  func decodeNil() -> Bool { tree.isNil(node) }

  @inline(__always) func decode<Value: Decodable>(_ type: Value.Type) throws -> Value {
    try tree.decode(type, at: node)
  }
}

private struct Members<Key: CodingKey>: OptionalContainer {
  let record: RecordReference

  @inline(__always) private var tree: ValueTree { record.tree }
  @inline(__always) private var node: Int32 { record.node }

  var codingPath: [any CodingKey] { tree.path(to: node) }

  var allKeys: [Key] {
    let held: UnsafeRawPointer? = unsafe record.withTree { tree in
      guard tree[node].count == 1 else { return nil }
      let name = tree[tree[node].first].name
      return unsafe tree.decoders.keys(ofCase: tree.bytes(name), keyedBy: Key.self)
    }
    guard let held = unsafe held else { return findKeys() }
    return unsafe Held.value(at: held)
  }

  @inline(never) private func findKeys() -> [Key] {
    var keys: [Key] = []
    tree.forEachChild(of: node) {
      if let key = Key(stringValue: tree.string(tree[$0].name)) { keys.append(key) }
    }
    // The keys of a dictionary, which may be any string, would fill the pool.
    guard tree[node].count == 1, keys.count == 1, Key(stringValue: "\0") == nil else { return keys }
    let name = tree.bytes(tree[tree[node].first].name).copied()
    return tree.decoders.addSlot(for: node, keyedBy: Key.self, caseName: name)?.hold(keys) ?? keys
  }

  @inline(__always) private func find(_ key: Key) -> Int32? {
    record.withTree { $0.member(key.stringValue, of: node) } ?? findLoosely(key.stringValue)
  }

  /// As for columns, but another key's own member is never taken.
  @inline(never) private func findLoosely(_ name: String) -> Int32? {
    let tree = tree
    var found: Int32?
    tree.forEachChild(of: node) { child in
      guard found == nil, tree.bytes(tree[child].name).hasLetters(of: name),
        Key(stringValue: tree.string(tree[child].name)) == nil
      else { return }
      found = child
    }
    return found
  }

  private var unreadNames: [String] {
    guard let keys = PlainEnum.cases(of: Key.self) else { return [] }
    let read = Set(keys.compactMap(find))
    return tree.children(of: node).filter { !read.contains($0) }.map { tree.string(tree[$0].name) }
  }

  @inline(__always) private func member(_ key: Key) throws -> Int32 {
    guard let child = find(key) else { throw noMember(key) }
    return child
  }

  @inline(never) private func noMember(_ key: Key) -> any Error {
    let reason = "the object\(tree.place(of: node)) has no key \"\(key.stringValue)\""
    return DecodingError.keyNotFound(key, .init(codingPath: codingPath, debugDescription: reason))
  }

  func contains(_ key: Key) -> Bool { find(key) != nil }
  func decodeNil(forKey key: Key) throws -> Bool { try tree.isNil(member(key)) }

  @inline(__always) func decode<Value: Decodable>(_ type: Value.Type, forKey key: Key) throws
    -> Value
  {
    try record.withTree { try $0.decode(type, at: member(key), isMember: true) }
  }

  @inline(__always) func optional<Value: Decodable>(_ type: Value.Type, _ key: Key) throws -> Value?
  {
    let child = find(key)
    return try record.withTree { tree in
      if let input = tree.input {
        input.optionals.note(member: key.stringValue, isPresent: child != nil) { unreadNames }
        if let child, input.isMissing(child, of: tree, as: tree.types[type]) { return nil }
      }
      guard let child, !tree.isNil(child) else { return nil }
      return try tree.decode(type, at: child, isMember: true)
    }
  }

  func nestedContainer<Nested>(keyedBy type: Nested.Type, forKey key: Key) throws
    -> KeyedDecodingContainer<Nested>
  {
    try record.withTree {
      try ValueTreeDecoder(tree: $0, node: member(key)).container(keyedBy: type)
    }
  }

  func nestedUnkeyedContainer(forKey key: Key) throws -> any UnkeyedDecodingContainer {
    try ValueTreeDecoder(tree: tree, node: member(key)).unkeyedContainer()
  }

  func superDecoder() -> any Decoder {
    ValueTreeDecoder(tree: tree, node: tree.member("super", of: node) ?? tree.add())
  }

  func superDecoder(forKey key: Key) -> any Decoder {
    ValueTreeDecoder(tree: tree, node: find(key) ?? tree.add())
  }
}

private struct Elements: WideUnkeyedDecoding {
  let tree: ValueTree
  let node: Int32
  private var next: Int32
  private(set) var currentIndex = 0

  init(tree: ValueTree, node: Int32) {
    (self.tree, self.node, next) = (tree, node, tree[node].first)
  }

  var codingPath: [any CodingKey] { tree.path(to: node) }
  var count: Int? { Int(tree[node].count) }
  var isAtEnd: Bool { next < 0 }

  /// An element that fails to decode stays the next one.
  @inline(__always) private mutating func take<Value>(_ body: (ValueTreeDecoder) throws -> Value)
    throws
    -> Value
  {
    guard next >= 0 else { throw tree.mismatch(Value.self, at: node, "long enough") }
    let value = try body(ValueTreeDecoder(tree: tree, node: next))
    next = tree[next].next
    currentIndex += 1
    return value
  }

  mutating func decodeNil() throws -> Bool {
    try (isAtEnd || tree.isNil(next)) && take { _ in true }
  }

  @inline(__always) mutating func decode<Value: Decodable>(_ type: Value.Type) throws -> Value {
    try take { try $0.tree.decode(type, at: $0.node, isMember: true) }
  }

  mutating func nestedContainer<Nested>(keyedBy type: Nested.Type) throws
    -> KeyedDecodingContainer<Nested>
  {
    try take { try $0.container(keyedBy: type) }
  }

  mutating func nestedUnkeyedContainer() throws -> any UnkeyedDecodingContainer {
    try take { try $0.unkeyedContainer() }
  }

  mutating func superDecoder() throws -> any Decoder { try take { $0 } }
}

extension RawSpan {
  /// Whether a name differs only in ASCII's letter case, blanks, hyphens, points and underscores.
  fileprivate func hasLetters(of name: String) -> Bool {
    func isLetter(_ byte: UInt8) -> Bool {
      byte != .space && byte != .minus && byte != .point && byte != 0x5F
    }
    var others = name.utf8.lazy.filter(isLetter).makeIterator()
    for offset in byteOffsets where isLetter(byte(offset)) {
      guard others.next()?.lowercased == byte(offset).lowercased else { return false }
    }
    return others.next() == nil
  }
}

extension DecodingError {
  /// One line for the user.
  var reason: String {
    switch self {
    case .typeMismatch(_, let context), .valueNotFound(_, let context),
      .keyNotFound(_, let context), .dataCorrupted(let context):
      context.debugDescription
    @unknown default: "\(self)"
    }
  }
}
