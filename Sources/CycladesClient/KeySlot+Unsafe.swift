internal import CCycladesRESP

/// The hash slot of a key: the CRC16 of the key or its `{tag}`, as in the Redis cluster
/// specification.
enum KeySlot {
  static let count = 16384

  static func of(_ key: RawSpan) -> Int {
    unsafe key.withUnsafeBytes {
      Int(unsafe cyc_slot_of($0.baseAddress?.assumingMemoryBound(to: UInt8.self), $0.count))
    }
  }

  static func of(_ key: ArraySlice<UInt8>) -> Int {
    unsafe key.withUnsafeBufferPointer { Int(unsafe cyc_slot_of($0.baseAddress, $0.count)) }
  }
}
