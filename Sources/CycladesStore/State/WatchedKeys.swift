internal import CycladesStateMachine

/// The replicated state of WATCH: which keys are watched, and when each last changed.
///
/// Comparing values is not enough (the ABA problem): a counter that went up and down again looks
/// unchanged, yet a client that read it in between must not commit. So WATCH goes through the log,
/// and from then on all replicas count every change of the key.
///
/// A client may never return. A watch therefore expires after ten minutes, or earlier if its space
/// is needed, and a transaction that depends on it fails as if the key had changed.
struct WatchedKeys {
  private struct Watch {
    /// The number of the key's last change.
    var change: UInt64
    /// Log time in milliseconds.
    var until: UInt64
  }

  private var keys: [[UInt8]: Watch] = [:]
  private var byteCount = 0
  /// One counter for all keys, so that a key that is watched again never repeats a number.
  private var changes: UInt64 = 0
  /// When expired watches were last dropped.
  private var sweptAt: UInt64 = 0
  /// The log time at which the table was found full of watches from that same time. Only a cache: a
  /// replica without it checks again.
  private var fullAt: UInt64?
  /// While changes can be undone: the counter before them, and each changed key's earlier number.
  private var undoneTo: UInt64?
  private var replaced: [(key: [UInt8], change: UInt64)] = []
  /// Is told of the changes during a trial run.
  var journal: EventJournal?

  private static let lifetime: UInt64 = 600_000
  /// The size limit of all watches together.
  private static let bytesMax = 8 << 20
  private static let overhead = 64

  /// Whether no key is watched. Checked before every write.
  var isEmpty: Bool { keys.isEmpty }

  /// Whether any key was ever watched, in which case snapshots must carry the counter.
  var hasCounted: Bool { changes > 0 }

  func contains(_ key: RawSpan) -> Bool { keys[key.array] != nil }

  /// Whether these keys would fit if no others were watched.
  static func canHold(_ keys: Arguments) -> Bool {
    var byteCount = 0
    for index in 0..<keys.count { byteCount += keys[index].byteCount + overhead }
    return byteCount <= bytesMax
  }

  /// Starts watching a key; returns false if the table is full of watches from this same log time.
  mutating func watch(_ key: RawSpan, at time: UInt64) -> Bool {
    let key = key.array
    let until = time + Self.lifetime
    if keys[key] != nil {
      keys[key]!.until = until
      return true
    }
    if time >= sweptAt + Self.lifetime { forget(until: time, at: time) }
    if byteCount + key.count + Self.overhead > Self.bytesMax, fullAt != time {
      let count = keys.count
      // Evict the older half, but no watch that is as new as this one.
      let middle = keys.values.map(\.until).sorted().dropFirst(count / 2).first ?? 0
      forget(until: max(time, min(middle, until - 1)), at: time)
      if keys.count == count { fullAt = time }
    }
    guard byteCount + key.count + Self.overhead <= Self.bytesMax else { return false }
    byteCount += key.count + Self.overhead
    changes += 1
    keys[key] = Watch(change: changes, until: until)
    return true
  }

  /// Notes that a key was changed, if it is watched.
  mutating func note(_ key: RawSpan) {
    guard let place = keys.index(forKey: key.array) else { return }
    journal?.watchedKeys.append(keys.keys[place])
    if let undoneTo, keys.values[place].change <= undoneTo {
      replaced.append((keys.keys[place], keys.values[place].change))
    }
    changes += 1
    keys.values[place].change = changes
  }

  /// Makes the changes that are noted from now on undoable. No key may be watched meanwhile.
  mutating func beginUndo() { undoneTo = changes }

  mutating func endUndo(rollingBack: Bool) {
    if rollingBack, let undoneTo {
      changes = undoneTo
      for (key, change) in replaced { keys[key]?.change = change }
    }
    undoneTo = nil
    if !replaced.isEmpty { replaced.removeAll(keepingCapacity: true) }
  }

  /// The number of a key's last change; `nil` when it is not watched, or not any more.
  func change(of key: RawSpan, at time: UInt64) -> UInt64? {
    guard let watch = keys[key.array], watch.until > time else { return nil }
    return watch.change
  }

  /// Ends the watches of some keys, so that transactions that depend on them fail.
  mutating func remove(where isRemoved: (RawSpan) -> Bool) {
    for key in Array(keys.keys) where isRemoved(key.rawSpan) {
      keys[key] = nil
      byteCount -= key.count + Self.overhead
    }
    fullAt = nil
  }

  private mutating func forget(until last: UInt64, at time: UInt64) {
    sweptAt = time
    keys = keys.filter { $0.value.until > last }
    byteCount = keys.keys.reduce(0) { $0 + $1.count + Self.overhead }
  }

  // MARK: - Snapshots, and shards that are split

  /// Appends the watches of the keys from a slot on, after the record's tag; see
  /// ``SnapshotFormat``.
  func encode(from firstSlot: Int = 0, into part: inout Reply) {
    let keys = keys.filter { firstSlot == 0 || KeySlot($0.key.rawSpan).rawValue >= firstSlot }
    part.append(littleEndian: changes)
    part.append(littleEndian: sweptAt)
    part.append(littleEndian: UInt32(keys.count))
    for (key, watch) in keys.sorted(by: { $0.value.change < $1.value.change }) {
      part.append(littleEndian: watch.change)
      part.append(littleEndian: watch.until)
      part.append(littleEndian: UInt32(key.count))
      part.append(contentsOf: key)
    }
  }

  init() {}

  /// Reads what `encode` wrote.
  init(_ reader: inout ByteReader) throws(RecordError) {
    changes = try reader.integer()
    sweptAt = try reader.integer()
    let count: UInt32 = try reader.integer()
    for _ in 0..<count {
      let watch = Watch(change: try reader.integer(), until: try reader.integer())
      let length: UInt32 = try reader.integer()
      let key = try reader.span(length).array
      guard watch.change <= changes, keys.updateValue(watch, forKey: key) == nil else {
        throw reader.damage(.invalidWatch)
      }
      byteCount += key.count + Self.overhead
    }
  }
}

extension Shard {
  /// Watches keys, and replies with the version of each, by which a transaction detects changes.
  mutating func watch(_ keys: Arguments, at time: UInt64, _ reply: inout Reply) {
    guard WatchedKeys.canHold(keys) else {
      return reply.appendError("ERR too many keys are watched")
    }
    for index in 0..<keys.count where !table.watched.watch(keys[index], at: time) {
      return reply.appendError("ERR too many keys are watched")
    }
    reply.appendArray(keys.count)
    for index in 0..<keys.count {
      reply.appendInteger(version(ofWatched: keys[index], at: time) ?? 0)
    }
  }

  /// A digest of a watched key's state and of its changes since WATCH; `nil` if it is not watched.
  /// The state is included because an expiry does not count as a change.
  func version(ofWatched key: RawSpan, at time: UInt64) -> Int64? {
    table.watched.change(of: key, at: time).map {
      Int64(bitPattern: table.version(of: key) ^ $0 &* 0x9e37_79b9_7f4a_7c15)
    }
  }
}
