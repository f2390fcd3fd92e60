public import CycladesStateMachine

/// Coded as `[UInt8]` is.
extension SmallBytes: FastCodable {
  @usableFromInline package init(from decoder: any Decoder) throws {
    self.init(try decoder.singleValueContainer().decode([UInt8].self))
  }

  @usableFromInline package func encode(to encoder: any Encoder) throws {
    var container = encoder.singleValueContainer()
    try container.encode(withBytes { [UInt8](copying: $0) })
  }

  @usableFromInline package init(fastDecoding decoder: inout FastDecoder) throws {
    self.init(try [UInt8](fastDecoding: &decoder))
  }

  @usableFromInline package func fastEncode(to encoder: inout FastEncoder) throws {
    encoder.append(count == 0 ? .list : .bytes)
    encoder.append(varint: UInt64(count))
    withBytes { encoder.append($0) }
  }
}

extension StateCodec {
  package func bytes(of value: Value) throws -> SmallBytes {
    try withBytes(of: value) { SmallBytes(copying: $0) }
  }
}

// For a type that is known only at the call. Making its codec takes longer than coding a small value.
extension SmallBytes {
  package init<Value: Codable & SendableMetatype>(encoding value: Value) throws {
    func fast<Fast: FastCodable>(_: Fast.Type) -> SmallBytes? {
      try? FastEncoder.lend { encoder in
        try identityCast(value, to: Fast.self).fastEncode(to: &encoder)
        return encoder.withBytes { SmallBytes(copying: $0) }
      }
    }
    if let type = Value.self as? any FastCodable.Type, let bytes = fast(type) {
      self = bytes
    } else {
      self = try StateCodec<Value>.codable().bytes(of: value)
    }
  }

  package func decoded<Value: Codable & SendableMetatype>(droppingUnknownFields: Bool = false)
    throws -> Value
  {
    func fast<Fast: FastCodable>(_: Fast.Type) -> Value? {
      withBytes { FastDecoder.decode($0) as Fast? }.map { identityCast($0, to: Value.self) }
    }
    if let type = Value.self as? any FastCodable.Type, let value = fast(type) { return value }
    let codec = StateCodec<Value>.codable()
    return try withBytes {
      try droppingUnknownFields ? codec.decodeKnownFields($0) : codec.decode($0)
    }
  }
}
