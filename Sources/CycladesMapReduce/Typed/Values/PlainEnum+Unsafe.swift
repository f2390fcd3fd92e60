/// Enums without payloads, such as `CodingKeys`. Each value is the number of its case.
///
/// Swift has no API that lists the cases of a type that is not `CaseIterable`, so this reads their
/// count from the type's descriptor; see docs/internals/swift-abi.md.
enum PlainEnum {
  /// Nil for any other type, and for more than 256 cases.
  static func cases<Value>(of type: Value.Type) -> [Value]? {
    let metadata = unsafe unsafeBitCast(type as Any.Type, to: UnsafeRawPointer.self)
    guard MemoryLayout<Value>.size <= 1, unsafe metadata.load(as: Int.self) == enumKind else {
      return nil
    }
    let descriptor = unsafe metadata.load(fromByteOffset: 8, as: UnsafeRawPointer.self)
    guard unsafe descriptor.load(fromByteOffset: 20, as: UInt32.self) == 0 else { return nil }
    return unsafe (0..<descriptor.load(fromByteOffset: 24, as: UInt32.self)).map { number in
      unsafe withUnsafePointer(to: UInt8(number)) { unsafe UnsafeRawPointer($0).load(as: type) }
    }
  }

  private static let enumKind = 0x201

  /// The index of a value in `cases`.
  @inline(__always) static func index<Value>(of value: Value) -> Int {
    guard MemoryLayout<Value>.size > 0 else { return 0 }
    return unsafe withUnsafePointer(to: value) {
      unsafe Int(UnsafeRawPointer($0).load(as: UInt8.self))
    }
  }
}

/// `value as! Same` for a type that is known to be the same, without a dynamic cast.
@inlinable @inline(__always) func sameType<Value, Same>(_ value: Value, as: Same.Type = Same.self)
  -> Same
{
  unsafe unsafeBitCast(value, to: Same.self)
}
