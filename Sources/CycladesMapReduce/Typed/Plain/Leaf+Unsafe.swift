internal import FoundationEssentials
@_spi(Reflection) internal import Swift

/// A stored property of a struct, as the runtime lists it.
struct StoredProperty {
  let name: String
  let offset: Int
  let type: Any.Type

  private static let structKind = 0x200

  /// Nil unless the type is a struct; see docs/internals/swift-abi.md.
  static func all(of type: Any.Type) -> [StoredProperty]? {
    guard unsafe unsafeBitCast(type, to: UnsafeRawPointer.self).load(as: Int.self) == structKind
    else { return nil }
    var all: [StoredProperty] = []
    let isListed = unsafe _forEachField(of: type) { name, offset, type, _ in
      all.append(StoredProperty(name: unsafe String(cString: name), offset: offset, type: type))
      return true
    }
    return isListed ? all : nil
  }
}

/// A scalar at some offset of a value, which the engine reads and writes without `Codable`.
struct Leaf {
  enum Kind: UInt8 {
    case signed, unsigned, double, float, date, day, duration, uuid, decimal, fixedDecimal, string
    /// One byte, which is the number of a case. Nil is the number after the last.
    case boolean, enumeration
  }

  let kind: Kind
  let offset: Int
  /// Without the tag.
  let size: Int
  let isOptional: Bool
  /// Whether a byte follows the value, which is 1 for nil.
  let hasTag: Bool
  /// Of a Boolean or an enum.
  private(set) var caseCount = 2

  /// Nil for any other type.
  init?(_ type: Any.Type, at offset: Int) {
    func sizeOf<Value>(_: Value.Type) -> Int { MemoryLayout<Value>.size }
    func countCases<Value>(_ type: Value.Type) -> Int? { PlainEnum.cases(of: type)?.count }
    let wrapped = (type as? any OptionalType.Type)?.wrappedType
    let scalar = wrapped ?? type
    self.offset = offset
    size = _openExistential(scalar, do: sizeOf)
    isOptional = wrapped != nil
    switch LeafType(scalar) {
    case .signed where size <= 8: kind = .signed
    case .unsigned where size <= 8: kind = .unsigned
    case .double: kind = .double
    case .float: kind = .float
    case .date where size == 8: kind = .date
    case .day: kind = .day
    case .duration: kind = .duration
    case .decimal where Decimal.hasKnownLayout: kind = .decimal
    case .fixedDecimal: kind = .fixedDecimal
    case .string: kind = .string
    case .boolean: kind = .boolean
    case .other where scalar == UUID.self && size == 16: kind = .uuid
    case .other:
      guard size == 1, let count = _openExistential(scalar, do: countCases) else { return nil }
      kind = .enumeration
      caseCount = count
    default: return nil
    }
    hasTag = isOptional && kind != .string && kind != .boolean && kind != .enumeration
    guard _openExistential(type, do: sizeOf) == size + (hasTag ? 1 : 0) else { return nil }
  }

  var isCase: Bool { kind == .boolean || kind == .enumeration }

  // These take the address of the whole value.

  @inline(__always) func load<Value>(_ type: Value.Type, from value: UnsafeRawPointer) -> Value {
    unsafe (value + offset).assumingMemoryBound(to: type).pointee
  }

  @inline(__always) func isNil(in value: UnsafeRawPointer) -> Bool {
    guard isOptional else { return false }
    if hasTag { return unsafe value.load(fromByteOffset: offset &+ size, as: UInt8.self) != 0 }
    if kind == .string { return unsafe load(String?.self, from: value) == nil }
    return unsafe load(UInt8.self, from: value) == caseCount
  }

  /// Initializes the leaf.
  @inline(__always) func store<Value>(_ scalar: Value, in value: UnsafeMutableRawPointer) {
    unsafe (value + offset).assumingMemoryBound(to: Value.self).initialize(to: scalar)
    unsafe markPresent(in: value)
  }

  @inline(__always) func markPresent(in value: UnsafeMutableRawPointer) {
    if hasTag { unsafe value.storeBytes(of: 0, toByteOffset: offset &+ size, as: UInt8.self) }
  }

  @inline(__always) func storeNil(in value: UnsafeMutableRawPointer) {
    if kind == .string { return unsafe store(String?.none, in: value) }
    guard hasTag else { return unsafe store(UInt8(truncatingIfNeeded: caseCount), in: value) }
    unsafe (value + offset).initializeMemory(as: UInt8.self, repeating: 0, count: size)
    unsafe value.storeBytes(of: 1, toByteOffset: offset &+ size, as: UInt8.self)
  }

  /// The bits of a leaf of up to 8 bytes, extended by zeros.
  @inline(__always) func bits(in value: UnsafeRawPointer) -> UInt64 {
    switch size {
    case 8: unsafe load(UInt64.self, from: value)
    case 4: unsafe UInt64(load(UInt32.self, from: value))
    case 2: unsafe UInt64(load(UInt16.self, from: value))
    default: unsafe UInt64(load(UInt8.self, from: value))
    }
  }

  @inline(__always) func store(bits: UInt64, in value: UnsafeMutableRawPointer) {
    switch size {
    case 8: unsafe store(bits, in: value)
    case 4: unsafe store(UInt32(truncatingIfNeeded: bits), in: value)
    case 2: unsafe store(UInt16(truncatingIfNeeded: bits), in: value)
    default: unsafe store(UInt8(truncatingIfNeeded: bits), in: value)
    }
  }

  /// The values of an integer type.
  var range: ClosedRange<Int128> {
    let count = Int128(1) << (8 * size)
    return kind == .signed ? -count / 2...count / 2 - 1 : 0...count - 1
  }

  @inline(__always) func integer(in value: UnsafeRawPointer) -> Int128 {
    let (bits, spare) = unsafe (bits(in: value), UInt64(truncatingIfNeeded: 64 &- 8 &* size))
    guard kind == .signed else { return Int128(bits) }
    return Int128(Int64(bitPattern: bits &<< spare) &>> Int64(bitPattern: spare))
  }
}

protocol OptionalType { static var wrappedType: Any.Type { get } }

extension Optional: OptionalType { static var wrappedType: Any.Type { Wrapped.self } }

/// The leaves of a scalar, or of a struct and the structs in it, in the order of their declaration.
@usableFromInline @safe final class FlatLayout {
  /// They end before the first property that is of another kind.
  let leaves: UnsafeMutableBufferPointer<Leaf>
  /// Whether the leaves are the whole value.
  @usableFromInline let isComplete: Bool
  /// Whether each of its structs is a `PlainRecord`, so that no `Codable` method needs to be called.
  @usableFromInline let isDeclared: Bool
  let isScalar: Bool

  @usableFromInline init(of type: Any.Type) {
    var (all, isDeclared) = ([Leaf](), true)
    func add(_ type: Any.Type, at offset: Int) -> Bool {
      if let leaf = Leaf(type, at: offset) {
        all.append(leaf)
        return true
      }
      // A property without a coding key may mean nothing in another process.
      guard let stored = StoredProperty.all(of: type), !stored.isEmpty,
        let decodable = type as? any Decodable.Type,
        RowKeys(of: decodable)?.names.count == stored.count
      else { return false }
      isDeclared = isDeclared && type is any PlainRecord.Type
      return stored.allSatisfy { add($0.type, at: offset + $0.offset) }
    }
    isComplete = add(type, at: 0)
    self.isDeclared = isDeclared && isComplete
    isScalar = Leaf(type, at: 0).map { $0.kind != .enumeration } ?? false
    unsafe leaves = .allocate(capacity: all.count)
    _ = unsafe leaves.initialize(fromContentsOf: all)
  }

  deinit { unsafe leaves.deallocate() }

  /// The bits of each word of a value that are not padding.
  @usableFromInline func mask(wordCount: Int) -> [UInt64] {
    var words = [UInt64](repeating: 0, count: wordCount)
    for index in unsafe leaves.indices {
      let leaf = unsafe leaves[index]
      for byte in leaf.offset..<leaf.offset + leaf.size + (leaf.hasTag ? 1 : 0) {
        words[byte / 8] |= 0xFF << UInt64(byte % 8 * 8)
      }
    }
    return words
  }
}
