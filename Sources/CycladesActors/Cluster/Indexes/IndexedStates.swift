/// Like ``IndexedKeys``, with the state of each actor. That is the state which has the value in the index.
public struct IndexedStates<Actor: DurableActor, Value: IndexValue>: AsyncSequence, Sendable {
  /// An actor's key and its state.
  public typealias Element = (key: String, state: Actor.State)

  /// Some results of a query.
  public struct Page: Sendable {
    /// The key of each actor, with its state.
    public let entries: [Element]
    /// See ``IndexedKeys/Page/next``.
    public let next: String?
  }

  fileprivate let query: IndexQuery<Value>

  /// Begins the query.
  public func makeAsyncIterator() -> AsyncIterator {
    AsyncIterator(cluster: query.cluster, entries: query.makeIterator(withStates: true))
  }

  /// Fetches pages from the shards as it needs them. After a state that does not decode it goes on with the next,
  /// and after any other error it tries that page again.
  public struct AsyncIterator: AsyncIteratorProtocol {
    fileprivate let cluster: ActorCluster
    fileprivate var entries: IndexQuery<Value>.Iterator

    /// The next actor, or `nil` at the end.
    public mutating func next(isolation: isolated (any _Concurrency.Actor)?) async throws
      -> Element?
    {
      guard let (key, _, stored) = try await entries.next() else { return nil }
      return (
        key, try await StateReader<Actor>(in: cluster).load(stored ?? StoredState(), key: key).state
      )
    }
  }

  /// Returns up to `limit` entries. Only the last page is shorter.
  ///
  /// - Parameters:
  ///   - limit: Positive.
  ///   - cursor: The ``Page/next`` of the previous page.
  public func page(limit: Int, after cursor: String? = nil) async throws -> Page {
    let found = try await query.page(limit: limit, after: cursor, withStates: true)
    let reader = try StateReader<Actor>(in: query.cluster)
    var entries: [Element] = []
    for (key, _, stored) in found.entries {
      entries.append((key, try await reader.load(stored ?? StoredState(), key: key).state))
    }
    return Page(entries: entries, next: found.next)
  }

  /// The number of results. It reads no state.
  public func count() async throws -> Int { try await query.count() }
}

extension ActorCluster {
  /// The keys and states of the actors that have a value in an index, as ``keys(where:is:)`` finds them.
  public func states<Actor, Value>(where index: ActorIndex<Actor, Value>, is value: Value)
    -> IndexedStates<Actor, Value>
  {
    IndexedStates(
      query: IndexQuery(index, .init(is: value, index.coding), descending: false, in: self))
  }

  /// The keys and states of the actors whose values are in a range.
  public func states<Actor, Value>(
    where index: ActorIndex<Actor, Value>, in range: some RangeExpression<Value>,
    descending: Bool = false
  ) -> IndexedStates<Actor, Value> {
    IndexedStates(
      query: IndexQuery(index, .init(in: range, index.coding), descending: descending, in: self))
  }

  /// The states of all actors that have a value in an index.
  public func states<Actor, Value>(
    orderedBy index: ActorIndex<Actor, Value>, descending: Bool = false
  ) -> IndexedStates<Actor, Value> {
    IndexedStates(query: IndexQuery(index, .all, descending: descending, in: self))
  }

  /// The states of the actors whose pairs have a first value, in the order of the second.
  public func states<Actor, First, Second>(
    where index: ActorIndex<Actor, IndexPair<First, Second>>, first: First, descending: Bool = false
  ) -> IndexedStates<Actor, IndexPair<First, Second>> {
    IndexedStates(query: IndexQuery(index, .all.after(first), descending: descending, in: self))
  }

  /// The same for second values in a range.
  public func states<Actor, First, Second>(
    where index: ActorIndex<Actor, IndexPair<First, Second>>, first: First,
    in range: some RangeExpression<Second>, descending: Bool = false
  ) -> IndexedStates<Actor, IndexPair<First, Second>> {
    let bounds = IndexBounds(in: range, SortableCoding.make()).after(first)
    return IndexedStates(query: IndexQuery(index, bounds, descending: descending, in: self))
  }
}
