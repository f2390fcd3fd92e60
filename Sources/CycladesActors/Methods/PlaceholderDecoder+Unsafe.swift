/// Makes an arbitrary value of a `Decodable` type.
///
/// It prefers true, 1 and collections with an element, with which code that uses the value tends to
/// go on and not to trap.
struct PlaceholderDecoder: Decoder, SingleValueDecodingContainer {
  private struct TooDeep: Error {}

  private var depth = 0
  /// Of a list. With 0, optionals are `nil` too, which ends recursive types.
  private var count = 1

  var codingPath: [any CodingKey] { [] }
  var userInfo: [CodingUserInfoKey: Any] { [:] }

  func decode<Value: Decodable>(_ type: Value.Type) throws -> Value {
    if type == Bool.self { return true as! Value }
    if type == String.self { return "1" as! Value }
    if let number = type as? any Numeric.Type, let one = number.init(exactly: 1) {
      return one as! Value
    }
    guard depth < 16 else { throw TooDeep() }
    var inner = PlaceholderDecoder()
    inner.depth = depth + 1
    if depth < 3, let value = try? Value(from: inner) { return value }
    inner.count = 0
    do { return try Value(from: inner) } catch {
      guard let zero = Self.zero(type) else { throw error }
      return zero
    }
  }

  /// For a type without references, such as `UUID` or an enum, whose first case this is.
  private static func zero<Value>(_: Value.Type) -> Value? {
    guard _isPOD(Value.self), Value.self != Never.self else { return nil }
    return unsafe withUnsafeTemporaryAllocation(
      byteCount: MemoryLayout<Value>.stride, alignment: MemoryLayout<Value>.alignment
    ) {
      unsafe $0.initializeMemory(as: UInt8.self, repeating: 0)
      return unsafe $0.load(as: Value.self)
    }
  }

  func decodeNil() -> Bool { count == 0 }
  func singleValueContainer() -> any SingleValueDecodingContainer { self }
  func unkeyedContainer() -> any UnkeyedDecodingContainer { List(decoder: self) }

  func container<Key>(keyedBy _: Key.Type) -> KeyedDecodingContainer<Key> {
    KeyedDecodingContainer(Record(decoder: self))
  }

  private struct List: UnkeyedDecodingContainer {
    let decoder: PlaceholderDecoder
    var currentIndex = 0

    var codingPath: [any CodingKey] { [] }
    var count: Int? { decoder.count }
    var isAtEnd: Bool { currentIndex >= decoder.count }

    private mutating func next() -> PlaceholderDecoder {
      currentIndex += 1
      return decoder
    }

    func decodeNil() -> Bool { false }
    mutating func decode<Value: Decodable>(_ type: Value.Type) throws -> Value {
      try next().decode(type)
    }
    mutating func nestedContainer<Key>(keyedBy type: Key.Type) -> KeyedDecodingContainer<Key> {
      next().container(keyedBy: type)
    }
    mutating func nestedUnkeyedContainer() -> any UnkeyedDecodingContainer {
      next().unkeyedContainer()
    }
    mutating func superDecoder() -> any Decoder { next() }
  }

  private struct Record<Key: CodingKey>: KeyedDecodingContainerProtocol {
    let decoder: PlaceholderDecoder

    var codingPath: [any CodingKey] { [] }
    /// An enum takes its case from this.
    var allKeys: [Key] {
      (zero(Key.self) ?? (decoder.count > 0 ? Key(stringValue: "1") : nil)).map { [$0] } ?? []
    }

    func contains(_: Key) -> Bool { true }
    func decodeNil(forKey _: Key) -> Bool { decoder.decodeNil() }
    func decode<Value: Decodable>(_ type: Value.Type, forKey _: Key) throws -> Value {
      try decoder.decode(type)
    }
    func nestedContainer<Inner>(keyedBy type: Inner.Type, forKey _: Key)
      -> KeyedDecodingContainer<Inner>
    { decoder.container(keyedBy: type) }
    func nestedUnkeyedContainer(forKey _: Key) -> any UnkeyedDecodingContainer {
      decoder.unkeyedContainer()
    }
    func superDecoder() -> any Decoder { decoder }
    func superDecoder(forKey _: Key) -> any Decoder { decoder }
  }
}
