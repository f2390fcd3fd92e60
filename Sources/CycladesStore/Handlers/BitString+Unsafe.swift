/// The binary operations of BITOP.
enum BitOperation { case and, or, xor }

/// Bitmap scans, eight bytes at a time, because a value may have half a gigabyte.
extension RawSpan {
  /// The number of set bits.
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

  /// The index of the first byte that is not `byte`; the byte count if there is none.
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
  /// Combines the bits with those of `other`, which must not be longer and is padded with zeros.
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
