public import CycladesStateMachine
public import HashTreeCollections

extension Array: FastCodable where Element: FastCodable {
  /// Writes a list, or packed bytes.
  @inlinable public func fastEncode(to encoder: inout FastEncoder) throws {
    if Element.self == UInt8.self, !isEmpty {
      let bytes = identityCast(self, to: [UInt8].self)
      encoder.append(.bytes)
      encoder.append(varint: UInt64(count))
      return encoder.append(bytes.rawSpan)
    }
    try write(to: &encoder) { element, _, encoder in try element.fastEncode(to: &encoder) }
  }

  /// Reads a list, or packed bytes.
  @inlinable public init(fastDecoding decoder: inout FastDecoder) throws {
    let isPacked = Element.self == UInt8.self && decoder.skip(.bytes)
    self = isPacked ? identityCast(try decoder.readBytes()) : try .read(from: &decoder)
  }
}

extension Set: FastCodable where Element: FastCodable {
  /// Writes a sorted list.
  @inlinable public func fastEncode(to encoder: inout FastEncoder) throws {
    try write(to: &encoder) { element, _, encoder in try element.fastEncode(to: &encoder) }
  }

  /// Reads a list.
  @inlinable public init(fastDecoding decoder: inout FastDecoder) throws {
    self = try .read(from: &decoder)
  }
}

extension TreeSet: FastCodable where Element: FastCodable {
  /// Writes a sorted list.
  @inlinable public func fastEncode(to encoder: inout FastEncoder) throws {
    try write(to: &encoder) { element, _, encoder in try element.fastEncode(to: &encoder) }
  }

  /// Reads a list.
  @inlinable public init(fastDecoding decoder: inout FastDecoder) throws {
    self = try .read(from: &decoder)
  }
}

extension Dictionary: FastCodable where Key: FastCodable, Value: FastCodable {
  /// Writes a record if the keys are names, and otherwise a sorted list.
  @inlinable public func fastEncode(to encoder: inout FastEncoder) throws {
    try write(to: &encoder)
  }

  /// Reads a record or a list.
  @inlinable public init(fastDecoding decoder: inout FastDecoder) throws {
    self = try .read(from: &decoder)
  }
}

extension TreeDictionary: FastCodable where Key: FastCodable, Value: FastCodable {
  /// Writes a record if the keys are names, and otherwise a sorted list.
  @inlinable public func fastEncode(to encoder: inout FastEncoder) throws {
    try write(to: &encoder)
  }

  /// Reads a record or a list.
  @inlinable public init(fastDecoding decoder: inout FastDecoder) throws {
    self = try .read(from: &decoder)
  }
}

extension CodedList where Element: FastCodable {
  @inlinable static func read(from decoder: inout FastDecoder) throws -> Self {
    let count = try decoder.begin(.list)
    var list = empty(capacity: count)
    for _ in 0..<count {
      guard list.add(try Element(fastDecoding: &decoder)) else { throw FastDecoder.mismatch }
    }
    try decoder.end()
    return list
  }
}

extension CodedDictionary where Key: FastCodable, Value: FastCodable {
  @inlinable func write(to encoder: inout FastEncoder) throws {
    try write(to: &encoder) { key, _, encoder in
      try key.fastEncode(to: &encoder)
    } value: { element, _, encoder in
      try element.value.fastEncode(to: &encoder)
    }
  }

  @inlinable static func read(from decoder: inout FastDecoder) throws -> Self {
    guard hasNamedKeys else {
      let count = try decoder.begin(.list)
      var result = empty(capacity: count / 2)
      for _ in 0..<count / 2 {
        let key = try Key(fastDecoding: &decoder)
        _ = result.updateValue(try Value(fastDecoding: &decoder), forKey: key)
      }
      try decoder.end(count % 2)
      return result
    }
    let count = try decoder.begin(.record)
    var result = empty(capacity: count)
    try decoder.readFields(count: count) { name, decoder in
      _ = try result.updateValue(Value(fastDecoding: &decoder), forKey: key(named: name))
    }
    try decoder.end()
    return result
  }
}
