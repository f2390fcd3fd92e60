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

  fileprivate let query: IndexQuery<Value>

  /// Begins the query.
  public func makeAsyncIterator() -> AsyncIterator {
    AsyncIterator(entries: query.makeIterator(withStates: false))
  }

  /// Fetches pages from the shards as it needs them. After an error, it tries that page again.
  public struct AsyncIterator: AsyncIteratorProtocol {
    fileprivate var entries: IndexQuery<Value>.Iterator

    /// The next key, or `nil` at the end.
    public mutating func next() async throws -> String? { try await entries.next()?.key }

    /// The same, without leaving the caller's actor for each key.
    public mutating func next(isolation: isolated (any Actor)?) async throws -> String? {
      try await entries.next()?.key
    }
  }

  /// Returns up to `limit` entries with their values. Only the last page is shorter.
  ///
  /// - Parameters:
  ///   - limit: Positive.
  ///   - cursor: The ``Page/next`` of the previous page.
  public func page(limit: Int, after cursor: String? = nil) async throws -> Page {
    let found = try await query.page(limit: limit, after: cursor, withStates: false)
    return Page(entries: found.entries.map { ($0.key, $0.value) }, next: found.next)
  }

  /// The number of results. The shards count them, and send no keys.
  public func count() async throws -> Int { try await query.count() }
}

extension ActorCluster {
  /// The keys of the actors that have a value in an index. It activates none of them.
  ///
  /// A query needs every shard. It throws `indexIncomplete` while the index is being filled.
  public func keys<Actor, Value>(where index: ActorIndex<Actor, Value>, is value: Value)
    -> IndexedKeys<Value>
  {
    IndexedKeys(
      query: IndexQuery(index, .init(is: value, index.coding), descending: false, in: self))
  }

  /// The keys of the actors whose values are in a range, such as `100...` or `a..<b`. Strings are ordered
  /// by their UTF-8 bytes.
  public func keys<Actor, Value>(
    where index: ActorIndex<Actor, Value>, in range: some RangeExpression<Value>,
    descending: Bool = false
  ) -> IndexedKeys<Value> {
    IndexedKeys(
      query: IndexQuery(index, .init(in: range, index.coding), descending: descending, in: self))
  }

  /// The keys of all actors that have a value in an index.
  public func keys<Actor, Value>(
    orderedBy index: ActorIndex<Actor, Value>, descending: Bool = false
  ) -> IndexedKeys<Value> {
    IndexedKeys(query: IndexQuery(index, .all, descending: descending, in: self))
  }

  /// The keys of the actors whose pairs have a first value, in the order of the second.
  public func keys<Actor, First, Second>(
    where index: ActorIndex<Actor, IndexPair<First, Second>>, first: First, descending: Bool = false
  ) -> IndexedKeys<IndexPair<First, Second>> {
    IndexedKeys(query: IndexQuery(index, .all.after(first), descending: descending, in: self))
  }

  /// The same for second values in a range.
  public func keys<Actor, First, Second>(
    where index: ActorIndex<Actor, IndexPair<First, Second>>, first: First,
    in range: some RangeExpression<Second>, descending: Bool = false
  ) -> IndexedKeys<IndexPair<First, Second>> {
    let bounds = IndexBounds(in: range, SortableCoding.make()).after(first)
    return IndexedKeys(query: IndexQuery(index, bounds, descending: descending, in: self))
  }
}
