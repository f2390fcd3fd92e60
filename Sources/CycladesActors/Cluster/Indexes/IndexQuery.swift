import CycladesPaxos
import CycladesReplication
import CycladesState

/// The values that a query asks for, as their bytes.
struct IndexBounds {
  /// `nil` for no bound.
  private var lower: [UInt8]?
  private var upper: [UInt8]?
  private var includesEnd = true
  /// What all values begin with.
  private var prefix: [UInt8] = []
  private(set) var problem: String?

  static var all: IndexBounds { IndexBounds() }

  private init() {}

  init<Value: IndexValue>(is value: Value, _ coding: SortableCoding<Value>?) {
    lower = bound(value, coding)
    upper = lower
  }

  init<Value: IndexValue>(in range: some RangeExpression<Value>, _ coding: SortableCoding<Value>?) {
    var ends: (lower: Value?, upper: Value?)
    switch range {
    case let range as Range<Value>: ends = (range.lowerBound, range.upperBound)
    case let range as ClosedRange<Value>: ends = (range.lowerBound, range.upperBound)
    case let range as PartialRangeFrom<Value>: ends.lower = range.lowerBound
    case let range as PartialRangeThrough<Value>: ends.upper = range.upperBound
    case let range as PartialRangeUpTo<Value>: ends.upper = range.upperBound
    default: problem = "needs a range of the standard library"
    }
    includesEnd = !(range is Range<Value> || range is PartialRangeUpTo<Value>)
    lower = ends.lower.flatMap { bound($0, coding) }
    upper = ends.upper.flatMap { bound($0, coding) }
    if coding?.followsComparison() == false {
      problem =
        "has a range of \(Value.self), but the index is ordered by raw values. Make the type "
        + "`CaseIterable`, with raw values in the order of `<`"
    }
  }

  /// Takes these bounds as those of the second values of pairs.
  func after<First: IndexValue>(_ first: First) -> IndexBounds {
    var bounds = self
    bounds.prefix = bounds.bound(first, SortableCoding.make()) ?? []
    return bounds
  }

  private mutating func bound<Value>(_ value: Value, _ coding: SortableCoding<Value>?) -> [UInt8]? {
    guard let bytes = coding?.bytes(of: value) else { return nil }
    if bytes.isEmpty { problem = "has NaN as a bound" }
    // No stored value is that long, so this changes no comparison.
    return Array(bytes.prefix(2 * ActorOptions.keyBytesMax))
  }

  /// - Parameter rows: What the keys of the index's rows begin with.
  fileprivate func range(of rows: [UInt8], descending: Bool) -> KeyRange {
    let first = rows + prefix + (lower ?? [])
    var end = rows + prefix + (upper ?? [])
    if includesEnd {
      while end.last == .max { end.removeLast() }
      end[end.count - 1] += 1
    }
    var range = KeyRange(from: first, before: end, isDescending: descending)
    if lower != nil, lower == upper { range.group = first + [KeyRange.groupEnd] }
    return range
  }
}

/// A query of an index, for its keys, its states or their number.
struct IndexQuery<Value: IndexValue>: Sendable {
  typealias Entry = (key: String, value: Value, state: StoredState?)

  let cluster: ActorCluster
  private let type: String
  private let name: String
  private let index: IndexID
  /// Or why the query cannot be made.
  private let plan: Result<(range: KeyRange, coding: SortableCoding<Value>), ActorError>
  /// The same query of the index that this one replaces, if any.
  private let replaced: [IndexQuery]

  init<Actor>(
    _ index: ActorIndex<Actor, Value>, _ bounds: IndexBounds, descending: Bool,
    in cluster: ActorCluster
  ) {
    self.cluster = cluster
    type = cluster.types[Actor.self]?.name ?? Actor.typeName
    name = index.name
    self.index = index.id
    let isListed = cluster.types[Actor.self]?.indexes.contains { $0.id == index.id } == true
    if isListed, bounds.problem == nil, let coding = index.coding {
      plan = .success((bounds.range(of: Self.prefix(of: index.id), descending: descending), coding))
    } else {
      let reason =
        bounds.problem ?? "needs its type in `actors`, and the index in `static let indexes`"
      plan = .failure(
        ActorError(
          .misuse, ActorAddress(type: type, key: ""), .notDone,
          "a query of the index \"\(index.name)\" \(reason)"))
    }
    let old = index.replaced as? ActorIndex<Actor, Value>
    replaced = old.map { [IndexQuery($0, bounds, descending: descending, in: cluster)] } ?? []
  }

  /// The entries of a query. After an error, it tries that page again.
  struct Iterator {
    fileprivate var query: IndexQuery
    fileprivate let withStates: Bool
    fileprivate var merge: IndexMerge?

    nonisolated(nonsending) mutating func next() async throws -> Entry? {
      if merge == nil {
        let estimate = 256
        (query, merge) = try await query.begin(
          withStates ? .states : .keys, countEstimate: estimate,
          wanted: withStates ? estimate : nil)
      }
      return try await merge!.next().map(query.entry)
    }
  }

  func makeIterator(withStates: Bool) -> Iterator { Iterator(query: self, withStates: withStates) }

  func count() async throws -> Int {
    var merge = try await begin(.count, countEstimate: .max, wanted: nil).merge
    try await merge.fetchDuePages()
    return merge.count
  }

  nonisolated(nonsending) func page(limit: Int, after cursor: String?, withStates: Bool)
    async throws
    -> (entries: [Entry], next: String?)
  {
    var range = try plan.get().range
    guard limit > 0 else { throw misuse("the limit of a page must be positive") }
    let content: IndexMerge.Content = withStates ? .states : .keys
    // One more tells whether there is another page.
    let wanted = min(limit, IndexRequest.mergedCountMax) + 1
    guard let cursor else {
      let begun = try await begin(content, countEstimate: limit, wanted: wanted)
      return try await begun.query.page(of: begun.merge, limit: limit)
    }
    if let old = replaced.first, (try? row(of: cursor)) == nil {
      return try await old.page(limit: limit, after: cursor, withStates: withStates)
    }
    range.skip(through: try row(of: cursor))
    let rest = merge(range, content, countEstimate: limit, wanted: wanted)
    return try await page(of: rest, limit: limit)
  }

  /// Begins with this index, or while that is incomplete with the one that it replaces.
  private nonisolated(nonsending) func begin(
    _ content: IndexMerge.Content, countEstimate: Int, wanted: Int?
  )
    async throws
    -> (query: IndexQuery, merge: IndexMerge)
  {
    var own = merge(try plan.get().range, content, countEstimate: countEstimate, wanted: wanted)
    guard let old = replaced.first else { return (self, own) }
    if try await own.beginIfComplete() { return (self, own) }
    var earlier = try await old.begin(content, countEstimate: countEstimate, wanted: wanted)
    try await earlier.merge.fetchDuePages()
    // After a start or a restore, both become complete at once.
    return try await own.beginIfComplete() ? (self, own) : earlier
  }

  private nonisolated(nonsending) func page(of merge: IndexMerge, limit: Int) async throws
    -> (entries: [Entry], next: String?)
  {
    var merge = merge
    var entries: [Entry] = []
    var last: [UInt8] = []
    while let row = try await merge.next() {
      if entries.count == limit { return (entries, Self.cursor(of: last)) }
      entries.append(try entry(of: row))
      last = row.key
    }
    return (entries, nil)
  }

  private func merge(
    _ range: KeyRange, _ content: IndexMerge.Content, countEstimate: Int, wanted: Int?
  )
    -> IndexMerge
  {
    let countMax =
      min(countEstimate, IndexRequest.mergedCountMax / 2) * 2 / cluster.options.shards + 4
    let request = IndexRequest(
      type: ExactString(type), index: index, range: range, countMax: countMax)
    return IndexMerge(request, content, wanted: wanted, name: name, in: cluster)
  }

  private static func prefix(of index: IndexID) -> [UInt8] {
    Reply.bytes {
      $0.append(contentsOf: RowKey.indexed)
      $0.append(littleEndian: index.rawValue)
    }
  }

  private func entry(of row: IndexMerge.Row) throws -> Entry {
    let bytes = row.key
    var input = ByteReader(bytes.rawSpan, at: RowKey.indexed.count + MemoryLayout<UInt64>.size)
    guard let value = try plan.get().coding.read(&input) else {
      throw ActorError(
        .coding, ActorAddress(type: type, key: ""), .notDone,
        "the index \"\(name)\" has a value that is no \(Value.self)")
    }
    return (String(decoding: bytes[(input.offset + 1)...], as: UTF8.self), value, row.state)
  }

  /// Tells a cursor that was cut short, which would continue at another place.
  private static func checksum(of row: [UInt8]) -> [UInt8] {
    let sum = WireHeader.checksum(ofBody: row.rawSpan, cluster: 0).low
    return Reply.bytes { $0.append(littleEndian: UInt32(truncatingIfNeeded: sum)) }
  }

  private static func cursor(of row: [UInt8]) -> String {
    let digits = Array("0123456789abcdef".utf8)
    var text: [UInt8] = []
    for byte in row + checksum(of: row) {
      text.append(digits[Int(byte >> 4)])
      text.append(digits[Int(byte & 15)])
    }
    return String(decoding: text, as: UTF8.self)
  }

  private func row(of cursor: String) throws -> [UInt8] {
    let digits = cursor.unicodeScalars.compactMap { $0.isASCII ? Character($0).hexDigitValue : nil }
    let bytes = stride(from: 1, to: digits.count, by: 2).map {
      UInt8(digits[$0 - 1] << 4 | digits[$0])
    }
    let row = Array(bytes.dropLast(4))
    guard Self.cursor(of: row) == cursor, row.starts(with: Self.prefix(of: index)) else {
      throw misuse("the cursor is not that of a page of the index \"\(name)\"")
    }
    return row
  }

  private func misuse(_ reason: String) -> ActorError {
    ActorError(.misuse, ActorAddress(type: type, key: ""), .notDone, reason)
  }
}
