/// Decodes the compact encodings of small collections: listpack, ziplist and intset.
enum PackedList {
  /// A few compressed bytes can stand for millions of elements, each of which costs an allocation
  /// here.
  private static let countMax = 4 << 20

  private static func check(_ count: Int, _ reader: DumpReader) throws {
    if count > countMax {
      throw reader.damage("a compact collection has more than \(countMax) elements")
    }
  }

  /// Reads `u32 bytes | u16 elements | element ... | 0xff`, as Redis writes since 7.0.
  ///
  /// An element is `head | bytes | length of both`, where the length is for reading backwards. The
  /// head encodes an integer, or the length of a string.
  static func listpack(_ bytes: [UInt8], isLegacy: Bool) throws -> [[UInt8]] {
    var reader = DumpReader(bytes, isLegacy: isLegacy)
    let header = (
      size: try reader.littleEndian(UInt32.self), count: try reader.littleEndian(UInt16.self)
    )
    var elements: [[UInt8]] = []
    while true {
      try check(elements.count, reader)
      let start = reader.offset
      let head = try reader.byte()
      switch head {
      case 0xff:
        try verifyEnd(of: "listpack", reader, header, size: bytes.count, count: elements.count)
        return elements
      case 0..<0x80: elements.append(DumpReader.digits(head))
      case ..<0xc0: elements.append(try reader.bytes(Int(head & 0x3f)))
      case ..<0xe0:
        let number = Int16(head & 0x1f) << 8 | Int16(try reader.byte())
        elements.append(DumpReader.digits((number << 3) >> 3))
      case ..<0xf0:
        elements.append(try reader.bytes(Int(head & 0x0f) << 8 | Int(try reader.byte())))
      case 0xf0: elements.append(try reader.bytes(Int(try reader.littleEndian(UInt32.self))))
      case 0xf1...0xf4:
        let size = [2, 3, 4, 8][Int(head - 0xf1)]
        elements.append(DumpReader.digits(try reader.littleEndian(Int64.self, bytes: size)))
      default: throw reader.damage("a list element has the unknown encoding \(head)")
      }
      try readBackLength(reader.offset - start, &reader)
    }
  }

  /// Reads the size that follows a listpack element: seven bits a byte, the high bit set in all but
  /// the first byte.
  ///
  /// At 2^14 - 1, 2^21 - 1 and 2^28 - 1, older servers such as Redis 7.0 write one byte more than
  /// newer ones: a leading zero.
  private static func readBackLength(_ size: Int, _ reader: inout DumpReader) throws {
    var remaining = [1 << 7, 1 << 14, 1 << 21, 1 << 28].count { size >= $0 }
    var value = Int(try reader.byte())
    if !reader.isLegacy, value == 0, remaining > 0, size + 1 == 1 << (7 * (remaining + 1)) {
      remaining += 1
    }
    var isWellFormed = true
    for _ in 0..<remaining {
      let byte = try reader.byte()
      isWellFormed = isWellFormed && byte >= 0x80
      value = value << 7 | Int(byte & 0x7f)
    }
    try reader.verify(
      isWellFormed && value == size, "a listpack element of \(size) bytes has a wrong back length")
  }

  /// Compares a list's header with what was read up to its end marker.
  private static func verifyEnd(
    of format: String, _ reader: DumpReader, _ header: (size: UInt32, count: UInt16), size: Int,
    count: Int
  ) throws {
    try reader.verify(
      header.size == size, "a \(format) has \(size) bytes, but its header says \(header.size)")
    try reader.verify(reader.offset == size, "a \(format) of \(size) bytes ends early")
    // The largest count means "unknown", and stays when the list shrinks.
    try reader.verify(
      header.count == count || header.count == .max,
      "a \(format) has \(count) elements, but its header says \(header.count)")
  }

  /// Reads `u32 bytes | u32 last | u16 elements | element ... | 0xff`, as Redis wrote before 7.0.
  ///
  /// An element is `length of the one before | head | bytes`.
  static func ziplist(_ bytes: [UInt8], isLegacy: Bool) throws -> [[UInt8]] {
    var reader = DumpReader(bytes, isLegacy: isLegacy)
    let size = try reader.littleEndian(UInt32.self)
    let tail = try reader.littleEndian(UInt32.self)
    let count = try reader.littleEndian(UInt16.self)
    var previousStart = reader.offset
    var elements: [[UInt8]] = []
    while true {
      try check(elements.count, reader)
      let start = reader.offset
      var previousSize = Int(try reader.byte())
      if previousSize == 0xff {
        try verifyEnd(
          of: "ziplist", reader, (size, count), size: bytes.count, count: elements.count)
        try reader.verify(tail == previousStart, "a ziplist has a wrong tail offset")
        return elements
      }
      if previousSize == 0xfe { previousSize = Int(try reader.littleEndian(UInt32.self)) }
      try reader.verify(
        previousSize == start - previousStart, "a ziplist element has a wrong back length")
      previousStart = start
      let head = try reader.byte()
      switch head {
      case ..<0x40: elements.append(try reader.bytes(Int(head)))
      case ..<0x80:
        elements.append(try reader.bytes(Int(head & 0x3f) << 8 | Int(try reader.byte())))
      case 0x80: elements.append(try reader.bytes(Int(try reader.bigEndian(bytes: 4))))
      case 0xc0, 0xd0, 0xe0, 0xf0, 0xfe:
        let size = [0xc0: 2, 0xd0: 4, 0xe0: 8, 0xf0: 3, 0xfe: 1][head]!
        elements.append(DumpReader.digits(try reader.littleEndian(Int64.self, bytes: size)))
      case 0xf1...0xfd: elements.append(DumpReader.digits(head - 0xf1))
      default: throw reader.damage("a list element has the unknown encoding \(head)")
      }
    }
  }

  /// Reads `u32 size of an integer | u32 count | integer ...`.
  static func integers(_ bytes: [UInt8], isLegacy: Bool) throws -> [[UInt8]] {
    var reader = DumpReader(bytes, isLegacy: isLegacy)
    let size = Int(try reader.littleEndian(UInt32.self))
    let count = Int(try reader.littleEndian(UInt32.self))
    guard [2, 4, 8].contains(size), bytes.count == 8 + size * count else {
      throw reader.damage("the size of an intset does not match its header")
    }
    try check(count, reader)
    let numbers = try (0..<count).map { _ in try reader.littleEndian(Int64.self, bytes: size) }
    try reader.verify(
      zip(numbers, numbers.dropFirst()).allSatisfy { $0 < $1 },
      "an intset is not in ascending order")
    return numbers.map { DumpReader.digits($0) }
  }
}
