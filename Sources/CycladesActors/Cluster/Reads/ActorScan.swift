import CycladesState

/// What has stored actors: an ``ActorCluster`` or an ``ActorBackup``. Do not add conformances.
public protocol ActorSource: Sendable {
  /// The actors of some types, and the messages to them, as they were at one instant.
  func snapshot(of types: [any DurableActor.Type]) async throws -> ActorBackup
}

/// The stored states of a scan, in bounded memory.
protocol StatePages: Sendable {
  typealias Page = [(key: String, state: StoredState)]

  /// `nil` at the end. A page may be empty before that.
  nonisolated(nonsending) mutating func next() async throws -> Page?
}

/// The keys and states of the stored actors of one type, from ``ActorCluster/states(of:keyPrefix:)`` or
/// ``ActorBackup/states(of:keyPrefix:)``.
public struct ActorScan<Actor: DurableActor>: AsyncSequence, Sendable {
  /// An actor's key and its state.
  public typealias Element = (key: String, state: Actor.State)

  package let source: any ActorSource
  package let keyPrefix: String
  let begin: @Sendable () throws -> (reader: StateReader<Actor>, pages: any StatePages)

  /// Begins the scan.
  public func makeAsyncIterator() -> AsyncIterator { AsyncIterator(scan: self) }

  /// Fetches a page whenever it runs out of states. After a state that does not decode it goes on with the
  /// next, and after any other error it tries that page again.
  public struct AsyncIterator: AsyncIteratorProtocol {
    fileprivate let scan: ActorScan
    private var begun: (reader: StateReader<Actor>, pages: any StatePages)?
    private var page: StatePages.Page.SubSequence = []
    /// The states before `page`, last first. They are decoded together, which spares each the runtime's lookups of
    /// generic types.
    @usableFromInline var decoded: [Element] = []

    fileprivate init(scan: ActorScan) { self.scan = scan }

    /// The next actor, or `nil` at the end.
    @inlinable public mutating func next(isolation: isolated (any _Concurrency.Actor)?) async throws
      -> Element?
    {
      if let next = decoded.popLast() { return next }
      return try await decodeMore(isolation: isolation)
    }

    @usableFromInline mutating func decodeMore(isolation: isolated (any _Concurrency.Actor)?)
      async throws -> Element?
    {
      while page.isEmpty {
        try Task.checkCancellation()
        var (reader, pages) = try begun ?? scan.begin()
        defer { begun = (reader, pages) }
        guard let next = try await pages.next() else { return nil }
        page = next[...]
      }
      begun!.reader.decodeCurrent(from: &page, into: &decoded)
      decoded.reverse()
      if let next = decoded.popLast() { return next }
      let (key, stored) = page.removeFirst()
      return (key, try await begun!.reader.load(stored, key: key).state)
    }
  }
}

/// The states of a running cluster, one shard after another.
struct ClusterPages: StatePages {
  private let cluster: ActorCluster
  private var request: ScanRequest
  /// The shards that are left, by their leaders; `nil` at the start. The cursor is in the first.
  private var shards: [[UInt32]]?

  init(of type: String, keyPrefix: String, in cluster: ActorCluster) {
    self.cluster = cluster
    request = ScanRequest(type: type, keyPrefix: keyPrefix)
    if keyPrefix.utf8.count > ActorOptions.keyBytesMax { shards = [] }
  }

  nonisolated(nonsending) mutating func next() async throws -> Page? {
    if shards == nil { shards = await cluster.shardsByLeader() }
    guard var due = shards?.first else { return nil }
    request.shards = due.count > 1 ? ShardSet(due) : nil
    var states: Page = []
    let page: ScanRequest.Page
    do {
      page = try await cluster.read(.scan(request), of: Int(due[0])) { input in
        states.append((try input.text(), StoredState(row: try input.fieldSpan())))
      }
    } catch let error as ActorError {
      throw ActorError(
        error.code, error.actor, .notDone,
        "its states of \(request.type) were not read: \(error.message)")
    }
    due.removeAll { page.finished.contains($0) || $0 == page.open }
    if let open = page.open { due.insert(open, at: 0) }
    shards?.replaceSubrange(0...0, with: due.isEmpty ? [] : [due])
    request.after = page.open == nil ? nil : states.last?.key
    request.cursor = page.cursor
    return states
  }
}

extension ActorCluster {
  /// The keys and states of the stored actors of a type, in no particular order. It activates none of them, and
  /// waits for no method.
  ///
  /// ```swift
  /// for try await (key, invoice) in cluster.states(of: Invoice.self, keyPrefix: "acme/") { … }
  /// ```
  ///
  /// States come migrated. Each is one that its actor had during the scan, but they are not of one instant; see
  /// ``snapshot(of:)``. An actor that is stored during the whole scan comes exactly once, also across failovers,
  /// and any other at most once.
  public func states<Actor: DurableActor>(of type: Actor.Type, keyPrefix: String = "") -> ActorScan<
    Actor
  > {
    ActorScan(source: self, keyPrefix: keyPrefix) {
      (try StateReader(in: self), ClusterPages(of: Actor.typeName, keyPrefix: keyPrefix, in: self))
    }
  }
}
