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
    withBytes { encoder.encode(bytes: $0) }
  }
}

extension StateCodec {
  package func bytes(of value: Value) throws -> SmallBytes {
    try FastEncoder.lend { encoder in
      encoder.limitDepthToCommand()
      try write(value, &encoder)
      if encoder.doubts.hasAny { try checkDoubts(in: value) }
      return encoder.withBytes { SmallBytes(copying: $0) }
    }
  }
}

extension SmallBytes {
  /// Replaces the bytes, in the same allocation if it fits them and is not shared.
  package mutating func assign(_ bytes: RawSpan) {
    guard case .shared(var array, _) = exchange(&self, with: .empty),
      bytes.byteCount >= array.capacity / 2
    else { return self = SmallBytes(copying: bytes) }
    if bytes.byteCount > array.capacity {
      array = []
      array.reserveCapacity(bytes.byteCount + bytes.byteCount / 8)
    }
    array.removeAll(keepingCapacity: true)
    array.append(copying: bytes)
    self = .shared(array, array.indices)
  }

  /// Adds bytes after their 32-bit size, in amortized constant time.
  package mutating func append(sized bytes: RawSpan) {
    var array: [UInt8]
    if case .shared(let all, let range) = self, range == all.indices {
      array = all
    } else {
      array = withBytes { [UInt8](copying: $0) }
    }
    self = .empty
    for shift in 0..<4 { array.append(UInt8(truncatingIfNeeded: bytes.byteCount >> (8 * shift))) }
    array.append(copying: bytes)
    self = .shared(array, array.indices)
  }
}

// For a type that is known only at the call. The commonest skip even the lookup of their codec.
extension SmallBytes {
  package init<Value: Codable & SendableMetatype>(encoding value: Value) throws {
    if Value.self == Int.self {
      try self.init(scalar: identityCast(value, to: Int.self))
    } else if Value.self == String.self {
      try self.init(scalar: identityCast(value, to: String.self))
    } else {
      self = try DefaultCodec<Value>.shared.codec.bytes(of: value)
    }
  }

  private init(scalar: some FastCodable) throws {
    self = try FastEncoder.lend { encoder in
      try scalar.fastEncode(to: &encoder)
      return encoder.withBytes { SmallBytes(copying: $0) }
    }
  }

  package func decoded<Value: Codable & SendableMetatype>(droppingUnknownFields: Bool = false)
    throws -> Value
  {
    if Value.self == Int.self, let number: Int = withBytes({ FastDecoder.decode($0) }) {
      return identityCast(number)
    }
    if Value.self == String.self, let string: String = withBytes({ FastDecoder.decode($0) }) {
      return identityCast(string)
    }
    return try decoded(by: .shared, droppingUnknownFields: droppingUnknownFields)
  }

  @inline(never)
  private func decoded<Value>(by shared: DefaultCodec<Value>, droppingUnknownFields: Bool) throws
    -> Value
  {
    try withBytes {
      try droppingUnknownFields ? shared.codec.decodeKnownFields($0) : shared.codec.decode($0)
    }
  }
}
