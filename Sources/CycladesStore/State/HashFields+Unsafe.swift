internal import CCycladesTable

private let noDeadline = UInt64.max  // CYC_DEADLINE_NONE

/// A read-only view of a hash, without the fields that have expired and wait to be removed.
///
/// `CCycladesTimed.h` describes how expiry times are stored.
@safe struct HashFields: ~Escapable {
  /// All stored fields, including the expired ones.
  let stored: Collection
  /// The number of stored fields that have expired.
  let expiredCount: Int
  /// `nil` if no field has a TTL.
  private let trees: UnsafePointer<cyc_tree>?
  private let time: UInt64

  /// Views an entry, which must hold a hash, at the time of its table.
  @_lifetime(copy entry)
  init(_ entry: borrowing Table.Entry, at time: UInt64) {
    stored = Collection(entry)
    self.time = time
    guard entry.hasFieldTTLs else {
      unsafe trees = nil
      expiredCount = 0
      return
    }
    let first = unsafe entry.trees
    unsafe trees = first
    expiredCount = Int(unsafe cyc_timed_count_expired(first, time))
  }

  var count: Int { stored.count - expiredCount }

  /// When the next field expires; `nil` if none will.
  var earliestDeadline: UInt64? {
    guard let trees = unsafe trees else { return nil }
    let deadline = unsafe cyc_timed_next_deadline(trees, time)
    return deadline == noDeadline ? nil : deadline
  }

  /// The expiry time of a stored field; `nil` if it has no TTL.
  func deadline(of field: RawSpan) -> UInt64? {
    guard let trees = unsafe trees else { return nil }
    return unsafe field.deadline(in: trees)
  }

  func isExpired(_ field: RawSpan) -> Bool {
    guard expiredCount > 0, let deadline = deadline(of: field) else { return false }
    return deadline <= time
  }

  /// The rank of a field in ``stored``; `nil` if it is missing or has expired.
  func rank(of field: RawSpan) -> Int? {
    let (rank, isThere) = stored.find(field)
    return isThere && !isExpired(field) ? rank : nil
  }

  /// Visits fields and their values, until the visitor returns false.
  func forEach(_ visit: (_ field: RawSpan, _ value: RawSpan) -> Bool) {
    stored.forEach(0..<stored.count) { isExpired($0) ? true : visit($0, $1) }
  }
}

extension Table.Entry {
  /// Whether it is a hash that stores an expiry time for some field.
  var hasFieldTTLs: Bool {
    kind != ValueKind.string.rawValue
      && value.byteCount == Int(CYC_TIMED_TREES) * (unsafe MemoryLayout<cyc_tree>.size)
  }
}

/// The expiry times of a hash's fields.
extension CollectionEdit {
  private var isTimed: Bool { unsafe cyc_table_is_open_timed(table) }

  func deadline(of field: RawSpan) -> UInt64? { isTimed ? unsafe field.deadline(in: trees) : nil }

  /// Sets or removes the expiry time of a field. Setting one needs an edit with `setsTTLs`.
  func setDeadline(of field: RawSpan, _ deadline: UInt64?) {
    guard isTimed else { return precondition(deadline == nil, "the edit may set TTLs") }
    // Valkey has no compact encoding with TTLs.
    if deadline != nil { markLarge() }
    unsafe field.withTreeBytes {
      unsafe cyc_timed_set(trees, $0, $1, deadline ?? noDeadline, cyc_table_garbage(table))
    }
  }

  /// Removes a field with its TTL.
  ///
  /// - Returns: whether it was there.
  func removeField(_ field: RawSpan) -> Bool {
    setDeadline(of: field, nil)
    return remove(field)
  }

  /// Appends the packed expiry times of a snapshot's piece. Needs an edit with `setsTTLs`.
  ///
  /// - Returns: how many there were; `nil` when the bytes are damaged.
  func append(deadlines run: RawSpan) -> Int? {
    precondition(isTimed, "the edit may set TTLs")
    var items: UInt32 = 0
    let isSound = unsafe run.withTreeBytes {
      unsafe cyc_timed_append_run(trees, $0, $1, &items, cyc_table_garbage(table))
    }
    return isSound ? Int(items) : nil
  }
}

extension RawSpan {
  fileprivate func deadline(in trees: UnsafePointer<cyc_tree>) -> UInt64? {
    let deadline = unsafe withTreeBytes { unsafe cyc_timed_deadline(trees, $0, $1) }
    return deadline == noDeadline ? nil : deadline
  }
}
