internal import CycladesStateMachine

/// A set of keys on which clients are blocked, and which of them have changed.
///
/// Local to a replica. ``KeyEvents`` reports every change to it, so no command needs to.
final class KeyWatch {
  /// Told of this shard when the first key changes.
  var listener: (signal: KeyEvents.Signal, shard: UInt32)?

  private var keys: Set<HashedKey> = []
  /// The changed keys, numbered in the order of their first change.
  private var changed: [HashedKey: Int] = [:]
  private(set) var changeCount = 0
  /// A counting Bloom filter of `keys`, so that a write to another key allocates nothing.
  private var filter: [UInt32] = []

  private static let filterSize = 1024
  /// How many bytes at the end of a key the filter hashes.
  private static let hashedBytesMax = 32

  var isEmpty: Bool { keys.isEmpty }

  func insert(_ key: [UInt8]) {
    guard keys.insert(HashedKey(key)).inserted else { return }
    if filter.isEmpty { filter = Array(repeating: 0, count: Self.filterSize) }
    filter[Self.bucket(of: key.rawSpan)] += 1
  }

  func remove(_ key: [UInt8]) {
    guard keys.remove(HashedKey(key)) != nil else { return }
    filter[Self.bucket(of: key.rawSpan)] -= 1
    changed[HashedKey(key)] = nil
  }

  /// False if a key is certainly not watched.
  func mayContain(_ key: RawSpan) -> Bool { !keys.isEmpty && filter[Self.bucket(of: key)] > 0 }

  /// Marks a key as changed, if it is watched.
  func note(_ key: RawSpan) {
    if mayContain(key) { note(key.array) }
  }

  /// Marks the watched keys of one database as changed, or with `nil` those of all.
  func noteAll(inDatabase database: Int? = nil) {
    let keys = keys.map(\.bytes).filter { database == nil || KeyName.database(of: $0) == database }
    // Sorted, so that simulations repeat.
    for key in keys.sorted(by: { $0.lexicographicallyPrecedes($1) }) { note(key) }
  }

  /// The keys that have changed since the last call, in order.
  func take() -> [[UInt8]] {
    if changed.isEmpty { return [] }
    defer { changed = [:] }
    return changed.sorted { $0.value < $1.value }.map(\.key.bytes)
  }

  /// Forgets the changes after the first `count`, whose commands were undone.
  func keepFirst(_ count: Int) {
    if count < changeCount { changed = changed.filter { $0.value <= count } }
  }

  private func note(_ bytes: [UInt8]) {
    let key = HashedKey(bytes)
    guard changed[key] == nil, keys.contains(key) else { return }
    if changed.isEmpty, let listener { listener.signal.raise(listener.shard) }
    changeCount += 1
    changed[key] = changeCount
  }

  private static func bucket(of key: RawSpan) -> Int {
    var hash = key.byteCount
    for offset in max(0, key.byteCount - hashedBytesMax)..<key.byteCount {
      hash = hash &* 31 &+ Int(key.byte(offset))
    }
    return hash & (filterSize - 1)
  }
}
