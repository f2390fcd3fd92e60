// One generic method of a container stands for all types but `Int128` and `UInt128`, for which the
// standard library has defaults that throw. These protocols pass them to that method too.

protocol WideKeyedDecoding: KeyedDecodingContainerProtocol {}

extension WideKeyedDecoding {
  func decode(_ type: Int128.Type, forKey key: Key) throws -> Int128 { try any(type, forKey: key) }
  func decode(_ type: UInt128.Type, forKey key: Key) throws -> UInt128 {
    try any(type, forKey: key)
  }

  private func any<Value: Decodable>(_ type: Value.Type, forKey key: Key) throws -> Value {
    try decode(type, forKey: key)
  }
}

protocol WideUnkeyedDecoding: UnkeyedDecodingContainer {}

extension WideUnkeyedDecoding {
  mutating func decode(_ type: Int128.Type) throws -> Int128 { try any(type) }
  mutating func decode(_ type: UInt128.Type) throws -> UInt128 { try any(type) }

  private mutating func any<Value: Decodable>(_ type: Value.Type) throws -> Value {
    try decode(type)
  }
}

protocol WideSingleValueDecoding: SingleValueDecodingContainer {}

extension WideSingleValueDecoding {
  func decode(_ type: Int128.Type) throws -> Int128 { try any(type) }
  func decode(_ type: UInt128.Type) throws -> UInt128 { try any(type) }

  private func any<Value: Decodable>(_ type: Value.Type) throws -> Value { try decode(type) }
}

protocol WideKeyedEncoding: KeyedEncodingContainerProtocol {}

extension WideKeyedEncoding {
  mutating func encode(_ value: Int128, forKey key: Key) throws { try any(value, forKey: key) }
  mutating func encode(_ value: UInt128, forKey key: Key) throws { try any(value, forKey: key) }

  private mutating func any(_ value: some Encodable, forKey key: Key) throws {
    try encode(value, forKey: key)
  }
}

protocol WideUnkeyedEncoding: UnkeyedEncodingContainer {}

extension WideUnkeyedEncoding {
  mutating func encode(_ value: Int128) throws { try any(value) }
  mutating func encode(_ value: UInt128) throws { try any(value) }

  private mutating func any(_ value: some Encodable) throws { try encode(value) }
}

protocol WideSingleValueEncoding: SingleValueEncodingContainer {}

extension WideSingleValueEncoding {
  mutating func encode(_ value: Int128) throws { try any(value) }
  mutating func encode(_ value: UInt128) throws { try any(value) }

  private mutating func any(_ value: some Encodable) throws { try encode(value) }
}
