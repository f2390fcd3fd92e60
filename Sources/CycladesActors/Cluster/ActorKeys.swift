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
    private var shard = 0
    private var page: ArraySlice<ExactString> = []
    /// Of this shard, because a new leader lists it from its start. A sorted page adds none.
    private var seen = Set<ExactString>()

    fileprivate init(_ keys: ActorKeys) {
      cluster = keys.cluster
      request = KeysRequest(type: keys.type)
    }

    /// The next key, or `nil` at the end.
    public mutating func next() async throws -> String? {
      while page.isEmpty, shard < cluster.options.shards {
        let found = try await fetch()
        // Sorted, so that a simulation does not depend on the hash seed of its process.
        let keys = found.keys.map { ExactString($0) }.filter { !seen.contains($0) }.sorted()
        if found.isSorted != true { seen.formUnion(keys) }
        page = keys[...]
        request.cursor = found.next
        if found.next == nil {
          shard += 1
          seen = []
        }
      }
      return page.popFirst()?.text
    }

    private func fetch() async throws -> KeyPage {
      let call = Request(actor: .shard(shard), invocation: try request.invocation())
      return try await cluster.submit(call, to: shard).decoded(droppingUnknownFields: true)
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
