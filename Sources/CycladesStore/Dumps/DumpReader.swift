/// Reads a Redis dump (RDB) sequentially, and computes its checksum.
///
/// ```
/// length   00......                    6 bits
///          01...... ........           14 bits
///          10000000 u32, 10000001 u64  big-endian
///          11....ff                    no length, but the string itself in form ff:
///                                      0, 1, 2: an integer of 8, 16, 32 bits; 3: packed by LZF
/// string   length | bytes, or a form
/// ```
///
/// Numbers are little-endian, except in lengths. The input is untrusted: reading past the end, or
/// an impossible length, throws `Damage`. Memory is allocated only for bytes that actually arrive,
/// never for a length alone.
package struct DumpReader {
  /// What is wrong, and where.
  package struct Damage: Error, CustomStringConvertible {
    package enum Kind: Sendable {
      case corrupt
      /// Decoding would take more memory than is allowed.
      case tooLarge
      /// Valid for the server that wrote it, but Cyclades has no such type or feature.
      case unsupported
      /// The dump is only the beginning of an append-only file.
      case appendOnlyFile
    }

    package let description: String
    package var kind = Kind.corrupt
  }

  /// Whether to decode as cluster version 1 does, which ignores most counts and misreads listpack
  /// elements of three sizes. `RESTORE` entries of that version must replay with the same result,
  /// so that behaviour is frozen.
  var isLegacy = false

  /// Returns at most that many further bytes; none at the end.
  private let source: (Int) throws -> [UInt8]
  private var piece: [UInt8] = []
  private var position = 0
  /// The bytes before the piece.
  private var passed = 0
  private var sum = RedisChecksum()
  /// How much of the piece the checksum covers.
  private var summed = 0

  /// The remaining limit on decompressed bytes. LZF can expand its input a hundredfold.
  var unpackedMax = Int.max

  private static let pieceBytes = 1 << 18

  package init(_ source: @escaping (Int) throws -> [UInt8]) { self.source = source }

  /// Reads from bytes in memory, such as a listpack.
  init(_ bytes: [UInt8], isLegacy: Bool = false) {
    self.init { _ in [] }
    piece = bytes
    self.isLegacy = isLegacy
  }

  /// How many bytes were read.
  var offset: Int { passed + position }

  func damage(_ what: String, _ kind: Damage.Kind = .corrupt) -> Damage {
    Damage(description: "\(what), near byte \(offset)", kind: kind)
  }

  /// Throws unless a condition holds. For checks that cluster version 1 does not make.
  func verify(_ condition: @autoclosure () -> Bool, _ what: @autoclosure () -> String) throws {
    if !isLegacy, !condition() { throw damage(what()) }
  }

  /// The CRC-64 of all that was read so far.
  mutating func checksum() -> UInt64 {
    sum.add(piece[summed..<position])
    summed = position
    return sum.value
  }

  // MARK: Bytes

  private mutating func readOn() throws {
    _ = checksum()
    passed += position
    (piece, position, summed) = (try source(Self.pieceBytes), 0, 0)
    if piece.isEmpty { throw damage("the data is truncated") }
  }

  /// The unread bytes, up to `limit` of them.
  mutating func remainder(limit: Int) throws -> [UInt8] {
    var rest = Array(piece[position...].prefix(limit))
    while rest.count < limit, case let more = try source(limit - rest.count), !more.isEmpty {
      rest += more
    }
    return rest
  }

  mutating func byte() throws -> UInt8 {
    if position == piece.count { try readOn() }
    position += 1
    return piece[position - 1]
  }

  mutating func bytes(_ count: Int) throws -> [UInt8] {
    var bytes: [UInt8] = []
    while bytes.count < count {
      if position == piece.count { try readOn() }
      let taken = min(count - bytes.count, piece.count - position)
      bytes += piece[position..<position + taken]
      position += taken
    }
    return bytes
  }

  mutating func littleEndian<Number: FixedWidthInteger>(
    _ type: Number.Type = Number.self, bytes count: Int = Number.bitWidth / 8
  ) throws -> Number {
    var number: Number = 0
    for index in 0..<count { number |= Number(truncatingIfNeeded: try byte()) << (8 * index) }
    // Sign-extend a shorter number.
    let unused = Number.bitWidth - 8 * count
    return (number << unused) >> unused
  }

  mutating func bigEndian(bytes count: Int) throws -> UInt64 {
    var number: UInt64 = 0
    for _ in 0..<count { number = number << 8 | UInt64(try byte()) }
    return number
  }

  // MARK: Lengths and strings

  private enum Head {
    case length(UInt64)
    case form(UInt8)
  }

  private mutating func head() throws -> Head {
    let first = try byte()
    switch first >> 6 {
    case 0: return .length(UInt64(first))
    case 1: return .length(UInt64(first & 0x3f) << 8 | UInt64(try byte()))
    case 3: return .form(first & 0x3f)
    default:
      guard first <= 0x81 else { throw damage("unknown length encoding \(first)") }
      return .length(try bigEndian(bytes: first == 0x80 ? 4 : 8))
    }
  }

  /// A number in length encoding.
  mutating func number() throws -> UInt64 {
    guard case .length(let number) = try head() else { throw damage("a length is missing") }
    return number
  }

  /// The length of something that follows.
  mutating func length() throws -> Int {
    guard let length = Int(exactly: try number()) else { throw damage("a length is too large") }
    return length
  }

  mutating func string() throws -> [UInt8] {
    switch try head() {
    case .length(let length):
      guard let length = Int(exactly: length) else { throw damage("a string is too long") }
      return try bytes(length)
    case .form(0): return Self.digits(try littleEndian(Int8.self))
    case .form(1): return Self.digits(try littleEndian(Int16.self))
    case .form(2): return Self.digits(try littleEndian(Int32.self))
    case .form(3):
      let (packed, length) = (try length(), try length())
      guard length <= unpackedMax else {
        throw damage("compressed strings expand beyond the memory limit", .tooLarge)
      }
      unpackedMax -= length
      guard let string = Self.unpack(try bytes(packed), to: length) else {
        throw damage("an LZF string is corrupt")
      }
      return string
    case .form(let other): throw damage("unknown string encoding \(other)")
    }
  }

  static func digits(_ number: some BinaryInteger) -> [UInt8] { Array(String(number).utf8) }

  /// Decompresses LZF. `000lllll` is followed by l + 1 literal bytes; `lllooooo [l] o` copies l + 2
  /// bytes from o + 1 bytes before the end of the output.
  private static func unpack(_ packed: [UInt8], to length: Int) -> [UInt8]? {
    var (bytes, index) = ([UInt8](), 0)
    func next() -> Int? {
      guard index < packed.count else { return nil }
      index += 1
      return Int(packed[index - 1])
    }
    while bytes.count < length, let control = next() {
      if control < 32 {
        guard index + control < packed.count else { return nil }
        bytes += packed[index...index + control]
        index += control + 1
        continue
      }
      var repeated = control >> 5
      if repeated == 7 {
        guard let more = next() else { return nil }
        repeated += more
      }
      guard let low = next() else { return nil }
      let start = bytes.count - ((control & 31) << 8 | low) - 1
      guard start >= 0 else { return nil }
      // The source range may overlap the bytes being written.
      for offset in 0..<repeated + 2 { bytes.append(bytes[start + offset]) }
    }
    return bytes.count == length && index == packed.count ? bytes : nil
  }
}

/// The CRC-64 at the end of a dump: Jones' polynomial, lowest bit first.
package struct RedisChecksum {
  package private(set) var value: UInt64 = 0

  private static let table: [UInt64] = (0..<256).map { index in
    (0..<8).reduce(UInt64(index)) { rest, _ in
      rest & 1 == 1 ? (rest >> 1) ^ 0x95ac_9329_ac4b_c9b5 : rest >> 1
    }
  }

  package mutating func add(_ bytes: some Sequence<UInt8>) {
    let table = Self.table
    for byte in bytes { value = table[Int(UInt8(truncatingIfNeeded: value) ^ byte)] ^ (value >> 8) }
  }
}
