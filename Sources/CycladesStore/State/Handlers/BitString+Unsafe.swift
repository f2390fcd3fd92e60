/// How strings of bits become one.
enum BitOperation { case and, or, xor }

/// Strings of bits, eight bytes at a time: a value may have half a gigabyte.
extension RawSpan {
  /// How many bits are 1.
  var oneCount: Int {
    unsafe withUnsafeBytes { raw in
      var (count, index) = (0, 0)
      while index + 8 <= raw.count {
        count += unsafe raw.loadUnaligned(fromByteOffset: index, as: UInt64.self).nonzeroBitCount
        index += 8
      }
      while index < raw.count {
        count += unsafe raw[index].nonzeroBitCount
        index += 1
      }
      return count
    }
  }

  /// Where the first byte is that is not `byte`; the byte count when there is none.
  func firstIndex(otherThan byte: UInt8) -> Int {
    let word = UInt64(byte) &* 0x0101_0101_0101_0101
    return unsafe withUnsafeBytes { raw in
      var index = 0
      while index + 8 <= raw.count,
        unsafe raw.loadUnaligned(fromByteOffset: index, as: UInt64.self) == word
      {
        index += 8
      }
      while index < raw.count, unsafe raw[index] == byte { index += 1 }
      return index
    }
  }
}

extension [UInt8] {
  /// Combines the bits with those of bytes that are not more; what these lack counts as zeros.
  mutating func combine(_ operation: BitOperation, with other: RawSpan) {
    unsafe withUnsafeMutableBytes { bits in
      unsafe other.withUnsafeBytes { other in
        precondition(other.count <= bits.count, "there is room for all bits")
        switch operation {
        case .and:
          for index in other.indices { unsafe bits[index] &= other[index] }
          for index in other.count..<bits.count { unsafe bits[index] = 0 }
        case .or: for index in other.indices { unsafe bits[index] |= other[index] }
        case .xor: for index in other.indices { unsafe bits[index] ^= other[index] }
        }
      }
    }
  }
}
