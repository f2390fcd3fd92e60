internal import CycladesState
internal import FoundationEssentials

/// Writes the keys of a typed job so that equal ones have equal bytes, by which the shuffle groups and sorts.
///
///   String, Int, Double                 as a `JobKey`
///   other scalars and structs of them   their leaves; see `FlatLayout.writeKey`
///   any other type                      its first leaves, its encoding as replicated state, and the leaves' length
///
/// The leaves of a key that is only `Codable` are those of what its encoding decodes to, because only what it
/// encodes may count.
@usableFromInline @safe final class KeyWriter<Key: Codable & SendableMetatype> {
  @usableFromInline let layout: FlatLayout
  private let codec = StateCodec<Key>.codable()
  /// Whether the type may have an `==` of its own.
  @usableFromInline let needsChecks: Bool
  /// How many keys are left until the next one that is checked.
  @safe @exclusivity(unchecked) private var untilCheck = 0
  private var checkCount = 0
  /// Recent encodings and their normal forms, which take long to compute.
  private var normalForms: [[UInt8]: [UInt8]] = [:]
  private var distinct: DistinctKeys<Key>
  private var scratch: Region?

  /// - Parameter checkedMax: How many distinct keys `check` remembers.
  @usableFromInline init(checkedMax: Int = 4096) {
    layout = FlatLayout(of: Key.self)
    needsChecks = !layout.isScalar && Key.self is any Equatable.Type
    distinct = DistinctKeys(countMax: checkedMax)
  }

  @inlinable @inline(__always) func write(_ key: Key, to output: inout ByteWriter) throws {
    if Key.self == Int.self { return (sameType(key) as Int).encodeKey(into: &output) }
    if Key.self == Double.self {
      let number: Double = sameType(key)
      return (number == 0 ? 0 : number.isNaN ? .nan : number).encodeKey(into: &output)
    }
    if Key.self == String.self { return output.append(normalizing: sameType(key)) }
    try writeAny(key, to: &output)
    if needsChecks { try sample(key) }
  }

  @usableFromInline func writeAny(_ key: Key, to output: inout ByteWriter) throws {
    func writeLeaves(of key: Key, normalizes: Bool, to output: inout ByteWriter) {
      unsafe withUnsafePointer(to: key) {
        unsafe layout.writeKey($0, normalizes: normalizes, to: &output)
      }
    }
    if layout.isDeclared { return writeLeaves(of: key, normalizes: true, to: &output) }
    let start = output.used
    try output.append(key, codec)
    if !output.isNormal(from: start, isText: false) {
      let normal = try normalForm(output.removeBytes(from: start), of: key)
      output.append(normal.rawSpan)
    }
    guard unsafe !layout.leaves.isEmpty, !output.overflowed else { return }
    let copy = try codec.decode(output.span.extracting(droppingFirst: start))
    let encoding = layout.isComplete ? [] : output.removeBytes(from: start)
    output.used = start
    writeLeaves(of: copy, normalizes: false, to: &output)
    guard !layout.isComplete else { return }
    let length = UInt32(truncatingIfNeeded: output.used - start)
    output.append(bytes: encoding)
    output.append(littleEndian: length)
  }

  /// - Parameter isMarked: Whether `JoinKeys` has written the key.
  @inlinable @inline(__always) func read(_ marked: RawSpan, isMarked: Bool) throws -> Key {
    let bytes = marked.extracting(
      first: isMarked ? JoinKeys.length(of: marked, as: Key.self) : .max)
    if Key.self == String.self { return sameType(try String(decodingKey: bytes)) }
    if Key.self == Int.self { return sameType(try Int(decodingKey: bytes)) }
    if Key.self == Double.self { return sameType(try Double(decodingKey: bytes)) }
    return try readAny(bytes)
  }

  @usableFromInline func readAny(_ bytes: RawSpan) throws -> Key {
    if layout.isComplete {
      return try unsafe withUnsafeTemporaryAllocation(of: Key.self, capacity: 1) { room in
        let key = unsafe room.baseAddress.unsafelyUnwrapped
        try unsafe layout.readKey(bytes, to: key)
        return unsafe key.move()
      }
    }
    guard unsafe !layout.leaves.isEmpty else { return try codec.decode(bytes) }
    var end = PackReader(bytes.extracting(last: 4))
    let length = Int(try end.load(UInt32.self))
    return try codec.decode(bytes.extracting(droppingLast: 4).extracting(droppingFirst: length))
  }

  /// The bytes of a key, for code that is not on the path of each row.
  func bytes(of key: Key) throws -> [UInt8] {
    let region = try scratch ?? Region(scratchReserving: PairMemory.limit)
    scratch = region
    var output = ByteWriter(region)
    let isBuiltIn = Key.self == Int.self || Key.self == Double.self || Key.self == String.self
    try isBuiltIn ? write(key, to: &output) : writeAny(key, to: &output)
    return output.span.copied()
  }

  private func normalForm(_ bytes: [UInt8], of key: Key) throws -> [UInt8] {
    if let known = normalForms[bytes] { return known }
    var normal = NormalForm.normalized(bytes, decimal: normalDecimal)
    if normal != bytes {
      // The type's own `==` may tell apart what this has merged. A key with a NaN equals nothing.
      let copy = try? codec.decode(normal)
      if let copy,
        areEqual(key, copy) || (try? codec.decode(bytes)).map({ areEqual(key, $0) }) != true
      {
        normal = try codec.encode(copy)
      } else {
        normal = bytes
      }
    }
    if normalForms.count >= 4096 { normalForms.removeAll(keepingCapacity: true) }
    if bytes.count <= 512 { normalForms[bytes] = normal }
    return normal
  }

  /// Checks a task's first keys, and then few enough that it costs nothing.
  @usableFromInline func sample(_ key: Key) throws {
    untilCheck -= 1
    guard untilCheck < 0 else { return }
    checkCount += 1
    untilCheck = checkCount < 1024 ? 0 : 1020
    try check(key)
  }

  /// Throws if an earlier key is equal and belongs to another group.
  @inlinable @inline(__always) func check(_ key: Key) throws {
    if needsChecks { try compare(key) }
  }

  @usableFromInline func compare(_ key: Key) throws {
    guard let other = distinct.insert(key), try bytes(of: other) != bytes(of: key) else { return }
    // With this code, the error ends the job and is no bad row that could be skipped.
    throw MapReduceError(
      .input,
      "the keys \(other) and \(key) are equal but encode differently, so they would form two "
        + "groups. Emit one form of them, or make encode(to:) write only what == compares")
  }
}

/// Finds equal keys by their type's `==`. A hash differs between processes, so it cannot group them.
private struct DistinctKeys<Key> {
  let countMax: Int
  private let hash: (Key) -> Int
  private var byHash: [Int: [Key]] = [:]

  init(countMax: Int) {
    func hasher<Same: Hashable>(_: Same.Type) -> (Key) -> Int {
      { (sameType($0) as Same).hashValue }
    }
    self.countMax = countMax
    hash = (Key.self as? any Hashable.Type).map { hasher($0) } ?? { _ in 0 }
  }

  /// Returns an earlier key that is equal.
  mutating func insert(_ key: Key) -> Key? {
    let hash = hash(key)
    let known = byHash[hash] ?? []
    if let equal = known.first(where: { areEqual($0, key) }) { return equal }
    if byHash.count < countMax, known.count < 16 { byHash[hash] = known + [key] }
    return nil
  }
}

/// False for a type that is not `Equatable`.
private func areEqual<Value>(_ a: Value, _ b: Value) -> Bool {
  func isEqual<Same: Equatable>(_ a: Same) -> Bool { a == b as? Same }
  return (a as? any Equatable).map { isEqual($0) } ?? false
}

/// Parsing gives each number one representation, except for zero.
private func normalDecimal(_ bytes: [UInt8]) -> [UInt8]? {
  let codec = StateCodec<Decimal>.codable()
  guard let number = try? codec.decode(bytes) else { return nil }
  if number.isNaN || number == 0 { return try? codec.encode(number.isNaN ? .nan : 0) }
  guard let parsed = Decimal(string: number.description), parsed == number else { return nil }
  return try? codec.encode(parsed)
}
