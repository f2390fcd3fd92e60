import CycladesPaxos
import CycladesReplication
import CycladesState
import FoundationEssentials

/// The keys of the actors that an ``ActorIndex`` has in a range, in the order of their values, and for
/// equal values in that of their keys.
///
/// Each shard is read linearizably, but not all at one instant. So an actor whose value changes during the
/// query may be missed, or come twice.
public struct IndexedKeys<Value: IndexValue>: AsyncSequence, Sendable {
  /// Some results of a query.
  public struct Page: Sendable {
    /// The key of each actor, with its value.
    public let entries: [(key: String, value: Value)]
    /// What continues the query, on any node or client; `nil` at the end. It is safe in a URL, and
    /// reveals the last entry.
    public let next: String?
  }

  fileprivate let cluster: ActorCluster
  fileprivate let type: String
  fileprivate let name: String
  fileprivate let index: IndexID
  /// Or why the query cannot be made.
  fileprivate let plan: Result<(range: KeyRange, coding: SortableCoding<Value>), ActorError>

  /// The same query of the index that this one replaces, if any.
  fileprivate let replaced: [IndexedKeys]

  /// Begins the query.
  public func makeAsyncIterator() -> AsyncIterator { AsyncIterator(query: self) }

  /// Fetches pages from the shards as it needs them. After an error, it tries that page again.
  public struct AsyncIterator: AsyncIteratorProtocol {
    fileprivate var query: IndexedKeys
    fileprivate var merge: IndexMerge?

    /// The next key, or `nil` at the end.
    public mutating func next() async throws -> String? {
      if merge == nil {
        let begun = try await query.begin(countEstimate: 256)
        query = begun.query
        merge = begun.merge
      }
      return try await merge!.next().map { try query.entry(of: $0).key }
    }
  }

  /// Returns up to `limit` entries with their values. Only the last page is shorter.
  ///
  /// - Parameters:
  ///   - limit: Positive.
  ///   - cursor: The ``Page/next`` of the previous page.
  public func page(limit: Int, after cursor: String? = nil) async throws -> Page {
    var range = try plan.get().range
    guard limit > 0 else { throw misuse("the limit of a page must be positive") }
    guard let cursor else {
      let begun = try await begin(countEstimate: limit)
      return try await begun.query.page(of: begun.merge, limit: limit)
    }
    if let old = replaced.first, (try? row(of: cursor)) == nil {
      return try await old.page(limit: limit, after: cursor)
    }
    range.skip(through: try row(of: cursor))
    return try await page(of: merge(range, countEstimate: limit), limit: limit)
  }

  /// Begins with this index, or while that is incomplete with the one that it replaces.
  private func begin(countEstimate: Int) async throws -> (query: IndexedKeys, merge: IndexMerge) {
    var own = merge(try plan.get().range, countEstimate: countEstimate)
    guard let old = replaced.first else { return (self, own) }
    if try await own.beginIfComplete() { return (self, own) }
    let earlier = try await old.beginWaiting(countEstimate: countEstimate)
    // After a start or a restore, both become complete at once.
    return try await own.beginIfComplete() ? (self, own) : earlier
  }

  private func beginWaiting(countEstimate: Int) async throws -> (
    query: IndexedKeys, merge: IndexMerge
  ) {
    var begun = try await begin(countEstimate: countEstimate)
    try await begun.merge.fetchDuePages()
    return begun
  }

  private func page(of merge: IndexMerge, limit: Int) async throws -> Page {
    var merge = merge
    var entries: [(key: String, value: Value)] = []
    var last: [UInt8] = []
    while let row = try await merge.next() {
      if entries.count == limit { return Page(entries: entries, next: Self.cursor(of: last)) }
      entries.append(try entry(of: row))
      last = row
    }
    return Page(entries: entries, next: nil)
  }

  private func merge(_ range: KeyRange, countEstimate: Int) -> IndexMerge {
    let countMax =
      Swift.min(countEstimate, IndexRequest.mergedCountMax / 2) * 2 / cluster.options.shards + 4
    let request = IndexRequest(
      type: ExactString(type), index: index, range: range, countMax: countMax)
    return IndexMerge(request, name: name, in: cluster)
  }

  private var prefix: [UInt8] { Reply.bytes { appendRowPrefix(of: index, to: &$0) } }

  private func entry(of row: [UInt8]) throws -> (key: String, value: Value) {
    var input = ByteReader(row.rawSpan, at: RowKey.indexed.count + MemoryLayout<UInt64>.size)
    guard let value = try plan.get().coding.read(&input) else {
      throw ActorError(
        .coding, ActorAddress(type: type, key: ""), .notDone,
        "the index \"\(name)\" has a value that is no \(Value.self)")
    }
    return (String(decoding: row[(input.offset + 1)...], as: UTF8.self), value)
  }

  /// Tells a cursor that was cut short, which would continue at another place.
  private static func checksum(of row: [UInt8]) -> [UInt8] {
    let sum = WireHeader.checksum(ofBody: row.rawSpan, cluster: 0).low
    return Reply.bytes { $0.append(littleEndian: UInt32(truncatingIfNeeded: sum)) }
  }

  private static func cursor(of row: [UInt8]) -> String {
    (row + checksum(of: row)).map { ($0 < 16 ? "0" : "") + String($0, radix: 16) }.joined()
  }

  private func row(of cursor: String) throws -> [UInt8] {
    let digits = cursor.unicodeScalars.compactMap { $0.isASCII ? Character($0).hexDigitValue : nil }
    let bytes = stride(from: 1, to: digits.count, by: 2).map {
      UInt8(digits[$0 - 1] << 4 | digits[$0])
    }
    let row = Array(bytes.dropLast(4))
    guard Self.cursor(of: row) == cursor, row.starts(with: prefix) else {
      throw misuse("the cursor is not that of a page of the index \"\(name)\"")
    }
    return row
  }

  private func misuse(_ reason: String) -> ActorError {
    ActorError(.misuse, ActorAddress(type: type, key: ""), .notDone, reason)
  }
}

private func appendRowPrefix(of index: IndexID, to output: inout Reply) {
  output.append(contentsOf: RowKey.indexed)
  output.append(littleEndian: index.rawValue)
}

extension ActorCluster {
  /// The keys of the actors that have a value in an index. It activates none of them.
  ///
  /// A query needs every shard. It throws `indexIncomplete` while the index is being filled.
  public func keys<Actor, Value>(where index: ActorIndex<Actor, Value>, is value: Value)
    -> IndexedKeys<Value>
  {
    keys(index, from: value, to: value, includesEnd: true, descending: false)
  }

  /// The keys of the actors whose values are in a range, such as `100...` or `a..<b`. Strings are ordered
  /// by their UTF-8 bytes.
  public func keys<Actor, Value>(
    where index: ActorIndex<Actor, Value>, in range: some RangeExpression<Value>,
    descending: Bool = false
  ) -> IndexedKeys<Value> {
    var (lower, upper, includesEnd): (Value?, Value?, Bool) = (nil, nil, true)
    var problem: String?
    switch range {
    case let range as Range<Value>:
      (lower, upper, includesEnd) = (range.lowerBound, range.upperBound, false)
    case let range as ClosedRange<Value>: (lower, upper) = (range.lowerBound, range.upperBound)
    case let range as PartialRangeFrom<Value>: lower = range.lowerBound
    case let range as PartialRangeThrough<Value>: upper = range.upperBound
    case let range as PartialRangeUpTo<Value>: (upper, includesEnd) = (range.upperBound, false)
    default: problem = "needs a range of the standard library"
    }
    return keys(
      index, from: lower, to: upper, includesEnd: includesEnd, descending: descending,
      problem: problem)
  }

  /// The keys of all actors that have a value in an index.
  public func keys<Actor, Value>(
    orderedBy index: ActorIndex<Actor, Value>, descending: Bool = false
  )
    -> IndexedKeys<Value>
  {
    keys(index, from: nil, to: nil, includesEnd: true, descending: descending)
  }

  private func keys<Actor, Value>(
    _ index: ActorIndex<Actor, Value>, from lower: Value?, to upper: Value?, includesEnd: Bool,
    descending: Bool, problem: String? = nil
  ) -> IndexedKeys<Value> {
    func plan() throws(ActorError) -> (range: KeyRange, coding: SortableCoding<Value>) {
      func misuse(_ reason: String) -> ActorError {
        ActorError(
          .misuse, ActorAddress(type: Actor.typeName, key: ""), .notDone,
          "a query of the index \"\(index.name)\" \(reason)")
      }
      if let problem { throw misuse(problem) }
      guard let coding = index.coding,
        types[Actor.self]?.indexes.contains(where: { $0.id == index.id }) == true
      else {
        throw misuse(
          "needs its type in `actors`, and the index in `static let indexes`")
      }
      func bound(_ value: Value?) throws(ActorError) -> [UInt8] {
        var output = Reply()
        appendRowPrefix(of: index.id, to: &output)
        guard let value else { return output.bytes }
        let start = output.byteCount
        coding.append(value, &output)
        if output.byteCount == start { throw misuse("has NaN as a bound") }
        // No stored value is that long, so this changes no comparison.
        return Array(output.bytes.prefix(2 * ActorOptions.keyBytesMax))
      }
      // A key is UTF-8, which has no byte 255. A value and its end have fewer than 18 in a row.
      let end: [UInt8] = includesEnd ? Array(repeating: 255, count: 18) : []
      let (first, last) = (try bound(lower), try bound(upper))
      var range = KeyRange(from: first, before: last + end, isDescending: descending)
      if lower != nil, first == last { range.group = first + [KeyRange.groupEnd] }
      return (range, coding)
    }
    let replaced = (index.replaced as? ActorIndex<Actor, Value>).map {
      keys($0, from: lower, to: upper, includesEnd: includesEnd, descending: descending)
    }
    return IndexedKeys(
      cluster: self, type: Actor.typeName, name: index.name, index: index.id,
      plan: Result(catching: plan), replaced: replaced.map { [$0] } ?? [])
  }
}
