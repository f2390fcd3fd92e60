import CycladesState
public import FoundationEssentials

/// A type whose values an ``ActorIndex`` orders: `String`, the integers of up to 64 bits, `Double`, `Date`, `UUID`,
/// `Bool` and ``IndexPair``.
///
/// An enum or another `RawRepresentable` type may conform if its raw values do, and is ordered by those.
public protocol IndexValue: Sendable {}

/// Two values of a compound index, ordered by the first and then by the second. Either may be a pair too.
public struct IndexPair<First: IndexValue, Second: IndexValue>: IndexValue {
  /// The value that a query can fix.
  public var first: First
  /// The value that orders those with the same first.
  public var second: Second

  /// Makes a pair.
  public init(_ first: First, _ second: Second) {
    self.first = first
    self.second = second
  }
}

extension IndexPair: Equatable where First: Equatable, Second: Equatable {}
extension IndexPair: Hashable where First: Hashable, Second: Hashable {}

extension IndexPair: Comparable where First: Comparable, Second: Comparable {
  /// Compares the first values, and then the second.
  public static func < (a: Self, b: Self) -> Bool { (a.first, a.second) < (b.first, b.second) }
}

/// Has bytes that sort as its values do, and of which none is the beginning of another. They are stored.
protocol SortableValue: IndexValue {
  /// Types of one kind share their encoding, so an index may change between them.
  static var kind: String { get }

  /// Appends nothing for a value that has no order.
  func appendSortable(to output: inout Reply)
  init?(sortable input: inout ByteReader)
}

// By UTF-8 bytes. A zero byte is followed by 1, and the end is two zeros.
extension String: IndexValue, SortableValue {
  static var kind: String { "string" }

  func appendSortable(to output: inout Reply) {
    for byte in utf8 {
      output.append(byte)
      if byte == 0 { output.append(UInt8(1)) }
    }
    output.append(littleEndian: UInt16(0))
  }

  init?(sortable input: inout ByteReader) {
    var bytes: [UInt8] = []
    while let byte = input.read(UInt8.self), byte != 0 || input.read(UInt8.self) == 1 {
      bytes.append(byte)
    }
    self.init(validating: bytes, as: UTF8.self)
  }
}

// A byte that is 1 unless the number is negative, and its low 64 bits.
extension SortableValue where Self: FixedWidthInteger {
  static var kind: String { "integer" }

  func appendSortable(to output: inout Reply) {
    output.append(UInt8(self < 0 ? 0 : 1))
    output.append(littleEndian: UInt64(truncatingIfNeeded: self).byteSwapped)
  }

  init?(sortable input: inout ByteReader) {
    guard let sign = input.read(UInt8.self), let bits = input.read(UInt64.self)?.byteSwapped else {
      return nil
    }
    self.init(exactly: Int128(bits) - (sign == 0 ? 1 << 64 : 0))
  }
}

extension Bool: IndexValue, SortableValue {
  static var kind: String { "bool" }

  func appendSortable(to output: inout Reply) { output.append(UInt8(self ? 1 : 0)) }

  init?(sortable input: inout ByteReader) {
    guard let byte = input.read(UInt8.self) else { return nil }
    self = byte != 0
  }
}

extension Int: IndexValue, SortableValue {}
extension Int8: IndexValue, SortableValue {}
extension Int16: IndexValue, SortableValue {}
extension Int32: IndexValue, SortableValue {}
extension Int64: IndexValue, SortableValue {}
extension UInt: IndexValue, SortableValue {}
extension UInt8: IndexValue, SortableValue {}
extension UInt16: IndexValue, SortableValue {}
extension UInt32: IndexValue, SortableValue {}
extension UInt64: IndexValue, SortableValue {}

extension Double: IndexValue, SortableValue {
  static var kind: String { "double" }

  func appendSortable(to output: inout Reply) {
    if isNaN { return }
    let bits = isZero ? 0 : bitPattern
    output.append(littleEndian: (self < 0 ? ~bits : bits | 1 << 63).byteSwapped)
  }

  init?(sortable input: inout ByteReader) {
    guard let bits = input.read(UInt64.self)?.byteSwapped else { return nil }
    self.init(bitPattern: bits >> 63 == 1 ? bits ^ 1 << 63 : ~bits)
  }
}

extension Date: IndexValue, SortableValue {
  static var kind: String { "date" }

  func appendSortable(to output: inout Reply) {
    timeIntervalSinceReferenceDate.appendSortable(to: &output)
  }

  init?(sortable input: inout ByteReader) {
    guard let seconds = Double(sortable: &input) else { return nil }
    self.init(timeIntervalSinceReferenceDate: seconds)
  }
}

extension UUID: IndexValue, SortableValue {
  static var kind: String { "uuid" }

  func appendSortable(to output: inout Reply) {
    let b = uuid
    output.append(contentsOf: [b.0, b.1, b.2, b.3, b.4, b.5, b.6, b.7])
    output.append(contentsOf: [b.8, b.9, b.10, b.11, b.12, b.13, b.14, b.15])
  }

  init?(sortable input: inout ByteReader) {
    guard let b = input.read(byteCount: 16) else { return nil }
    self.init(
      uuid: (
        b[0], b[1], b[2], b[3], b[4], b[5], b[6], b[7], b[8], b[9], b[10], b[11], b[12], b[13],
        b[14], b[15]
      ))
  }
}
