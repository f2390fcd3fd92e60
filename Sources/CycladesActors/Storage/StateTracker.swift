import CycladesState

/// Knows what the replicas hold of one actor's state, and works out what a commit must store.
struct StateTracker {
  /// Where the next activation would get the state from.
  enum Origin {
    case stored
    /// An initial value or a migration, which the app's next release may change.
    case code
    /// The same, but different each time, as with `UUID()`.
    case chance
  }

  enum Refusal: Error {
    case tooLarge(String)
    case unreadable(any Error)
    case memoryLimit
  }

  private(set) var committed = CommittedValue()
  private var origin = Origin.stored
  private var wasStored = false

  init() {}

  init(initial bytes: SmallBytes, isConstant: Bool) {
    committed = CommittedValue(bytes: bytes, isStale: true)
    origin = isConstant ? .code : .chance
  }

  init<State>(
    _ stored: StoredState, _ codec: StateCodec<State>, initialValues: [[UInt8]]? = nil,
    onLazyFailure: (@Sendable (any Error) -> Void)? = nil, install: (State) -> State
  ) throws {
    let loader = StateLoader(stored, dropping: codec.dropped, initialValues: initialValues)
    loader.onLazyFailure = onLazyFailure
    committed = try loader.load(codec, install: install).1
    wasStored = true
    if committed.isStale || committed.hasStaleEntries {
      origin = loader.dependsOnChance ? .chance : .code
    }
  }

  var isRandom: Bool { origin == .chance }

  /// Whether the state is stored even if the method has left it as it was.
  ///
  /// An assignment of the same value cannot be told from none. So a state that is not stored yet is
  /// stored, unless the method is known to only read it. A migration waits for a change, so that the
  /// previous release can still read the state. A random one cannot, because its values were seen.
  func storesUnchangedState(_ request: ChangeRequest) -> Bool {
    request.deletes || origin == .chance || origin == .code && request.migrates
      || origin == .code && !wasStored && (!request.isReadOnly || request.hasEffects)
  }

  /// Returns the change to `state`, and counts it as committed. A throw leaves everything as it was.
  ///
  /// - Parameter isUntouched: Whether the method is known to have left the state as it was.
  mutating func advance<State: Codable>(
    to state: State, _ codec: StateCodec<State>, isUntouched: Bool, _ request: ChangeRequest
  ) throws -> StateChange? {
    try codec.withBytes(of: state, referring: .durable) {
      bytes, collections in
      let isSame =
        isUntouched
        || collections.isEmpty && committed.bytes.withBytes { $0.hasSameBytes(as: bytes) }
      if isSame, !storesUnchangedState(request) { return nil }
      // A state above a lowered limit may still shrink.
      if bytes.byteCount > request.stateBytesMax, bytes.byteCount > committed.bytes.count {
        throw Refusal.tooLarge(
          "its state would have \(bytes.byteCount) bytes, above `stateBytesMax`"
            + (codec.isIncremental || committed.collections.isEmpty
              ? ""
              : "; a codec of its own stores durable collections whole, so migrate it with "
                + "`.codable().migrating(from:)`"))
      }
      // A migration may rewrite everything, and no method could spread that over several calls.
      var whole = request
      if wasStored, committed.isStale || isRandom || request.migrates {
        whole.changeBytesMax = request.stateBytesMax + min(request.collectionBytesMax, 1 << 40) * 2
      }
      do {
        if !codec.isLossless { try check(state, codec, bytes, collections) }
        if collections.isEmpty { return try replace(with: bytes, whole) }
        if origin == .code, wasStored, !request.deletes, !request.migrates,
          isMigrationOnly(bytes, collections, codec.dropped)
        {
          return nil
        }
        // The method may have seen the random value of any entry.
        if isRandom || request.migrates {
          return try advance(to: bytes, collections, codec.dropped, whole, .all)
        }
        // A migration of other entries must not be the reason for a refusal.
        if committed.hasStaleEntries,
          let change = try? advance(to: bytes, collections, codec.dropped, request, .part)
        {
          return change
        }
        return try advance(to: bytes, collections, codec.dropped, whole, .none)
      } catch  where wasStored && isSame && !request.deletes && !request.migrates {
        // What an earlier release has stored, unchecked or under other limits, can still be read.
        return nil
      } catch is DeltaWriter.TooLarge {
        throw Refusal.tooLarge(
          "the changes to its state exceed the \(request.changeBytesMax) bytes that `commandBytesMax` "
            + "leaves for them; spread them over several calls")
      }
    }
  }

  /// Whether a state still is what the migration has made of the stored one.
  private func isMigrationOnly(
    _ bytes: RawSpan, _ collections: [any ReferableCollection], _ dropped: Set<String>?
  ) -> Bool {
    var base = committed
    base.isStale = false
    // Without room, the first difference throws.
    var writer = DeltaWriter(from: base, dropping: dropped, byteCountMax: 0, .none)
    return (try? writer.delta(to: bytes, collections).bytes == nil) ?? false
  }

  private func check<State: Codable>(
    _ state: State, _ codec: StateCodec<State>, _ bytes: RawSpan,
    _ collections: [any ReferableCollection]
  ) throws {
    do {
      try (committed.isStale ? .empty : committed.bytes).withBytes {
        try codec.checkReadable(state, encoded: bytes, referringTo: collections, previous: $0)
      }
    } catch {
      throw Refusal.unreadable(error)
    }
  }

  private mutating func replace(with bytes: RawSpan, _ request: ChangeRequest) throws -> StateChange
  {
    guard bytes.byteCount <= request.changeBytesMax else { throw DeltaWriter.TooLarge() }
    try checkGrowth(to: bytes.byteCount, writing: bytes.byteCount, request)
    commit(bytes, [])
    return StateChange(bytes: committed.bytes)
  }

  private mutating func advance(
    to bytes: RawSpan, _ collections: [any ReferableCollection], _ dropped: Set<String>?,
    _ request: ChangeRequest, _ migration: DeltaWriter.Migration
  ) throws -> StateChange? {
    var base = committed
    // Makes a delta even if nothing has changed.
    if request.deletes { base.isStale = true }
    var writer = DeltaWriter(
      from: consume base, dropping: dropped,
      byteCountMax: request.changeBytesMax, migration)
    let delta = try writer.delta(to: bytes, collections)
    let total = delta.collections.reduce(0) { $0 + $1.byteCount }
    if total > request.collectionBytesMax, total > committed.collectionByteCount {
      throw Refusal.tooLarge(
        "its durable collections would have \(total) bytes, above `collectionBytesMax`")
    }
    try checkGrowth(to: bytes.byteCount + total, writing: delta.bytes?.count ?? 0, request)
    writer.notePaths()
    _ = consume writer
    commit(bytes, delta.collections)
    return delta.bytes.map { StateChange(bytes: $0, isDelta: true) }
  }

  @inline(__always) private func checkGrowth(
    to byteCount: Int, writing written: Int, _ request: ChangeRequest
  ) throws {
    guard byteCount > request.growthMax || request.mustFreeSpace else { return }
    let isNew = !wasStored && origin != .stored
    let growth = byteCount - (isNew ? 0 : committed.bytes.count + committed.collectionByteCount)
    if growth >= 0, growth > request.growthMax { throw Refusal.memoryLimit }
    if request.mustFreeSpace, written > -growth { throw Refusal.memoryLimit }
  }

  private mutating func commit(_ bytes: RawSpan, _ collections: [CommittedCollection]) {
    committed.bytes.assign(bytes)
    committed.collections = collections
    committed.isStale = false
    if !committed.hasStaleEntries { origin = .stored }
  }
}
