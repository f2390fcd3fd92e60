import CycladesState

/// An entry of a ``DurableDictionary``, coded as a list of its key and its value. A key that a
/// `Dictionary` would store as a name is that string, so either type opens what the other has stored.
struct DictionaryEntry<Key: Hashable & Codable & Sendable, Value: Codable & Sendable>: Sendable {
  private typealias Plain = [Key: Value]

  let key: Key
  /// Optional so that the dictionary's subscript can change it in place. Otherwise never `nil`.
  var value: Value?

  /// The named key of an entry that is still encoded.
  static func key(of leaf: SlotTree.Leaf) throws -> Key {
    try leaf.value(as: StoredState.self).bytes.withBytes { bytes in
      try FastDecoder.reading(bytes) { input in
        _ = try input.begin(.list)
        return try Plain.key(named: input.decode(String.self))
      }
    }
  }
}

extension DictionaryEntry: Codable {
  init(from decoder: any Decoder) throws {
    var list = try decoder.unkeyedContainer()
    key =
      try Plain.hasNamedKeys ? Plain.key(named: list.decode(String.self)) : list.decode(Key.self)
    value = .some(try list.decode(Value.self))
  }

  func encode(to encoder: any Encoder) throws {
    var list = encoder.unkeyedContainer()
    try Plain.hasNamedKeys ? list.encode(Plain.name(of: key)) : list.encode(key)
    try list.encode(value!)
  }
}

extension DictionaryEntry: FastCodable where Key: FastCodable, Value: FastCodable {
  init(fastDecoding decoder: inout FastDecoder) throws {
    let count = try decoder.begin(.list)
    key =
      try Plain.hasNamedKeys
      ? Plain.key(named: decoder.decode(String.self)) : decoder.decode(Key.self)
    value = .some(try decoder.decode(Value.self))
    try decoder.end(count - 2)
  }

  func fastEncode(to encoder: inout FastEncoder) throws {
    try encoder.begin(.list, count: 2)
    try Plain.hasNamedKeys ? encoder.encode(Plain.name(of: key)) : encoder.encode(key)
    try encoder.encode(value!)
    encoder.end()
  }
}

extension DictionaryEntry: LosslessCodable where Key: LosslessCodable, Value: LosslessCodable {}
