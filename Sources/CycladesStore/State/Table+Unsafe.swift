internal import CCycladesRESP
internal import CCycladesTable

/// The keys of a shard: an owning wrapper of the C table (`CSources/Table`).
///
/// A value found is a view into the table; the compiler refuses to change the table while one is in
/// use.
@safe struct Table: ~Copyable {
  let raw: OpaquePointer
  /// The random seed that replaced the one with which the table was created.
  private(set) var randomSeed: UInt64?
  /// Tracks the changes of keys for WATCH.
  var watched = WatchedKeys()
  /// Which keys are counted separately.
  private var departure: Departure?
  /// Collects keyspace events, if enabled. Commands report their own; the table reports expiries.
  var events: KeyEvents? {
    didSet {
      guard let events else { return unsafe cyc_table_on_expiry(raw, nil, nil) }
      unsafe cyc_table_on_expiry(
        raw,
        { context, item, what in
          let events = unsafe Unmanaged<KeyEvents>.fromOpaque(context!).takeUnretainedValue()
          let item = unsafe item!.pointee
          let key = unsafe RawSpan(_unsafeStart: item.key, byteCount: Int(item.key_length))
          if what == CYC_EXPIRY_KEY { return events.note(.expired, "expired", key, isExpiry: true) }
          events.note(.hash, "hexpired", key, isExpiry: true)
          if what == CYC_EXPIRY_LAST_MEMBERS { events.note(.generic, "del", key, isExpiry: true) }
        }, Unmanaged.passUnretained(events).toOpaque())
    }
  }

  /// A value in the table, and its expiry time.
  @safe struct Entry: ~Escapable {
    let kind: UInt8
    let value: RawSpan
    /// Milliseconds of log time; `nil` when the key does not expire.
    let deadline: UInt64?

    private let table: OpaquePointer
    private let compact: OpaquePointer?

    @_lifetime(copy value)
    fileprivate init(_ item: cyc_table_item, value: RawSpan, in table: OpaquePointer) {
      kind = unsafe item.kind
      self.value = value
      deadline = unsafe Table.deadline(item.deadline)
      unsafe self.table = table
      unsafe compact = item.compact
    }

    /// The trees of a collection.
    var trees: UnsafePointer<cyc_tree> {
      if let compact = unsafe compact { return unsafe cyc_table_view(table, compact) }
      return unsafe value.withUnsafeBytes {
        unsafe $0.baseAddress!.assumingMemoryBound(to: cyc_tree.self)
      }
    }
  }

  init(seed: UInt64) {
    unsafe raw = cyc_table_create(seed)
    unsafe cyc_table_classify(raw, cyc_database_of)
  }

  deinit { unsafe cyc_table_destroy(raw) }

  /// Replaces the hash seed. The table must be empty.
  mutating func reseed(to seed: UInt64) {
    unsafe cyc_table_seed(raw, seed)
    randomSeed = seed
  }

  /// Totals over all keys. They depend only on keys, values and expiry times.
  struct Sums {
    let count: UInt64
    let digest: UInt64
    let usedBytes: UInt64
    let time: UInt64

    fileprivate init(_ state: cyc_table_state) {
      (count, digest, usedBytes, time) = (
        state.count, state.digest, state.used_bytes, state.time
      )
    }
  }

  var sums: Sums { unsafe Sums(cyc_table_current(raw)) }

  var count: UInt64 { sums.count }

  /// The number of keys of a database.
  func count(of database: Int) -> Int { counts(of: database).keys }

  func counts(of database: Int) -> KeyCounts {
    unsafe KeyCounts(cyc_table_counts_of(raw, UInt32(database)))
  }

  var digest: UInt64 { sums.digest }

  /// The memory that the table has actually allocated, which depends on its history.
  var allocatedBytes: UInt64 { unsafe cyc_table_allocated_bytes(raw) }

  var nextDeadline: UInt64? { unsafe Self.deadline(cyc_table_next_deadline(raw)) }

  /// Whether expired keys or hash fields wait to be removed.
  var hasExpiredKeys: Bool { unsafe cyc_table_has_expired(raw) }

  /// - Parameter isUse: Whether it counts for LRU and LFU.
  @_lifetime(borrow self)
  borrowing func find(_ key: RawSpan, isUse: Bool = true) -> Entry? {
    let item = unsafe key.withBytes {
      unsafe isUse ? cyc_table_get(raw, $0, $1) : cyc_table_peek(raw, $0, $1)
    }
    guard unsafe item.key != nil else { return nil }
    let value = unsafe RawSpan(_unsafeStart: item.value, byteCount: Int(item.value_length))
    return unsafe _overrideLifetime(Entry(item, value: value, in: raw), borrowing: self)
  }

  /// Frees what reads of compact collections have decoded, as any change does too.
  mutating func releaseViews() { unsafe cyc_table_release_views(raw) }

  /// Sizes the empty table for the keys of a snapshot, until `takeOver`.
  mutating func expect(_ count: UInt64) { unsafe cyc_table_expect(raw, count) }

  /// Prefetches what a lookup of these keys will touch.
  func prefetch(_ keys: UnsafeBufferPointer<cyc_table_key>) {
    guard let first = keys.baseAddress else { return }
    unsafe cyc_table_prefetch(raw, first, UInt32(keys.count))
  }

  /// A digest of a key's value and expiry time; 0 if the key is missing.
  func version(of key: RawSpan) -> UInt64 {
    unsafe key.withBytes { unsafe cyc_table_version(raw, $0, $1) }
  }

  /// What a key adds to the used bytes; 0 when there is no such key.
  func usedBytes(of key: RawSpan) -> UInt64 {
    unsafe key.withBytes { unsafe cyc_table_cost(raw, $0, $1) }
  }

  func contains(_ key: RawSpan) -> Bool { find(key, isUse: false) != nil }

  /// Counts a use for LRU and LFU; false if the key is missing.
  @discardableResult
  func noteUse(of key: RawSpan) -> Bool { find(key) != nil }

  func kind(of key: RawSpan) -> ValueKind? {
    guard let entry = find(key, isUse: false) else { return nil }
    return ValueKind(stored: entry.kind)
  }

  /// A key's expiry time; `nil` if it has no TTL or is missing.
  func deadline(of key: RawSpan) -> UInt64? { find(key, isUse: false)?.deadline }

  mutating func put(_ key: RawSpan, kind: UInt8 = 0, _ value: RawSpan, deadline: UInt64?) {
    unsafe key.withBytes { key, keyLength in
      unsafe value.withBytes { value, length in
        unsafe cyc_table_put(raw, key, keyLength, kind, value, length, deadline ?? Self.none)
      }
    }
    if !watched.isEmpty { watched.note(key) }
  }

  /// Writes a non-empty `part` at an offset of a value, which is extended as needed.
  ///
  /// - Returns: the value's length.
  mutating func write(_ key: RawSpan, at offset: Int, _ part: RawSpan) -> Int {
    if !watched.isEmpty { watched.note(key) }
    return unsafe key.withBytes { key, keyLength in
      unsafe part.withBytes { part, length in
        Int(unsafe cyc_table_write(raw, key, keyLength, UInt32(offset), part, length))
      }
    }
  }

  /// Writes one byte of a value, which is extended as needed.
  mutating func write(_ key: RawSpan, at offset: Int, _ byte: UInt8) {
    unsafe withUnsafeBytes(of: byte) {
      _ = write(key, at: offset, unsafe RawSpan(_unsafeBytes: $0))
    }
  }

  /// Copies the value and expiry time of `source` to `target`, which must be a different key.
  ///
  /// - Returns: false when there is no `source`.
  mutating func copy(_ source: RawSpan, to target: RawSpan) -> Bool {
    precondition(!source.isEqual(to: target), "a key is not copied onto itself")
    if !watched.isEmpty, contains(source) { watched.note(target) }
    return unsafe source.withBytes { source, sourceLength in
      unsafe target.withBytes { target, targetLength in
        unsafe cyc_table_copy(raw, source, sourceLength, target, targetLength)
      }
    }
  }

  /// Copies a key's value and expiry time from another table.
  ///
  /// - Returns: false when it is not there.
  mutating func copy(_ key: RawSpan, from other: borrowing Table) -> Bool {
    let source = unsafe other.raw
    guard unsafe key.withBytes({ unsafe cyc_table_copy_from(raw, source, $0, $1) }) else {
      return false
    }
    if !watched.isEmpty { watched.note(key) }
    return true
  }

  /// Takes a key from another table, if it is there.
  mutating func move(_ key: RawSpan, from other: inout Table) {
    let source = unsafe other.raw
    let isMoved = unsafe key.withBytes { unsafe cyc_table_move_from(raw, source, $0, $1) }
    if isMoved, !watched.isEmpty { watched.note(key) }
  }

  mutating func setDeadline(_ key: RawSpan, _ deadline: UInt64?) {
    if !watched.isEmpty, self.deadline(of: key) != deadline { watched.note(key) }
    _ = unsafe key.withBytes { unsafe cyc_table_set_deadline(raw, $0, $1, deadline ?? Self.none) }
  }

  /// - Returns: whether the key was there.
  mutating func remove(_ key: RawSpan) -> Bool {
    unsafe key.withBytes { unsafe cyc_table_remove(raw, $0, $1) }
  }

  mutating func removeAll() { unsafe cyc_table_clear(raw) }

  /// Frees a bounded part of the memory of removed keys; returns false when none is left.
  mutating func sweep() -> Bool { unsafe cyc_table_sweep(raw) }

  /// Sets the time, also back. Expired keys stay until `advance` removes them.
  mutating func takeOver(at time: UInt64) { unsafe cyc_table_take_over(raw, time) }

  /// Expires the keys and hash fields that are due at or before `time`, removes a bounded number of
  /// them, and returns those numbers.
  @discardableResult
  mutating func advance(to time: UInt64) -> (keys: UInt64, fields: UInt64) {
    let before = unsafe cyc_table_expired_members(raw)
    let keys = unsafe cyc_table_advance(raw, time)
    return (keys, unsafe cyc_table_expired_members(raw) - before)
  }

  /// Visits keys in the order of their hashes, at least `count` of them if there are as many at or
  /// after `cursor`; start with 0.
  ///
  /// A key that stays in the table from the first call to the last is visited exactly once, however
  /// the table grows or shrinks in between.
  ///
  /// - Returns: the cursor to continue from, 0 at the end.
  func scan(
    from cursor: UInt64, count: Int, _ visit: (_ key: RawSpan, _ kind: UInt8) -> Void
  ) -> UInt64 {
    withoutActuallyEscaping(visit) { visit in
      var visit = visit
      return unsafe withUnsafeMutablePointer(to: &visit) { context in
        unsafe cyc_table_scan(
          raw, cursor, UInt64(count),
          { context, item in
            let visit = unsafe context!.assumingMemoryBound(
              to: ((RawSpan, UInt8) -> Void).self)
            let item = unsafe item!.pointee
            unsafe visit.pointee(
              RawSpan(_unsafeStart: item.key, byteCount: Int(item.key_length)), item.kind)
          }, context)
      }
    }
  }

  // MARK: - Undo

  /// Makes the following changes undoable. Until `endUndo`, time must not advance, and no snapshot
  /// may be begun, read or ended.
  mutating func beginUndo() {
    unsafe cyc_table_undo_begin(raw)
    watched.beginUndo()
  }

  /// Keeps the changes since `beginUndo`, or rolls them back.
  mutating func endUndo(rollingBack: Bool) {
    unsafe cyc_table_undo_end(raw, rollingBack)
    watched.endUndo(rollingBack: rollingBack)
  }

  /// The memory of the undo log, which is the same on all replicas.
  var undoBytes: Int { Int(unsafe cyc_table_undo_bytes(raw)) }

  // MARK: - Keys that leave

  /// Starts a separate count of the keys from a slot on, which `countDeparting(_:)` advances; `nil`
  /// stops it.
  mutating func countDeparting(from slot: Int?, keeping patterns: [[UInt8]] = []) {
    departure = slot.map { Departure(firstSlot: $0, patterns: patterns) }
    guard let departure else { return unsafe cyc_table_begin_part(raw, nil, nil) }
    unsafe cyc_table_begin_part(
      raw,
      { bytes, length, context in
        let departure = unsafe Unmanaged<Departure>.fromOpaque(context!).takeUnretainedValue()
        let key = unsafe RawSpan(_unsafeStart: bytes!, byteCount: Int(length))
        return KeySlot(key, keepingTogether: departure.patterns).rawValue >= departure.firstSlot
      }, Unmanaged.passUnretained(departure).toOpaque())
  }

  private final class Departure {
    let firstSlot: Int
    let patterns: [[UInt8]]

    init(firstSlot: Int, patterns: [[UInt8]]) {
      (self.firstSlot, self.patterns) = (firstSlot, patterns)
    }
  }

  /// Counts some more keys; returns false when all are counted.
  mutating func countDeparting(_ count: Int) -> Bool {
    unsafe cyc_table_count_part(raw, UInt64(count))
  }

  /// The departing keys of a database that are counted so far.
  func departingCounts(of database: Int) -> KeyCounts {
    unsafe KeyCounts(cyc_table_part_counts_of(raw, UInt32(database)))
  }

  /// The used bytes of the departing keys that are counted so far.
  var departingBytes: Int { Int(unsafe cyc_table_part_bytes(raw)) }

  // MARK: - Snapshots

  /// A piece of a key's value, read by a snapshot.
  struct Piece: ~Escapable {
    let key: RawSpan
    let kind: UInt8
    let deadline: UInt64
    /// How many bytes, or items, the whole value has, and how many of them came before.
    let total: UInt64
    let offset: UInt64
    /// Whether the items are the expiry times of a hash's fields, which follow the fields.
    let isDeadlines: Bool
    /// Whether the value ends with this piece.
    let isLast: Bool
    let bytes: RawSpan

    @_lifetime(copy key, copy bytes)
    init(_ piece: cyc_table_piece, _ key: RawSpan, _ bytes: RawSpan) {
      self.key = key
      self.bytes = bytes
      unsafe kind = piece.item.kind
      unsafe deadline = piece.item.deadline
      unsafe total = piece.total
      unsafe offset = piece.offset
      unsafe isDeadlines = piece.is_deadlines
      unsafe isLast = piece.offset + UInt64(piece.count) == piece.total
    }
  }

  /// Begins a snapshot; the sums are those of the table at this moment.
  mutating func beginSnapshot() -> Sums { unsafe Sums(cyc_table_snapshot_begin(raw)) }

  mutating func endSnapshot() { unsafe cyc_table_snapshot_end(raw) }

  /// Visits the next piece, of at most `byteCount` bytes, of some key's value.
  ///
  /// - Returns: false at the end.
  mutating func nextPiece(byteCount: Int, _ visit: (borrowing Piece) -> Void) -> Bool {
    var piece = unsafe cyc_table_piece()
    guard unsafe cyc_table_snapshot_next(raw, UInt32(byteCount), &piece) else { return false }
    let item = unsafe piece.item
    let key = unsafe RawSpan(_unsafeStart: item.key, byteCount: Int(item.key_length))
    let bytes = unsafe RawSpan(
      _unsafeStart: piece.bytes, byteCount: Int(piece.byte_count))
    unsafe visit(Piece(piece, key, bytes))
    return true
  }

  private static let none = UInt64.max  // CYC_DEADLINE_NONE

  private static func deadline(_ value: UInt64) -> UInt64? { value == none ? nil : value }
}

extension RawSpan {
  fileprivate func withBytes<R>(_ body: (UnsafePointer<UInt8>?, UInt32) -> R) -> R {
    unsafe withUnsafeBytes { raw in
      unsafe body(raw.baseAddress?.assumingMemoryBound(to: UInt8.self), UInt32(raw.count))
    }
  }
}
