internal import FoundationEssentials

/// Writes the JSON of a struct of integers, Booleans and plain text, as most results are.
///
/// `JSON.encode` defines the text, but takes several times as long. It gets every other value.
final class FlatJSON {
  private var fields: [(name: String, text: String)] = []
  /// False from the first value on that needs more, so that only that one is encoded twice.
  private var isFlat: Bool

  /// A `URL` encodes as fields, but `JSONEncoder` writes it as text.
  init(for type: Any.Type) { isFlat = type != URL.self }

  func encode(_ value: some Encodable) throws -> String {
    fields.removeAll(keepingCapacity: true)
    if isFlat, (try? value.encode(to: Root(owner: self))) == nil { isFlat = false }
    fields.sort { $0.name.utf8.lexicographicallyPrecedes($1.name.utf8) }
    if fields.isEmpty || zip(fields, fields.dropFirst()).contains(where: { $0.name == $1.name }) {
      isFlat = false
    }
    guard isFlat else { return try JSON.encode(value) }
    var json = "{"
    json.reserveCapacity(128)
    for (name, text) in fields {
      json += json.utf8.count > 1 ? ",\"" : "\""
      json += name
      json += "\":"
      json += text
    }
    json += "}"
    return json
  }

  private func add(_ key: some CodingKey, _ text: String?) {
    let name = key.stringValue
    if let text, Self.isPlain(name) { fields.append((name, text)) } else { isFlat = false }
  }

  private static func text<Value>(of value: Value) -> String? {
    if Value.self == Int.self { return String(value as! Int) }
    if Value.self == Bool.self { return String(value as! Bool) }
    guard Value.self == String.self, isPlain(value as! String) else { return nil }
    return "\"" + (value as! String) + "\""
  }

  private static func isPlain(_ text: String) -> Bool {
    text.utf8.allSatisfy { (0x20..<0x7F).contains($0) && $0 != .quote && $0 != UInt8(ascii: "\\") }
  }

  /// Every container but the first keyed one discards what it gets.
  private struct Root: Encoder, SingleValueEncodingContainer, UnkeyedEncodingContainer {
    let owner: FlatJSON
    var codingPath: [any CodingKey] { [] }
    var userInfo: [CodingUserInfoKey: Any] { [:] }
    var count: Int { 0 }

    func givingUp() -> Root {
      owner.isFlat = false
      return self
    }

    func container<Key>(keyedBy _: Key.Type) -> KeyedEncodingContainer<Key> {
      KeyedEncodingContainer(Fields(root: self))
    }
    func unkeyedContainer() -> any UnkeyedEncodingContainer { givingUp() }
    func singleValueContainer() -> any SingleValueEncodingContainer { givingUp() }
    func encodeNil() {}
    func encode(_: some Encodable) {}
    func nestedContainer<Key>(keyedBy type: Key.Type) -> KeyedEncodingContainer<Key> {
      container(keyedBy: type)
    }
    func nestedUnkeyedContainer() -> any UnkeyedEncodingContainer { self }
    func superEncoder() -> any Encoder { self }
  }

  private struct Fields<Key: CodingKey>: KeyedEncodingContainerProtocol {
    let root: Root
    var codingPath: [any CodingKey] { [] }

    func encodeNil(forKey key: Key) { root.owner.add(key, "null") }
    func encode(_ value: some Encodable, forKey key: Key) { root.owner.add(key, text(of: value)) }
    func nestedContainer<Nested>(keyedBy type: Nested.Type, forKey _: Key)
      -> KeyedEncodingContainer<Nested>
    {
      root.givingUp().container(keyedBy: type)
    }
    func nestedUnkeyedContainer(forKey _: Key) -> any UnkeyedEncodingContainer { root.givingUp() }
    func superEncoder() -> any Encoder { root.givingUp() }
    func superEncoder(forKey _: Key) -> any Encoder { root.givingUp() }
  }
}
