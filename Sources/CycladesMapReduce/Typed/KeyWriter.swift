internal import CycladesState
internal import FoundationEssentials

/// Writes the keys of a typed job so that equal ones have equal bytes, by which the shuffle groups.
@usableFromInline final class KeyWriter<Key: Codable & SendableMetatype> {
  @usableFromInline let codec = KeyCodec<Key>()
  /// How many keys are left until the next one that is checked.
  @safe @exclusivity(unchecked) @usableFromInline var untilCheck = 0
  private var checkCount = 0
  /// Recent encodings and their normal forms, which take long to compute.
  private var normalForms: [[UInt8]: [UInt8]] = [:]
  private var distinct: DistinctKeys<Key>

  /// - Parameter checkedMax: How many distinct keys `check` remembers.
  @usableFromInline init(checkedMax: Int = 4096) { distinct = DistinctKeys(countMax: checkedMax) }

  @inlinable @inline(__always) func write(_ key: Key, to output: inout ByteWriter) throws {
    if Key.self == Int.self { return try codec.write(key, to: &output) }
    if Key.self == Double.self {
      let number = key as! Double
      return (number == 0 ? 0 : number.isNaN ? .nan : number).encodeKey(into: &output)
    }
    let start = output.used
    if Key.self == String.self {
      if output.appendIfASCII(sameType(key)) { return }
      output.used = start
    }
    try codec.write(key, to: &output)
    if !output.isNormal(from: start, isText: Key.self == String.self) {
      try rewrite(key, from: start, of: &output)
    }
    if Key.self == String.self { return }
    untilCheck &-= 1
    if untilCheck < 0 { try sample(key) }
  }

  @usableFromInline func rewrite(_ key: Key, from start: Int, of output: inout ByteWriter) throws {
    let normal = try normalForm(output.removeBytes(from: start), of: key)
    output.append(normal.rawSpan)
  }

  private func normalForm(_ bytes: [UInt8], of key: Key) throws -> [UInt8] {
    if Key.self == String.self { return NormalForm.normalized(key as! String) }
    if NormalForm.isNormal(bytes.rawSpan) { return bytes }
    if let known = normalForms[bytes] { return known }
    var normal = NormalForm.normalized(bytes, decimal: normalDecimal)
    if normal != bytes {
      // The type's own `==` may tell apart what this has merged. A key with a NaN equals nothing.
      let copy = try? codec.codec.decode(normal)
      if let copy,
        areEqual(key, copy) || (try? codec.codec.decode(bytes)).map({ areEqual(key, $0) }) != true
      {
        normal = try codec.codec.encode(copy)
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
    checkCount += 1
    untilCheck = checkCount < 1024 ? 0 : 1020
    try check(key)
  }

  /// Throws if an earlier key is equal and belongs to another group.
  @usableFromInline func check(_ key: Key) throws {
    if Key.self == Int.self || Key.self == Double.self || Key.self == String.self { return }
    guard let other = distinct.insert(key) else { return }
    let forms = try [other, key].map { try normalForm(codec.codec.encode($0), of: $0) }
    if forms[0] == forms[1] { return }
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
  private let isEquatable = Key.self is any Equatable.Type
  private var byHash: [Int: [Key]] = [:]

  init(countMax: Int) { self.countMax = countMax }

  /// Returns an earlier key that is equal.
  mutating func insert(_ key: Key) -> Key? {
    guard isEquatable else { return nil }
    let hash = (key as? any Hashable)?.hashValue ?? 0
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
