/// A view of a well-formed encoding, for comparing two that are not identical.
struct CodedValue: Hashable {
  let bytes: ArraySlice<UInt8>

  /// The value that `bytes` begin with.
  init(_ bytes: ArraySlice<UInt8>) {
    var rest = bytes
    Self.skipValue(in: &rest)
    self.bytes = bytes[..<rest.startIndex]
  }

  var tag: Format.Tag { Format.Tag(rawValue: bytes[bytes.startIndex])! }

  /// The items of a list or the fields of a record, with the steps that lead to them.
  var children: [(key: PathKey, value: CodedValue)] {
    guard tag == .list || tag == .record else { return [] }
    var rest = bytes.dropFirst()
    return (0..<Int(Self.takeVarint(from: &rest))).map { index in
      let key =
        tag == .list
        ? PathKey(intValue: index)
        : PathKey(stringValue: String(decoding: Self.takeCounted(from: &rest), as: UTF8.self))
      let value = CodedValue(rest)
      rest = rest.dropFirst(value.bytes.count)
      return (key, value)
    }
  }

  var childrenByName: [String: CodedValue] {
    Dictionary(children.map { ($0.key.stringValue, $0.value) }) { first, _ in first }
  }

  // MARK: Comparing

  /// The path to the first part that has changed in `copy`, which was decoded from this value.
  ///
  /// An `encode(to:)` need not give equal bytes for equal values. It may list a set in any order,
  /// also inside a string, round when it converts a unit, or add a nonce. None of that is a change.
  ///
  /// - Parameters:
  ///   - repeated: A second encoding of the same copy, which shows the parts that vary anyway.
  ///   - dropped: The names of fields that may change.
  func firstChange(in copy: CodedValue, repeated: CodedValue?, ignoring dropped: Set<String>)
    -> [any CodingKey]?
  {
    if self == copy { return nil }
    guard tag == copy.tag, tag == .list || tag == .record else {
      return copy != repeated || isClose(to: copy) || unordered == copy.unordered ? nil : []
    }
    var copies = copy.childrenByName
    let repeats = repeated?.childrenByName ?? [:]
    for (key, value) in children {
      let name = key.stringValue
      let other = copies.removeValue(forKey: name)
      if dropped.contains(name) { continue }
      guard let other else { return [key] }
      if let path = value.firstChange(in: other, repeated: repeats[name], ignoring: dropped) {
        return tag == .list && unordered == copy.unordered ? nil : [key] + path
      }
    }
    return copy.children.map(\.key).first {
      copies[$0.stringValue] != nil && !dropped.contains($0.stringValue)
    }.map { [$0] }
  }

  /// Bytes that do not depend on the order within lists and strings.
  private var unordered: [UInt8] {
    switch tag {
    case .string, .bytes: bytes.sorted()
    case .record: [tag.rawValue] + children.flatMap { $0.key.stringValue.utf8 + $0.value.unordered }
    case .list:
      [tag.rawValue]
        + children.map(\.value.unordered).sorted { $0.lexicographicallyPrecedes($1) }.joined()
    default: Array(bytes)
    }
  }

  /// Whether two numbers differ by rounding, as a date does that is stored in milliseconds.
  private func isClose(to other: CodedValue) -> Bool {
    guard tag == other.tag, let a = numberBits, let b = other.numberBits else { return false }
    let distance = max(a, b) - min(a, b)
    return tag == .double ? distance <= 16 : distance == 1 && a > UInt32.max
  }

  private var numberBits: UInt64? {
    var rest = bytes.dropFirst()
    if tag == .double { return rest.reversed().reduce(0) { $0 << 8 | UInt64($1) } }
    return tag == .unsigned || tag == .negative ? Self.takeVarint(from: &rest) : nil
  }

  // MARK: Parsing

  private static func skipValue(in rest: inout ArraySlice<UInt8>) {
    let tag = Format.Tag(rawValue: rest.popFirst()!)!
    switch tag {
    case .null, .false, .true: break
    case .unsigned, .negative: _ = takeVarint(from: &rest)
    case .wideUnsigned, .wideNegative: for _ in 0..<2 { _ = takeVarint(from: &rest) }
    case .double: rest = rest.dropFirst(8)
    case .string, .bytes: _ = takeCounted(from: &rest)
    case .list, .record:
      for _ in 0..<takeVarint(from: &rest) {
        if tag == .record { _ = takeCounted(from: &rest) }
        skipValue(in: &rest)
      }
    }
  }

  private static func takeCounted(from rest: inout ArraySlice<UInt8>) -> ArraySlice<UInt8> {
    let count = Int(takeVarint(from: &rest))
    defer { rest = rest.dropFirst(count) }
    return rest.prefix(count)
  }

  private static func takeVarint(from rest: inout ArraySlice<UInt8>) -> UInt64 {
    let byte = rest.popFirst()!
    return byte < 0x80 ? UInt64(byte) : UInt64(byte & 0x7F) | takeVarint(from: &rest) << 7
  }
}
