internal import FoundationEssentials

/// How a Swift type is coded, if not by its own `Codable` methods alone.
enum LeafType: UInt8 {
  case string, signed, unsigned, double, float, boolean, date, day, decimal, data, url, duration
  case fixedDecimal
  /// Collections whose order is arbitrary.
  case set, dictionary
  case other

  init(_ type: Any.Type) {
    self =
      Self.known[ObjectIdentifier(type)]
      ?? (type is any SetType.Type ? .set : type is any DictionaryType.Type ? .dictionary : .other)
  }

  private static let known: [ObjectIdentifier: LeafType] = {
    let types: [(LeafType, [Any.Type])] = [
      (.signed, [Int.self, Int8.self, Int16.self, Int32.self, Int64.self, Int128.self]),
      (.unsigned, [UInt.self, UInt8.self, UInt16.self, UInt32.self, UInt64.self, UInt128.self]),
      (.string, [String.self]), (.double, [Double.self]), (.float, [Float.self]),
      (.boolean, [Bool.self]), (.date, [Date.self]), (.day, [Day.self]), (.decimal, [Decimal.self]),
      (.data, [Data.self]), (.url, [URL.self]), (.duration, [Duration.self]),
      (.fixedDecimal, [FixedDecimal.self]),
    ]
    return Dictionary(
      uniqueKeysWithValues: types.flatMap { leaf, all in all.map { (ObjectIdentifier($0), leaf) } })
  }()

  /// Whether its cells are text in every format.
  var isText: Bool { self == .string || self == .other || self == .url }

  /// An integer of the type `Value`, which is of this kind. Nil if the number does not fit.
  @inline(__always) func integer<Value>(_ number: Int128, as type: Value.Type) -> Value? {
    let spare = 128 - 8 * MemoryLayout<Value>.size
    let kept =
      self == .signed
      ? (number << spare) >> spare
      : Int128(truncatingIfNeeded: (number.magnitude << spare) >> spare)
    guard kept == number, self == .signed || number >= 0 else { return nil }
    return unsafe withUnsafePointer(to: number) { unsafe UnsafeRawPointer($0).load(as: type) }
  }

  /// The reverse. Nil for a `UInt128` beyond 127 bits.
  @inline(__always) func number<Value>(of integer: Value) -> Int128? {
    var number: Int128 = 0
    unsafe withUnsafeMutableBytes(of: &number) { all in
      unsafe withUnsafeBytes(of: integer) { unsafe all.copyMemory(from: $0) }
    }
    let spare = 128 - 8 * MemoryLayout<Value>.size
    return self == .signed ? (number << spare) >> spare : number < 0 ? nil : number
  }
}

/// The `LeafType` of recent types, because finding a conformance takes long.
@safe final class LeafTypes {
  private let entries = UnsafeMutablePointer<(type: UInt, leaf: LeafType)>.allocate(capacity: 64)

  init() { unsafe entries.initialize(repeating: (0, .other), count: 64) }

  deinit { unsafe entries.deallocate() }

  @inline(__always) subscript(type: Any.Type) -> LeafType {
    let address = UInt(bitPattern: ObjectIdentifier(type))
    let entry = unsafe entries + Int(truncatingIfNeeded: (address &* 0x9E37_79B9_7F4A_7C15) >> 58)
    if unsafe entry.pointee.type != address { unsafe entry.pointee = (address, LeafType(type)) }
    return unsafe entry.pointee.leaf
  }
}

private protocol SetType {}
private protocol DictionaryType {}

extension Set: SetType {}
extension Dictionary: DictionaryType {}

extension Float {
  /// The nearest float. Nil if a finite number is beyond the largest.
  init?(fitting number: Double) {
    self.init(number)
    if isInfinite, number.isFinite { return nil }
  }
}
