/// The keys of the store, or the items of one key, fetched page by page as they are consumed.
///
/// An item that exists throughout the scan is returned at least once, also across failovers and
/// shard splits. It may be returned twice. One that is added or removed meanwhile may be missed.
public struct StoreScan<Element: Sendable>: AsyncSequence, Sendable {
  /// Returns the page at a cursor, and the next cursor.
  fileprivate let fetch:
    @Sendable (_ cursor: String) async throws(StoreClientError) -> (cursor: String, page: [Element])

  /// Starts a new scan.
  public func makeAsyncIterator() -> AsyncIterator { AsyncIterator(scan: self) }

  /// The position of a scan. After an error, `next` tries the same page again.
  public struct AsyncIterator: AsyncIteratorProtocol {
    private let scan: StoreScan
    /// `nil` after the last page.
    private var cursor: String? = "0"
    private var page: ArraySlice<Element> = []

    fileprivate init(scan: StoreScan) { self.scan = scan }

    /// Returns the next item; `nil` at the end.
    public mutating func next(isolation actor: isolated (any Actor)? = #isolation)
      async throws(StoreClientError) -> Element?
    {
      while page.isEmpty, let current = cursor {
        let (next, elements) = try await scan.fetch(current)
        (cursor, page) = (next == "0" ? nil : next, elements[...])
      }
      return page.popFirst()
    }
  }
}

/// Scans. `pattern` is a glob such as `user:*`, and `count` is about how many items one request
/// examines.
extension StoreClient {
  /// Returns the keys of all shards, or those of one type, such as `hash`.
  public nonisolated func scan<Key: Decodable & Sendable>(
    matching pattern: String? = nil, keyType: String? = nil, count: Int = 256,
    as type: Key.Type = String.self
  ) -> StoreScan<Key> {
    pages("SCAN", nil, pattern, count, option("TYPE", keyType)) { page throws(StoreClientError) in
      try page.values(type)
    }
  }

  /// Returns the fields of a hash with their values. The names of the fields must be UTF-8.
  public nonisolated func hscan<Value: Decodable & Sendable>(
    _ key: some StoreArgument, matching pattern: String? = nil, count: Int = 256,
    as type: Value.Type = String.self
  ) -> StoreScan<(field: String, value: Value)> {
    pages("HSCAN", key, pattern, count) { page throws(StoreClientError) in
      try page.pairs().map { field, value throws(StoreClientError) in
        let name = try field.value(String.self)
        return (name, try value.value(type, of: name))
      }
    }
  }

  /// Returns the members of a set.
  public nonisolated func sscan<Member: Decodable & Sendable>(
    _ key: some StoreArgument, matching pattern: String? = nil, count: Int = 256,
    as type: Member.Type = String.self
  ) -> StoreScan<Member> {
    pages("SSCAN", key, pattern, count) { page throws(StoreClientError) in try page.values(type) }
  }

  /// Returns the members of a sorted set with their scores, in no particular order.
  public nonisolated func zscan<Member: Decodable & Sendable>(
    _ key: some StoreArgument, matching pattern: String? = nil, count: Int = 256,
    as type: Member.Type = String.self
  ) -> StoreScan<(member: Member, score: Double)> {
    pages("ZSCAN", key, pattern, count) { page throws(StoreClientError) in try page.scored(type) }
  }

  private nonisolated func pages<Element>(
    _ name: String, _ key: (any StoreArgument)?, _ pattern: String?, _ count: Int,
    _ more: [any StoreArgument] = [],
    read: @escaping @Sendable (ReplyReader) throws(StoreClientError) -> [Element]
  ) -> StoreScan<Element> {
    let head: [any StoreArgument] = key.map { [$0] } ?? []
    let options = option("MATCH", pattern) + option("COUNT", count) + more
    return StoreScan { cursor async throws(StoreClientError) in
      let (next, page) = try await self.call(name, arguments: head + [cursor] + options, key: key)
        .pair()
      return (try next.name(), try read(page))
    }
  }
}
