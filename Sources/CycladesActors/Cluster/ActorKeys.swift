import CycladesState

/// The keys of the stored actors of one type, from ``ActorCluster/keys(of:)``.
public struct ActorKeys: AsyncSequence, Sendable {
  let cluster: ActorCluster
  let type: String

  /// Begins a listing.
  public func makeAsyncIterator() -> AsyncIterator { AsyncIterator(self) }

  /// Fetches a page whenever it runs out of keys. After an error, it tries that page again.
  public struct AsyncIterator: AsyncIteratorProtocol {
    private let cluster: ActorCluster
    private var request: KeysRequest
    /// The shards that are left, by their leaders; `nil` at the start. The cursor is in the first.
    private var shards: [[UInt32]]?
    private var page: ArraySlice<ExactString> = []
    /// Of this shard, because a new leader lists it from its start. A sorted page adds none.
    private var seen = Set<ExactString>()

    fileprivate init(_ keys: ActorKeys) {
      cluster = keys.cluster
      request = KeysRequest(type: keys.type)
    }

    /// The next key, or `nil` at the end.
    public mutating func next() async throws -> String? {
      if shards == nil { shards = await cluster.shardsByLeader() }
      while page.isEmpty, let due = shards?.first {
        request.shards = due.count > 1 ? ShardSet(due) : nil
        let call = Request(actor: .shard(Int(due[0])), invocation: try request.invocation())
        let found: KeyPage = try await cluster.submit(call, to: Int(due[0])).decoded(
          droppingUnknownFields: true)
        take(found, of: due[0])
        for other in found.others ?? [] { take(other.page, of: other.shard) }
        if shards?.first?.isEmpty == true { shards?.removeFirst() }
      }
      return page.popFirst()?.text
    }

    private mutating func take(_ found: KeyPage, of shard: UInt32) {
      // Sorted, so that a simulation does not depend on the hash seed of its process.
      let keys = found.keys.map { ExactString($0) }.filter { !seen.contains($0) }.sorted()
      page += keys
      request.cursor = found.next
      shards?[0].removeAll { $0 == shard }
      guard found.next != nil else { return seen = [] }
      if found.isSorted != true { seen.formUnion(keys) }
      shards?[0].insert(shard, at: 0)
    }
  }
}

extension ActorCluster {
  /// The keys of the stored actors of a type, in no particular order. It activates none of them.
  ///
  /// A key that is stored during the whole listing comes exactly once, also across failovers. One
  /// that is created or deleted meanwhile comes at most once.
  public func keys<Actor: DurableActor>(of type: Actor.Type) -> ActorKeys {
    ActorKeys(cluster: self, type: Actor.typeName)
  }
}
