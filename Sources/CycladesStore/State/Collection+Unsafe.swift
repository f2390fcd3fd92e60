internal import CycladesStateMachine
internal import CCycladesTable

/// The type of a value. The raw values are stored in snapshots, and must never change.
struct ValueKind: Equatable {
  let rawValue: UInt8

  static let string = ValueKind(rawValue: 0)
  static let hash = ValueKind(rawValue: 0x81)
  static let list = ValueKind(rawValue: 0x82)
  static let set = ValueKind(rawValue: 0x83)
  static let sortedSet = ValueKind(rawValue: 0x84)
  static let stream = ValueKind(rawValue: 0x85)

  /// Set once a value has outgrown Redis' compact encodings; see OBJECT ENCODING.
  static let largeBit = UInt8(CYC_KIND_LARGE)

  /// The kind, whatever its size.
  init(stored: UInt8) { rawValue = stored & ~Self.largeBit }

  private init(rawValue: UInt8) { self.rawValue = rawValue }

  /// The name that TYPE returns.
  var name: StaticString {
    switch self {
    case .hash: "hash"
    case .list: "list"
    case .set: "set"
    case .sortedSet: "zset"
    case .stream: "stream"
    default: "string"
    }
  }

  /// Whether it is a valid type.
  var isKnown: Bool { [.string, .hash, .list, .set, .sortedSet, .stream].contains(self) }

  /// The order of each tree of such a value. A sorted set has a second tree, sorted by score.
  fileprivate var orders: [UInt8] {
    let sorted = UInt8(CYC_TREE_SORTED.rawValue)
    switch self {
    case .string: return []
    case .list: return [UInt8(CYC_TREE_SEQUENCE.rawValue)]
    case .sortedSet: return [sorted, UInt8(CYC_TREE_INDEX.rawValue)]
    case .stream: return [UInt8(CYC_TREE_KEYED.rawValue)]
    default: return [sorted]
    }
  }

  /// The order of each tree of a hash with field TTLs; see `CCycladesTimed.h`.
  fileprivate static let timedOrders = hash.orders + sortedSet.orders

  /// The length of the hash that precedes a member in its tree key; 0 in lists and streams.
  fileprivate var headByteCount: Int { self == .list || self == .stream ? 0 : 4 }
}

/// A read-only view of a collection in the table.
///
/// Hashes, sets and sorted sets are ordered by the hashes of their members, which is the same on
/// all replicas. Lists keep their own order, and from cluster version 6 small hashes.
/// The members of a stream are its ``StreamKey``s, in
/// byte order.
@safe struct Collection: ~Escapable {
  private let trees: UnsafePointer<cyc_tree>
  private let head: Int

  /// Views an entry, which must hold a collection.
  @_lifetime(copy entry)
  init(_ entry: borrowing Table.Entry) {
    unsafe trees = entry.trees
    head = ValueKind(stored: entry.kind).headByteCount
  }

  var count: Int { Int(unsafe trees.pointee.count) }

  /// The rank of a member, or the rank at which it would be inserted.
  func find(_ member: RawSpan) -> (rank: Int, isThere: Bool) {
    unsafe member.withTreeBytes { bytes, length in
      var key = unsafe treeKey(bytes, length, isHashed: head > 0)
      let found = unsafe cyc_tree_find(trees, &key)
      return (Int(found.rank), found.is_there)
    }
  }

  func contains(_ member: RawSpan) -> Bool { find(member).isThere }

  /// The first member whose hash is at or above a position; see ``position(of:)``.
  func rank(atPosition position: UInt32) -> Int {
    var key = unsafe cyc_tree_key()
    unsafe key.head_length = 4
    let word = position.bigEndian
    unsafe withUnsafeMutableBytes(of: &key.head) {
      unsafe $0.storeBytes(of: word, as: UInt32.self)
    }
    return Int(unsafe cyc_tree_find(trees, &key).rank)
  }

  /// The scan cursor of the member at a rank: its hash.
  func position(of rank: Int) -> UInt32 {
    let item = unsafe cyc_tree_at(trees, UInt64(rank))
    return unsafe UInt32(bigEndian: UnsafeRawPointer(item.key!).loadUnaligned(as: UInt32.self))
  }

  /// The member, or list element, at a rank.
  @_lifetime(copy self)
  func member(_ rank: Int) -> RawSpan {
    let item = unsafe cyc_tree_at(trees, UInt64(rank))
    let start = unsafe UnsafeRawPointer(item.key + head)
    return unsafe _overrideLifetime(
      RawSpan(_unsafeStart: start, byteCount: Int(item.key_length) - head),
      copying: self)
  }

  /// The value that belongs to the member at a rank.
  @_lifetime(copy self)
  func value(_ rank: Int) -> RawSpan {
    let item = unsafe cyc_tree_at(trees, UInt64(rank))
    return unsafe _overrideLifetime(
      RawSpan(_unsafeStart: item.value, byteCount: Int(item.value_length)), copying: self)
  }

  /// Packed items from a rank on, for ``CollectionEdit/append(run:isScored:)``: as many contiguous
  /// ones as fit into `byteCount` bytes, but at least one.
  @_lifetime(copy self)
  func run(from rank: Int, byteCount: Int) -> Run {
    var count: UInt32 = 0
    var size: UInt32 = 0
    let bytes = unsafe cyc_tree_run(
      trees, UInt64(rank), UInt32(clamping: byteCount), &count, &size)
    return unsafe _overrideLifetime(
      Run(bytes: RawSpan(_unsafeStart: bytes!, byteCount: Int(size)), count: Int(count)),
      copying: self)
  }

  /// Packed items and their number.
  struct Run: ~Escapable {
    let bytes: RawSpan
    let count: Int

    @_lifetime(copy bytes)
    init(bytes: RawSpan, count: Int) {
      self.bytes = bytes
      self.count = count
    }
  }

  /// Visits members and their values in order, until the visitor returns false.
  @inline(__always)
  func forEach(_ ranks: Range<Int>, _ visit: (_ member: RawSpan, _ value: RawSpan) -> Bool) {
    guard !ranks.isEmpty else { return }
    var iterator = unsafe cyc_tree_iterate(trees, UInt64(ranks.lowerBound))
    var item = unsafe cyc_tree_item()
    for _ in ranks {
      guard unsafe cyc_tree_next(&iterator, &item) else { return }
      let start = unsafe UnsafeRawPointer(item.key + head)
      let goesOn = unsafe visit(
        RawSpan(_unsafeStart: start, byteCount: Int(item.key_length) - head),
        RawSpan(_unsafeStart: item.value, byteCount: Int(item.value_length)))
      if !goesOn { return }
    }
  }

  /// Visits all members and their values.
  func forEach(_ visit: (_ member: RawSpan, _ value: RawSpan) -> Void) {
    forEach(0..<count) {
      visit($0, $1); return true
    }
  }
}

/// The score order of a sorted set, with ties in byte order.
extension Collection {
  private var ordered: UnsafePointer<cyc_tree> { unsafe trees + 1 }

  /// The score of a member; `nil` when there is no such member.
  func score(of member: RawSpan) -> Double? {
    let (rank, isThere) = find(member)
    return isThere ? value(rank).double : nil
  }

  /// The number of members before a score, or before a score and member.
  func rank(of score: Double, _ member: RawSpan? = nil) -> Int {
    func rank(_ bytes: UnsafePointer<UInt8>?, _ length: UInt32) -> Int {
      var key = unsafe cyc_tree_score_key(score, bytes, length)
      return Int(unsafe cyc_tree_find(ordered, &key).rank)
    }
    guard let member else { return rank(nil, 0) }
    return unsafe member.withTreeBytes { unsafe rank($0, $1) }
  }

  /// The member at a rank in score order.
  @_lifetime(copy self)
  func orderedMember(_ rank: Int) -> RawSpan {
    let item = unsafe cyc_tree_at(ordered, UInt64(rank))
    let start = unsafe UnsafeRawPointer(item.key + 8)
    return unsafe _overrideLifetime(
      RawSpan(_unsafeStart: start, byteCount: Int(item.key_length) - 8), copying: self)
  }

  /// The score at a rank in score order.
  func orderedScore(_ rank: Int) -> Double {
    unsafe cyc_tree_score_of(cyc_tree_at(ordered, UInt64(rank)).key)
  }

  /// Visits members in the order of scores, or from the last rank to the first, until the visitor
  /// returns false.
  func forEachOrdered(
    _ ranks: Range<Int>, isReversed: Bool = false, _ visit: (RawSpan, Double) -> Bool
  ) {
    guard !ranks.isEmpty else { return }
    if isReversed {
      for rank in ranks.reversed() where !visit(orderedMember(rank), orderedScore(rank)) { return }
      return
    }
    var iterator = unsafe cyc_tree_iterate(ordered, UInt64(ranks.lowerBound))
    var item = unsafe cyc_tree_item()
    for _ in ranks {
      guard unsafe cyc_tree_next(&iterator, &item) else { return }
      let start = unsafe UnsafeRawPointer(item.key + 8)
      let goesOn = unsafe visit(
        RawSpan(_unsafeStart: start, byteCount: Int(item.key_length) - 8),
        cyc_tree_score_of(item.key))
      if !goesOn { return }
    }
  }
}

/// Mutable access to a collection, which excludes any other access to the table.
///
/// Inserted bytes must not come from the same collection.
@safe struct CollectionEdit: ~Copyable, ~Escapable {
  let table: OpaquePointer
  let trees: UnsafeMutablePointer<cyc_tree>

  @_lifetime(immortal)
  fileprivate init(_ table: OpaquePointer, _ trees: UnsafeMutablePointer<cyc_tree>) {
    unsafe self.table = table
    unsafe self.trees = trees
  }

  var count: Int { Int(unsafe trees.pointee.count) }

  private var isHashed: Bool { unsafe UInt32(trees.pointee.order) != CYC_TREE_KEYED.rawValue }

  /// Marks the value as having outgrown Redis' compact encoding.
  func markLarge() { unsafe cyc_table_mark(table, ValueKind.largeBit) }

  /// Inserts a member with its value, or replaces the value.
  ///
  /// - Returns: whether the member is new.
  func put(_ member: RawSpan, _ value: RawSpan) -> Bool {
    unsafe member.withTreeBytes { bytes, length in
      unsafe value.withTreeBytes { value, valueLength in
        var key = unsafe treeKey(bytes, length, isHashed: isHashed)
        return unsafe cyc_tree_put(trees, &key, value, valueLength, cyc_table_garbage(table))
      }
    }
  }

  private var isSmallHash: Bool { unsafe cyc_table_open_kind(table) == ValueKind.hash.rawValue }

  /// As `put`, for a hash, which may outgrow its compact encoding by that.
  ///
  /// - Parameter keepsOrder: whether a new field of a small hash goes last.
  func putField(_ field: RawSpan, _ value: RawSpan, keepsOrder: Bool) -> Bool {
    guard isSmallHash else { return put(field, value) }
    defer {
      if max(field.byteCount, value.byteCount) > CompactLimits.itemBytes
        || count > CompactLimits.fields
      {
        markLarge()
      }
    }
    guard keepsOrder else { return put(field, value) }
    return unsafe field.withTreeBytes { bytes, length in
      unsafe value.withTreeBytes { value, valueLength in
        var key = unsafe cyc_tree_member_key(bytes, length)
        return unsafe cyc_tree_put_last(trees, &key, value, valueLength, cyc_table_garbage(table))
      }
    }
  }

  /// Inserts a member whose value is a number, as `score(of:)` reads it.
  func put(_ member: RawSpan, _ number: Double) -> Bool {
    unsafe withUnsafeBytes(of: number.bitPattern.littleEndian) {
      put(member, unsafe RawSpan(_unsafeBytes: $0))
    }
  }

  /// Adds a member to a set.
  ///
  /// - Returns: whether the member is new.
  func add(_ member: RawSpan) -> Bool {
    unsafe member.withTreeBytes { bytes, length in
      var key = unsafe cyc_tree_member_key(bytes, length)
      let found = unsafe cyc_tree_find(trees, &key)
      if !found.is_there { unsafe cyc_tree_insert(trees, found.rank, &key, nil, 0) }
      return !found.is_there
    }
  }

  /// Whether a member is there.
  func contains(_ member: RawSpan) -> Bool {
    unsafe member.withTreeBytes { bytes, length in
      var key = unsafe cyc_tree_member_key(bytes, length)
      return unsafe cyc_tree_find(trees, &key).is_there
    }
  }

  /// Removes a member of a hash, set or stream.
  ///
  /// - Returns: whether it was there.
  func remove(_ member: RawSpan) -> Bool {
    unsafe member.withTreeBytes { bytes, length in
      var key = unsafe treeKey(bytes, length, isHashed: isHashed)
      let found = unsafe cyc_tree_find(trees, &key)
      if found.is_there { unsafe cyc_tree_remove(trees, found.rank, cyc_table_garbage(table)) }
      return found.is_there
    }
  }

  /// Removes the item at a rank of a list, hash, set or stream.
  func remove(at rank: Int) {
    unsafe cyc_tree_remove(trees, UInt64(rank), cyc_table_garbage(table))
  }

  /// Adds an element to a list, before the one at `rank`.
  func insert(_ element: RawSpan, at rank: Int) {
    unsafe element.withTreeBytes { bytes, length in
      var key = unsafe cyc_tree_key()
      unsafe key.tail = bytes
      unsafe key.tail_length = length
      unsafe cyc_tree_insert(trees, UInt64(rank), &key, nil, 0)
    }
  }

  /// Replaces the element at a rank of a list.
  func replace(at rank: Int, with element: RawSpan) {
    unsafe element.withTreeBytes { bytes, length in
      var key = unsafe cyc_tree_key()
      unsafe key.tail = bytes
      unsafe key.tail_length = length
      unsafe cyc_tree_exchange(trees, UInt64(rank), &key, nil, 0, cyc_table_garbage(table))
    }
  }

  /// Sets the score of a sorted set's member. Negative zero is stored as zero. Redis does the same
  /// in its compact encoding (up to 128 members of 64 bytes), and keeps the sign beyond that.
  ///
  /// - Returns: whether the member is new.
  func setScore(_ member: RawSpan, _ score: Double) -> Bool {
    replaceScore(member, score) == nil
  }

  /// As `setScore`, but returns the old score.
  func replaceScore(_ member: RawSpan, _ score: Double) -> Double? {
    let old = unsafe member.withTreeBytes {
      unsafe cyc_tree_put_score(trees, $0, $1, score, cyc_table_garbage(table))
    }
    return old.isNaN ? nil : old
  }

  /// The score of a member; `nil` when there is no such member.
  func score(of member: RawSpan) -> Double? {
    unsafe member.withTreeBytes { bytes, length in
      var key = unsafe cyc_tree_member_key(bytes, length)
      let found = unsafe cyc_tree_find(trees, &key)
      return found.is_there ? scoreAt(found.rank) : nil
    }
  }

  /// Removes a member of a sorted set.
  ///
  /// - Returns: whether it was there.
  func removeScored(_ member: RawSpan) -> Bool {
    unsafe member.withTreeBytes { bytes, length in
      var key = unsafe cyc_tree_member_key(bytes, length)
      let found = unsafe cyc_tree_find(trees, &key)
      guard found.is_there else { return false }
      unsafe removeOrdered(scoreAt(found.rank), bytes, length)
      unsafe cyc_tree_remove(trees, found.rank, cyc_table_garbage(table))
      return true
    }
  }

  /// Removes the member at a rank in score order.
  func removeOrdered(at rank: Int) {
    let item = unsafe cyc_tree_at(trees + 1, UInt64(rank))
    var key = unsafe cyc_tree_member_key(item.key + 8, item.key_length - 8)
    let found = unsafe cyc_tree_find(trees, &key)
    unsafe cyc_tree_remove(trees, found.rank, cyc_table_garbage(table))
    unsafe cyc_tree_remove(trees + 1, UInt64(rank), cyc_table_garbage(table))
  }

  private func scoreAt(_ rank: UInt64) -> Double {
    let item = unsafe cyc_tree_at(trees, rank)
    return unsafe Double(
      bitPattern: UInt64(
        littleEndian: UnsafeRawPointer(item.value!).loadUnaligned(as: UInt64.self)))
  }

  private func removeOrdered(_ score: Double, _ bytes: UnsafePointer<UInt8>?, _ length: UInt32) {
    var key = unsafe cyc_tree_score_key(score, bytes, length)
    let found = unsafe cyc_tree_find(trees + 1, &key)
    precondition(found.is_there, "the two trees of a sorted set hold the same members")
    unsafe cyc_tree_remove(trees + 1, found.rank, cyc_table_garbage(table))
  }

  /// Appends the packed items of a snapshot's piece.
  ///
  /// - Returns: how many items there were; `nil` when the bytes are damaged.
  func append(run: RawSpan, isScored: Bool) -> Int? {
    let before = unsafe trees.pointee.count
    var items: UInt32 = 0
    let isSound = unsafe run.withTreeBytes { bytes, length in
      unsafe isSmallHash
        ? cyc_tree_append_listed(trees, bytes, length, &items)
        : cyc_tree_append_run(trees, bytes, length, &items)
    }
    guard isSound else { return nil }
    return unsafe !isScored || cyc_tree_index_scores(trees, before, cyc_table_garbage(table))
      ? Int(items) : nil
  }
}

extension Table {
  /// Edits the collection of a key, which must be missing or have this type. A collection that ends
  /// up empty is removed with its key.
  ///
  /// - Parameter setsTTLs: whether `change` may give fields of a hash a TTL. Needs `creates`.
  /// - Returns: the result of `change`; `nil`, without calling it, if the key is missing and
  ///   `creates` is false.
  mutating func edit<R>(
    _ key: RawSpan, _ kind: ValueKind, creates: Bool, setsTTLs: Bool = false,
    _ change: (borrowing CollectionEdit) -> R
  ) -> R? {
    let isWatched = !watched.isEmpty && watched.contains(key)
    let before = isWatched ? version(of: key) : 0
    defer { if isWatched, version(of: key) != before { watched.note(key) } }
    let orders = !creates ? [] : setsTTLs ? ValueKind.timedOrders : kind.orders
    let raw = unsafe raw
    let trees = unsafe key.withTreeBytes { bytes, length in
      unsafe cyc_table_open(raw, bytes, length, kind.rawValue, orders, UInt32(orders.count))
    }
    guard let trees = unsafe trees else { return nil }
    defer { unsafe cyc_table_close(raw) }
    return change(unsafe CollectionEdit(raw, trees))
  }
}

/// The tree key of a member.
private func treeKey(
  _ bytes: UnsafePointer<UInt8>?, _ length: UInt32, isHashed: Bool
) -> cyc_tree_key {
  if isHashed { return unsafe cyc_tree_member_key(bytes, length) }
  var key = unsafe cyc_tree_key()
  unsafe key.tail = bytes
  unsafe key.tail_length = length
  return unsafe key
}

extension RawSpan {
  func withTreeBytes<R>(_ body: (UnsafePointer<UInt8>?, UInt32) -> R) -> R {
    unsafe withUnsafeBytes { raw in
      unsafe body(raw.baseAddress?.assumingMemoryBound(to: UInt8.self), UInt32(raw.count))
    }
  }

  /// Eight bytes as a score.
  var double: Double {
    precondition(byteCount == 8, "a score has eight bytes")
    return Double(
      bitPattern: UInt64(littleEndian: unsafe unsafeLoadUnaligned(as: UInt64.self)))
  }
}

extension Reply {
  /// Appends members of a collection as bulk strings, until the limit is exceeded. Short ones are
  /// collected first, because each append to an array costs more than their bytes.
  mutating func appendBulks(_ ranks: Range<Int>, of members: borrowing Collection) {
    unsafe withUnsafeTemporaryAllocation(of: UInt8.self, capacity: 1024) { scratch in
      let start = scratch.baseAddress!
      var (used, limit) = (0, min(scratch.count, room))
      members.forEach(ranks) { member, _ in
        if used + member.byteCount + Self.bulkOverhead <= limit {
          used += unsafe Self.writeBulk(member, to: start + used)
          return true
        }
        if used > 0 { unsafe append(RawSpan(_unsafeStart: start, byteCount: used)) }
        appendBulk(member)
        (used, limit) = (0, min(scratch.count, room))
        return !isOverfull
      }
      if used > 0 { unsafe append(RawSpan(_unsafeStart: start, byteCount: used)) }
    }
  }
}
