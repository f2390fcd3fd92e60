internal import CCycladesColumns
internal import CycladesState
internal import FoundationEssentials

// A key in the shuffle is its leaves in a form whose bytes compare as the values do. Nil is the least value.
extension FlatLayout {
  private static var nanDecimal: UInt8 { 0xFF }

  /// - Parameter normalizes: Whether strings become NFC, and `-0.0` becomes `0.0`.
  func writeKey(_ key: UnsafeRawPointer, normalizes: Bool, to output: inout ByteWriter) {
    for index in unsafe leaves.indices {
      let leaf = unsafe leaves[index]
      if leaf.isOptional {
        let isNil = unsafe leaf.isNil(in: key)
        output.append(isNil ? 0 : 1)
        if isNil { continue }
      }
      switch leaf.kind {
      case .signed, .day, .unsigned:
        output.append(ordered: unsafe leaf.bits(in: key) ^ leaf.signBit, byteCount: leaf.size)
      case .boolean, .enumeration: output.append(unsafe leaf.load(UInt8.self, from: key))
      case .double, .date, .float:
        var number =
          unsafe leaf.kind == .float
          ? Double(leaf.load(Float.self, from: key)) : leaf.load(Double.self, from: key)
        if number.isNaN { number = .nan } else if normalizes, number == 0 { number = 0 }
        number.encodeKey(into: &output)
      case .duration:
        let attoseconds = unsafe leaf.load(Duration.self, from: key).attoseconds
        output.append(littleEndian: (attoseconds ^ .min).byteSwapped)
      case .uuid: unsafe output.append(RawSpan(_unsafeStart: key + leaf.offset, byteCount: 16))
      case .fixedDecimal:
        output.append(orderedNumber: unsafe leaf.load(FixedDecimal.self, from: key).description)
      case .decimal:
        let number = unsafe leaf.load(Decimal.self, from: key)
        if number.isNaN {
          output.append(Self.nanDecimal)
        } else {
          output.append(orderedNumber: FixedDecimal(number)?.description ?? number.description)
        }
      case .string:
        let (text, start) = unsafe (leaf.load(String.self, from: key), output.used)
        if normalizes { output.append(normalizing: text) } else { output.append(text) }
        output.escapeZeros(from: start)
      }
    }
  }

  /// Initializes a key whose layout is complete.
  func readKey(_ bytes: RawSpan, to key: UnsafeMutableRawPointer) throws {
    var reader = PackReader(bytes)
    for index in unsafe leaves.indices {
      let leaf = unsafe leaves[index]
      if leaf.isOptional, try reader.load(UInt8.self) == 0 {
        unsafe leaf.storeNil(in: key)
        continue
      }
      switch leaf.kind {
      case .signed, .day, .unsigned, .boolean, .enumeration:
        var bits: UInt64 = 0
        for _ in 0..<leaf.size { bits = bits << 8 | UInt64(try reader.load(UInt8.self)) }
        guard !leaf.isCase || bits < leaf.caseCount else { throw PackReader.malformed }
        unsafe leaf.store(bits: bits ^ leaf.signBit, in: key)
      case .double, .date, .float:
        let number = try unsafe PackReader(reader.take(8), count: 8).withRest {
          try Double(decodingKey: $0)
        }
        unsafe leaf.kind == .float
          ? leaf.store(Float(number), in: key) : leaf.store(number, in: key)
      case .duration:
        let attoseconds = try reader.load(Int128.self).byteSwapped ^ .min
        unsafe leaf.store(Duration(attoseconds: attoseconds), in: key)
      case .uuid: try unsafe leaf.store(reader.load(UUID.self), in: key)
      case .fixedDecimal:
        guard let number = FixedDecimal(try reader.orderedNumber()) else {
          throw PackReader.malformed
        }
        unsafe leaf.store(number, in: key)
      case .decimal where reader.withRest({ !$0.isEmpty && $0.byte(0) == Self.nanDecimal }):
        _ = try reader.load(UInt8.self)
        unsafe leaf.store(Decimal.nan, in: key)
      case .decimal:
        let text = try reader.orderedNumber()
        guard let number = FixedDecimal(text).map({ Decimal($0) }) ?? Decimal(string: text) else {
          throw PackReader.malformed
        }
        unsafe leaf.store(number, in: key)
      case .string: try unsafe leaf.store(reader.escapedString(), in: key)
      }
    }
  }
}

extension Leaf {
  fileprivate var signBit: UInt64 { kind == .signed || kind == .day ? 1 << (8 * size - 1) : 0 }
}

extension ByteWriter {
  fileprivate mutating func append(ordered bits: UInt64, byteCount: Int) {
    append(littleEndian: (bits << (64 - 8 * byteCount)).byteSwapped)
    if !overflowed { used -= 8 - byteCount }
  }

  /// Appends plain digits as the built-in jobs' keys have them.
  fileprivate mutating func append(orderedNumber digits: String) {
    guard reserve(digits.utf8.count + 4) else { return }
    used += unsafe Int(cyc_number_key_write(digits, start + used))
  }
}

extension PackReader {
  fileprivate mutating func orderedNumber() throws -> String {
    try unsafe withUnsafeTemporaryAllocation(of: CChar.self, capacity: Int(CYC_KEY_DIGITS)) {
      room in
      let length = unsafe Int(cyc_number_key_read(next, count, room.baseAddress))
      guard length > 0 else { throw Self.malformed }
      _ = try unsafe take(length)
      return unsafe String(cString: room.baseAddress.unsafelyUnwrapped)
    }
  }

  /// Reads what `ByteWriter.escapeZeros` has ended.
  fileprivate mutating func escapedString() throws -> String {
    var text = ""
    while true {
      let first = self
      while try load(UInt8.self) != 0 {}
      let piece = unsafe String(utf8: first.next.unsafelyUnwrapped, count: first.count - count - 1)
      if try load(UInt8.self) == 0 { return text.isEmpty ? piece : text + piece }
      text += piece + "\0"
    }
  }
}
