/// A view of a well-formed encoding, for comparing two that are not identical.
struct CodedValue: Equatable {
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
      rest = rest[rest.startIndex + value.bytes.count..<rest.endIndex]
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
    let (own, copies) = (columns(ignoring: dropped), copy.columns(ignoring: dropped))
    let repeats = repeated == copy ? copies : repeated?.columns(ignoring: dropped) ?? [:]
    let changed = Set(own.keys).union(copies.keys).filter {
      own[$0] != copies[$0] && copies[$0] == repeats[$0]
    }
    return changed.isEmpty ? nil : firstChange(in: copy, column: 0, among: changed, dropped)
  }

  private func firstChange(
    in copy: CodedValue, column: Int, among changed: Set<Int>, _ dropped: Set<String>
  ) -> [any CodingKey]? {
    guard tag == copy.tag else { return [] }
    guard tag == .list || tag == .record else {
      return !changed.contains(column) || self == copy || isClose(to: copy) ? nil : []
    }
    var copies = copy.childrenByName
    for (key, value) in children where !dropped.contains(key.stringValue) {
      guard let other = copies.removeValue(forKey: key.stringValue) else { return [key] }
      let inner = Self.column(
        named: tag == .list ? [] : Array(key.stringValue.utf8)[...], in: column)
      if let path = value.firstChange(in: other, column: inner, among: changed, dropped) {
        return [key] + path
      }
    }
    return copy.children.map(\.key).first {
      copies[$0.stringValue] != nil && !dropped.contains($0.stringValue)
    }.map { [$0] }
  }

  /// A checksum for each *column*: the values whose paths differ only in their list indices. It does
  /// not depend on the order within lists and strings.
  private func columns(ignoring dropped: Set<String>) -> [Int: Int] {
    var sums: [Int: Int] = [:]
    var rest = bytes
    func add(to column: Int) {
      let start = rest.startIndex
      let tag = Format.Tag(rawValue: rest[start])!
      guard tag == .list || tag == .record else {
        Self.skipValue(in: &rest)
        let value = bytes[start..<rest.startIndex]
        sums[column, default: 0] &+=
          tag == .string || tag == .bytes ? value.sorted().hashValue : value.hashValue
        return
      }
      sums[column, default: 0] &+= tag.hashValue
      rest = rest[rest.startIndex + 1..<rest.endIndex]
      for _ in 0..<Self.takeVarint(from: &rest) {
        let name = tag == .record ? Self.takeCounted(from: &rest) : []
        if !dropped.isEmpty, dropped.contains(String(decoding: name, as: UTF8.self)) {
          Self.skipValue(in: &rest)
        } else {
          add(to: Self.column(named: name, in: column))
        }
      }
    }
    add(to: 0)
    return sums
  }

  private static func column(named name: ArraySlice<UInt8>, in parent: Int) -> Int {
    var hasher = Hasher()
    hasher.combine(parent)
    hasher.combine(name)
    return hasher.finalize()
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
    take(from: &rest) { $0.skipValue(at: &$1) }
  }

  private static func takeCounted(from rest: inout ArraySlice<UInt8>) -> ArraySlice<UInt8> {
    let count = Int(takeVarint(from: &rest))
    defer { rest = rest[rest.startIndex + count..<rest.endIndex] }
    return rest[rest.startIndex..<rest.startIndex + count]
  }

  private static func takeVarint(from rest: inout ArraySlice<UInt8>) -> UInt64 {
    UInt64(truncatingIfNeeded: take(from: &rest) { $0.varint(at: &$1) })
  }

  private static func take<Value>(
    from rest: inout ArraySlice<UInt8>, _ read: (RawSpan, inout Int) -> Value
  ) -> Value {
    var offset = 0
    let all = rest
    let value = read(RawSpan(_elements: all.span), &offset)
    rest = all[all.startIndex + offset..<all.endIndex]
    return value
  }
}
