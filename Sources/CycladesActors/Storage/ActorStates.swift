import CycladesState

/// What a commit stores of an actor's state.
struct StateChange: Sendable {
  var bytes: SmallBytes
  /// Whether the bytes are changes, which format 2 adds, and not the whole state.
  var isDelta = false
}

/// The states of a shard's actors. A `name` is an encoded `ActorAddress`.
struct ActorStates: Sendable {
  /// A type stays when its last actor is removed, because digests include it.
  private var types: [(name: SmallBytes, table: StateTable)] = []

  var count: Int { types.reduce(0) { $0 + $1.table.count } }
  var byteCount: Int { types.reduce(0) { $0 + $1.table.byteCount } }

  func keys(ofType type: String, from cursor: KeyCursor?) -> KeyPage {
    let name = Array(type.utf8)
    return index(of: name.rawSpan).map { types[$0].table.keys(from: cursor) } ?? KeyPage(keys: [])
  }

  /// A page of the states of a type, and where the next begins.
  func states(ofType type: String, from cursor: KeyCursor?, keyBytesTarget: Int) -> (
    states: [(key: String, state: StoredState)], next: KeyCursor?
  ) {
    let name = Array(type.utf8)
    guard let index = index(of: name.rawSpan) else { return ([], nil) }
    let page = types[index].table.keys(from: cursor, bytesTarget: keyBytesTarget)
    let states = page.keys.compactMap { key in
      let bytes = Array(key.utf8)
      return types[index].table.state(of: bytes.rawSpan).map { (key: key, state: $0) }
    }
    return (states, page.next)
  }

  var countByType: [String: Int] {
    types.reduce(into: [:]) { counts, type in
      let name = type.name.withBytes { String(decoding: [UInt8](copying: $0), as: UTF8.self) }
      if type.table.count > 0 { counts[name] = type.table.count }
    }
  }

  func state(of name: RawSpan) -> StoredState? {
    let (type, key) = Self.split(name)
    return index(of: name.extracting(type)).flatMap {
      types[$0].table.state(of: name.extracting(key))
    }
  }

  /// Stores the bytes of a `StateChange`.
  mutating func apply(_ bytes: RawSpan, isDelta: Bool, to name: RawSpan) {
    let (type, key) = Self.split(name)
    let index = index(adding: name.extracting(type))
    types[index].table.update(name.extracting(key)) { page, row in
      guard isDelta else { return page.setState(at: row, to: bytes) }
      page.updateState(at: row) { $0.apply(delta: bytes) }
    }
  }

  func contains(_ name: RawSpan) -> Bool {
    let (type, key) = Self.split(name)
    return index(of: name.extracting(type)).map { types[$0].table.contains(name.extracting(key)) }
      ?? false
  }

  /// Adds bytes to those of a row, after their 32-bit size.
  mutating func append(sized bytes: RawSpan, to name: RawSpan) {
    let (type, key) = Self.split(name)
    let index = index(adding: name.extracting(type))
    types[index].table.update(name.extracting(key)) { page, row in
      page.updateState(at: row) { $0.bytes.append(sized: bytes) }
    }
  }

  /// Takes the states that `other` does not have.
  func forEachState(
    notIn other: ActorStates, _ body: (_ type: SmallBytes, _ key: SmallBytes, StoredState) -> Void
  ) {
    for (name, table) in types {
      let hiding = name.withBytes(other.index).map { other.types[$0].table }
      table.forEachState { key, state in
        if key.withBytes({ hiding?.contains($0) }) != true { body(name, key, state) }
      }
    }
  }

  @inline(__always) private mutating func index(adding type: RawSpan) -> Int {
    if let index = index(of: type) { return index }
    types.append((SmallBytes(copying: type), StateTable()))
    return types.count - 1
  }

  mutating func set(_ state: StoredState, of name: RawSpan) {
    let (type, key) = Self.split(name)
    let index = index(adding: name.extracting(type))
    types[index].table.set(state, of: name.extracting(key))
  }

  func forEachState(_ body: (_ type: SmallBytes, _ key: SmallBytes, StoredState) throws -> Void)
    rethrows
  {
    for (name, table) in types { try table.forEachState { try body(name, $0, $1) } }
  }

  mutating func remove(_ name: RawSpan) {
    let (type, key) = Self.split(name)
    if let index = index(of: name.extracting(type)) {
      types[index].table.remove(name.extracting(key))
    }
  }

  private func index(of type: RawSpan) -> Int? {
    types.indices.first { types[$0].name.withBytes { $0.hasSameBytes(as: type) } }
  }

  /// Each part follows its 32-bit size.
  static func split(_ name: RawSpan) -> (type: Range<Int>, key: Range<Int>) {
    var input = ByteReader(name)
    let end = 4 + Int(input.read(UInt32.self)!)
    return (4..<end, end + 4..<name.byteCount)
  }
}

extension ActorStates: FastCodable {
  init(from decoder: any Decoder) throws { self = try .fastDecoded(from: decoder) }
  func encode(to encoder: any Encoder) throws { try encodeFast(to: encoder) }

  init(fastDecoding decoder: inout FastDecoder) throws {
    for _ in 0..<(try decoder.beginRecord()) {
      let name = try decoder.read(byteCount: decoder.readCount()) { SmallBytes(copying: $0) }
      types.append((name, try StateTable(from: &decoder)))
    }
    try decoder.end()
  }

  func fastEncode(to encoder: inout FastEncoder) throws {
    try encoder.encodeSorted(types, as: .record, itemCount: types.count) { type, _, encoder in
      type.name.withBytes { encoder.append($0) }
    } value: { type, _, encoder in
      try type.table.write(to: &encoder)
    }
  }
}
