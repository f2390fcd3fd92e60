/// Makes the keys of a job with two tables match as those of the built-in `join` do.
///
/// A missing key ends in a byte that names its table, and so matches nothing in the other. No UTF-8 has
/// these bytes. A key of another type than `String` always gets one, and a number never.
@usableFromInline final class JoinKeys {
  /// What the current row has read as missing.
  @usableFromInline struct Gaps {
    /// The text of such properties that are not optional.
    var texts: [String] = []
    var hasNil = false

    @inline(__always) var isEmpty: Bool { !hasNil && texts.isEmpty }

    mutating func add(_ other: Gaps) {
      texts += other.texts
      hasNil = hasNil || other.hasNil
    }
  }

  private static let marks: [UInt8] = [0xFE, 0xFF]

  /// The reader of the current row. Without one, an empty or nil key is missing.
  @safe @exclusivity(unchecked) var cells: CellReader?
  @safe @exclusivity(unchecked) var table = 0
  private var isOptional: Bool?
  private let profiles: [TableProfile]
  /// Whether `1.0` is the key `1`, because a table has written integers so.
  private let dropsFractions: Bool

  init(_ tables: [TableRequest]) {
    profiles = tables.filter(\.hasColumns).map(\.profile)
    dropsFractions = profiles.contains { $0.columns.values.contains(where: \.hasIntegersAsFloats) }
  }

  /// Returns whether this changes how keys are marked.
  @usableFromInline func begin(_ reader: RowReader?, table other: Int = 0) -> Bool {
    guard cells !== reader?.cells || reader == nil && table != other else { return false }
    let before = (cells == nil, table)
    cells = reader?.cells
    table = cells?.row.table ?? other
    return before != (cells == nil, table)
  }

  /// Whether the mark of a key may depend on the current row.
  @usableFromInline var hasGaps: Bool { cells?.gaps.isEmpty == false }

  @inlinable @inline(__always) static func marks<Key>(_: Key.Type) -> Bool {
    Key.self != Int.self && Key.self != Double.self
  }

  /// Writes a key, and its mark.
  @usableFromInline func write<Key>(
    _ key: Key, with keys: KeyWriter<Key>, to output: inout ByteWriter
  )
    throws
  {
    let isMissing = Key.self != String.self && isNil(key) || hasGap(in: key)
    try keys.write(Key.self == String.self ? sameType(canonical(sameType(key))) : key, to: &output)
    if isMissing || Key.self != String.self { output.append(isMissing ? Self.marks[table] : 0) }
  }

  /// Whether a key is, or contains, what the current row has read as missing.
  @usableFromInline func hasGap(in key: some Any) -> Bool {
    let gaps = cells?.gaps ?? Gaps(texts: [""], hasNil: true)
    return !gaps.isEmpty && Self.has(gaps, in: key)
  }

  /// The length of a key without its mark.
  @usableFromInline static func length<Key>(of bytes: RawSpan, as _: Key.Type) -> Int {
    let hasMark =
      Key.self != String.self || !bytes.isEmpty && bytes.byte(bytes.byteCount - 1) >= marks[0]
    return bytes.byteCount - (marks(Key.self) && hasMark ? 1 : 0)
  }

  private func isNil<Key>(_ key: Key) -> Bool {
    if isOptional == nil { isOptional = Key.self is any Nilable.Type }
    return isOptional == true && (key as! any Nilable).isNil
  }

  @usableFromInline func canonical(_ key: String) throws -> String {
    guard key.utf8.last == .zeroDigit, let point = key.utf8.lastIndex(of: .point),
      key.utf8[point...].dropFirst().allSatisfy({ $0 == .zeroDigit }), Int128(key[..<point]) != nil
    else { return key }
    if dropsFractions { return String(key[..<point]) }
    for profile in profiles { try profile.requireComplete("the key \(key) may be an integer") }
    return key
  }

  private static func has(_ gaps: Gaps, in value: Any, depth: Int = 0) -> Bool {
    if type(of: value) == String.self { return gaps.texts.contains(value as! String) }
    let mirror = Mirror(reflecting: value)
    if mirror.displayStyle == .optional, mirror.children.isEmpty { return gaps.hasNil }
    return depth < 3 && mirror.children.contains { has(gaps, in: $0.value, depth: depth + 1) }
  }
}

private protocol Nilable { var isNil: Bool { get } }

extension Optional: Nilable { fileprivate var isNil: Bool { self == nil } }
