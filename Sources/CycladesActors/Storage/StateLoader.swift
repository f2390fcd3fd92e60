import CycladesState
import Synchronization

/// Decodes a stored state or entry, with its durable collections.
final class StateLoader: ReferenceResolver {
  private let stored: StoredState
  private let dropped: Set<String>?
  /// If missing fields get defaults: two encoded initial values, or none for an entry. The two differ
  /// if a default is random.
  private var initialValues: [[UInt8]]?
  private let path: [Int]
  /// By ordinal. One that the type has not opened is an empty placeholder.
  private var opened: [any ReferableCollection]
  private var committed: [CommittedCollection]
  /// The ordinals of the collections that the type reads as plain ones.
  private var inlined: Set<Int> = []
  /// Then inlining would only repeat the error, or hide a duplicate key.
  private var hasUnreadableEntry = false
  /// Whether a migration gives another value each time, as with `UUID()`.
  private(set) var dependsOnChance = false

  /// Set to leave large collections encoded. It hears of an entry that fails later.
  var onLazyFailure: (@Sendable (any Error) -> Void)?

  /// Whether a collection that could have stayed encoded has entries of an earlier release.
  var hasLargeStaleCollection: Bool {
    committed.contains { $0.entries.tree.count >= LazyEntries.countMin && !$0.stale.isEmpty }
  }

  var scope: ReferenceScope { stored.collections.isEmpty && path.isEmpty ? .none : .durable }

  init(
    _ stored: StoredState, dropping dropped: Set<String>?, initialValues: [[UInt8]]? = nil,
    path: [Int] = []
  ) {
    self.initialValues = initialValues
    self.stored = stored
    self.dropped = dropped
    self.path = path
    opened = stored.collections.map { _ in [Int]() }
    committed = stored.collections.map { _ in CommittedCollection() }
  }

  /// - Parameter install: Gives a decoded value to its owner, and returns what the owner then has.
  func load<Value>(_ codec: StateCodec<Value>, install: (Value) -> Value = { $0 }) throws -> (
    Value, CommittedValue
  ) {
    var value = install(try decode(codec))
    guard let first = try migratedBytes(of: value, codec) else {
      return (value, CommittedValue(bytes: stored.bytes, collections: committed))
    }
    initialValues?.reverse()
    value = install(try decode(codec))
    let second = try migratedBytes(of: value, codec)
    if first.all != second?.all { dependsOnChance = true }
    return (
      value,
      CommittedValue(bytes: second?.own ?? stored.bytes, collections: committed, isStale: true)
    )
  }

  /// Whether the value that was decoded is stored in an earlier form, so that reading it takes a migration, a
  /// default or a dropped field.
  func hasEarlierForm<Value>(of value: Value, _ codec: StateCodec<Value>) -> Bool {
    func histogram(_ bytes: SmallBytes) -> [Int] {
      bytes.withBytes { [UInt8](copying: $0) }.reduce(into: Array(repeating: 0, count: 256)) {
        $0[Int($1)] += 1
      }
    }
    do {
      guard
        try committed.contains(where: { !$0.stale.isEmpty })
          || migratedBytes(of: value, codec) != nil
      else { return false }
      let old = try stored.collections.isEmpty ? stored.bytes : stored.inlining { _ in true }
      if old.withBytes(codec.needsMigration) { return true }
      // No rewrite would settle an encoding that has a nonce, or lists a set in its own order.
      let new = try codec.bytes(of: value)
      return try new.elementsEqual(codec.bytes(of: value)) && histogram(old) != histogram(new)
    } catch {
      return true
    }
  }

  /// `nil` if they are the stored ones. `all` adds the collections that the migration has made.
  private func migratedBytes<Value>(of value: Value, _ codec: StateCodec<Value>) throws -> (
    own: SmallBytes, all: [UInt8]
  )? {
    try codec.withBytes(of: value, referring: scope, known: opened) { bytes, collections in
      if stored.bytes.withBytes({ $0.hasSameBytes(as: bytes) }) { return nil }
      return try FastEncoder.lend { all in
        all.append(bytes)
        for made in collections.dropFirst(opened.count) { try all.encode(made.plain) }
        return (SmallBytes(copying: bytes), all.withBytes { [UInt8](copying: $0) })
      }
    }
  }

  func decode<Value>(_ codec: StateCodec<Value>) throws -> Value {
    if stored.collections.isEmpty { return try decode(stored.bytes, codec, resolver: nil) }
    guard stored.bytes.count > 0 else {
      throw StateCodingError("a commit did not fit the stored state")
    }
    // Each attempt finds one more collection that has become a plain one.
    for _ in 0..<8 where codec.isIncremental {
      let count = inlined.count
      let bytes = count == 0 ? stored.bytes : try stored.inlining(where: inlined.contains)
      let result = Result { try decode(bytes, codec, resolver: self) }
      if inlined.count > count { continue }
      if case .failure = result, !hasUnreadableEntry { break }
      return try result.get()
    }
    return try decode(stored.inlining { _ in true }, codec, resolver: nil)
  }

  private func decode<Value>(
    _ bytes: SmallBytes, _ codec: StateCodec<Value>, resolver: StateLoader?
  )
    throws -> Value
  {
    try bytes.withBytes { bytes -> Value in
      if let initialValues {
        let defaults = FieldDefaults(initial: initialValues.first)
        return try codec.decode(bytes, resolver: resolver, defaults: defaults)
      }
      guard let resolver else { return try codec.decode(bytes) }
      return try codec.decode(bytes, resolver: resolver)
    }
  }

  func needsElements(of reference: CollectionReference) { inlined.insert(reference.ordinal) }

  func resolve<Value>(_ reference: CollectionReference, as _: Value.Type) throws -> Value? {
    guard let wanted = Value.self as? any DurableCollection.Type, wanted.shape == reference.shape,
      reference.ordinal < opened.count
    else { return nil }
    if type(of: opened[reference.ordinal]) == Value.self {
      return opened[reference.ordinal] as? Value
    }
    do { return try open(wanted, at: reference.ordinal) as? Value } catch {
      hasUnreadableEntry = true
      throw error
    }
  }

  private func open<Collection: DurableCollection>(_: Collection.Type, at ordinal: Int) throws
    -> Collection
  {
    var codec = StateCodec<Collection.Entry>.codable()
    codec.dropped = dropped
    var result =
      try openLazily(Collection.self, at: ordinal, codec) ?? decodeAll(at: ordinal, codec)
    let lineage = Lineage()
    lineage.path.withLock { [path] in $0 = path + [ordinal] }
    result.entries.lineage = lineage
    let collection = try Collection(restoring: result.entries)
    opened[ordinal] = collection
    committed[ordinal] = result
    return collection
  }

  private func decodeAll<Entry>(at ordinal: Int, _ codec: StateCodec<Entry>) throws
    -> CommittedCollection
  {
    var result = CommittedCollection()
    result.isVolatile = !ValueSemantics.hold(for: Entry.self)
    try stored.collections[ordinal].forEachLeaf { slot, leaf in
      let (entry, value, dependsOnChance) = try Self.decode(
        entry: leaf.value(as: StoredState.self), codec, hasDefaults: initialValues != nil,
        path: path + [ordinal, slot])
      if dependsOnChance { self.dependsOnChance = true }
      let box = SlotTree.Box(entry)
      result.entries.tree[slot] = box
      value.bytes.withBytes { result.add(box, at: slot, $0, value) }
    }
    return result
  }

  @inline(__always) private static func decode<Entry>(
    entry source: StoredState, _ codec: StateCodec<Entry>, hasDefaults: Bool,
    path: @autoclosure () -> [Int]
  ) throws -> (entry: Entry, value: CommittedValue, dependsOnChance: Bool) {
    if codec.isLossless, source.collections.isEmpty {
      let entry = try source.bytes.withBytes { try codec.decode($0) }
      return (entry, CommittedValue(bytes: source.bytes), false)
    }
    let loader = StateLoader(
      source, dropping: codec.dropped, initialValues: hasDefaults ? [] : nil, path: path())
    let (entry, value) = try loader.load(codec)
    return (entry, value, loader.dependsOnChance)
  }

  /// `nil` if all entries must be decoded now: to be migrated, or to be compared after each method.
  private func openLazily<Collection: DurableCollection>(
    _: Collection.Type, at ordinal: Int, _ codec: StateCodec<Collection.Entry>
  ) throws -> CommittedCollection? {
    let tree = stored.collections[ordinal]
    guard let onLazyFailure, tree.count >= LazyEntries.countMin, Collection.opensLazily,
      initialValues == nil, ValueSemantics.hold(for: Collection.Entry.self)
    else { return nil }
    var isFlat = true
    tree.forEachLeaf { if !$1.value(as: StoredState.self).collections.isEmpty { isFlat = false } }
    guard isFlat else { return nil }

    let sampleCount = 16
    let samples = try (0..<sampleCount).map { number in
      let slot = tree.slot(atRank: number * (tree.count - 1) / (sampleCount - 1))
      return try Self.decode(
        entry: tree[slot]!.value(as: StoredState.self), codec, hasDefaults: false, path: [0])
    }
    if samples.contains(where: \.value.isStale) { return nil }
    var result = CommittedCollection(encoded: tree)
    result.entries.decoder = LazyEntries(
      tree, standIn: SlotTree.Box(samples[0].entry), onFailure: onLazyFailure
    ) { source in
      let decoded =
        try (try? Self.decode(entry: source, codec, hasDefaults: false, path: [0]))
        ?? Self.decode(entry: source, codec, hasDefaults: true, path: [0])
      guard !decoded.dependsOnChance else {
        throw StateCodingError("its migration is random, and must be stored first")
      }
      return SlotTree.Box(decoded.entry)
    }
    return result
  }
}
