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
    var result = CommittedCollection()
    result.isVolatile = !ValueSemantics.hold(for: Collection.Entry.self)
    try stored.collections[ordinal].forEachLeaf { slot, leaf in
      let source = leaf.value(as: StoredState.self)
      let entry: Collection.Entry
      var value = CommittedValue(bytes: source.bytes)
      if codec.isLossless, source.collections.isEmpty {
        entry = try source.bytes.withBytes { try codec.decode($0) }
      } else {
        let loader = StateLoader(
          source, dropping: dropped, initialValues: initialValues.map { _ in [] },
          path: path + [ordinal, slot])
        (entry, value) = try loader.load(codec)
        if loader.dependsOnChance { dependsOnChance = true }
      }
      let box = SlotTree.Box(entry)
      result.entries.tree[slot] = box
      value.bytes.withBytes { result.add(box, at: slot, $0, value) }
    }
    let lineage = Lineage()
    lineage.path.withLock { [path] in $0 = path + [ordinal] }
    result.entries.lineage = lineage
    let collection = try Collection(restoring: result.entries)
    opened[ordinal] = collection
    committed[ordinal] = result
    return collection
  }
}
