internal import CCycladesColumns
internal import CCycladesRows
internal import CycladesReplication
import Glibc

extension UInt8 {
  static var tab: UInt8 { 0x09 }
  static var lineFeed: UInt8 { 0x0A }
  static var carriageReturn: UInt8 { 0x0D }
  static var space: UInt8 { 0x20 }
  static var quote: UInt8 { 0x22 }
  static var comma: UInt8 { 0x2C }
  static var minus: UInt8 { 0x2D }
  static var point: UInt8 { 0x2E }
  static var zeroDigit: UInt8 { 0x30 }
  static var semicolon: UInt8 { 0x3B }

  var isDigit: Bool { self &- .zeroDigit <= 9 }
  var isUppercase: Bool { self &- 0x41 < 26 }
  var lowercased: UInt8 { isUppercase ? self | 0x20 : self }
  var isBlank: Bool { self == .space || self == .tab }
}

extension Collection<UInt8> {
  /// The bytes as UTF-8, with invalid ones replaced.
  var text: String { String(decoding: self, as: UTF8.self) }

  /// The first bytes, quoted and escaped for a one-line message.
  func excerpt(_ limit: Int = 60) -> String {
    prefix(limit).text.debugDescription + (count > limit ? "..." : "")
  }
}

extension StringProtocol {
  /// The text without white space at its ends.
  package var trimmed: String {
    var rest = drop(while: \.isWhitespace)
    while rest.last?.isWhitespace == true { rest = rest.dropLast() }
    return String(rest)
  }
}

extension [UInt8] {
  /// Copies the bytes from an offset on, and returns how many they were.
  func copy(from offset: Int, to start: UnsafeMutableRawPointer, atMost limit: Int) -> Int {
    let taken = Swift.min(limit, count - offset)
    guard taken > 0 else { return 0 }
    unsafe withUnsafeBytes {
      unsafe start.copyMemory(from: $0.baseAddress.unsafelyUnwrapped + offset, byteCount: taken)
    }
    return taken
  }

  mutating func append(span: RawSpan) {
    unsafe span.withUnsafeBytes { unsafe append(contentsOf: $0) }
  }
}

extension RawSpan {
  /// Negative, zero or positive, in byte order.
  func compare(_ other: [UInt8]) -> Int {
    let common = Swift.min(byteCount, other.count)
    guard common > 0 else { return byteCount - other.count }
    let order = unsafe withUnsafeBytes {
      unsafe memcmp($0.baseAddress.unsafelyUnwrapped, other, common)
    }
    return order != 0 ? Int(order) : byteCount - other.count
  }

  func equals(_ other: [UInt8]) -> Bool { byteCount == other.count && compare(other) == 0 }

  /// The point of 1.200 or the comma of 1,200, which may begin decimals or a group of thousands.
  @inline(__always) var ambiguousMark: UInt8? {
    let mark = unsafe withUnsafeBytes {
      let start = unsafe $0.baseAddress?.assumingMemoryBound(to: UInt8.self)
      return unsafe cyc_ambiguous_mark(cyc_cell(bytes: start, length: UInt32($0.count), flags: 0))
    }
    return mark == 0 ? nil : mark
  }

  /// The 64-bit word at a byte offset.
  func word(at offset: Int) -> UInt64 {
    UInt64(littleEndian: unsafe unsafeLoadUnaligned(fromByteOffset: offset, as: UInt64.self))
  }

  /// A line without the CR of its CRLF.
  var withoutCarriageReturn: RawSpan {
    @_lifetime(copy self) get {
      extracting(droppingLast: !isEmpty && byte(byteCount - 1) == .carriageReturn ? 1 : 0)
    }
  }
}

extension ByteWriter {
  mutating func append(bytes: [UInt8]) { append(bytes.rawSpan) }
}

/// Folds a hash into an ordered digest.
func mix(_ digest: UInt64, _ hash: UInt64) -> UInt64 {
  (digest &* 0x9E37_79B9_7F4A_7C15 ^ hash) &* 0xC2B2_AE3D_27D4_EB4F
}

extension RawSpan {
  @inline(__always) func allSatisfy(_ test: (UInt8) -> Bool) -> Bool {
    byteOffsets.allSatisfy { test(byte($0)) }
  }
}
