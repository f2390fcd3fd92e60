import CycladesState

/// The states of one type's actors, by key.
///
/// It grows by linear hashing, one page at a time. A copy shares the pages until they change.
struct StateTable: Sendable {
  private var pages = [StatePage()]
  private(set) var count = 0
  /// Of the keys and states.
  private(set) var byteCount = 0
  /// Tells its `KeyCursor`s from those of other replicas, which hash differently. All values have
  /// the same encoded size, so that simulations repeat.
  private let identity = UInt64.random(in: 1 << 63 ... .max)

  private static var rowsPerPage: Int { 8 }

  /// The largest power of two that is not above the number of pages.
  private var round: Int { 1 << (Int.bitWidth - 1 - pages.count.leadingZeroBitCount) }

  private func page(of hash: UInt32) -> Int {
    let page = Int(hash) & (2 * round - 1)
    return page < pages.count ? page : page - round
  }

  private func find(_ key: RawSpan) -> (hash: UInt32, page: Int, row: Int?) {
    let hash = UInt32(truncatingIfNeeded: key.seededHash)
    let page = page(of: hash)
    return (hash, page, pages[page].row(of: key, hash: hash))
  }

  func contains(_ key: RawSpan) -> Bool { find(key).row != nil }

  func state(of key: RawSpan) -> StoredState? {
    let (_, page, row) = find(key)
    return row.map { pages[page].state(at: $0) }
  }

  /// Passes the key's row to `change`, after adding it if it is missing.
  mutating func update(_ key: RawSpan, _ change: (inout StatePage, Int) -> Void) {
    let (hash, page, row) = find(key)
    if let row {
      byteCount -= pages[page].byteCount(at: row)
      change(&pages[page], row)
      byteCount += pages[page].byteCount(at: row)
      return
    }
    let added = pages[page].addRow(key, hash: hash)
    change(&pages[page], added)
    byteCount += pages[page].byteCount(at: added)
    count += 1
    if count > Self.rowsPerPage * pages.count { split() }
  }

  mutating func set(_ state: StoredState, of key: RawSpan) {
    update(key) { page, row in
      guard state.collections.isEmpty else { return page.updateState(at: row) { $0 = state } }
      state.bytes.withBytes { page.setState(at: row, to: $0) }
    }
  }

  /// In no particular order.
  func forEachState(_ body: (_ key: SmallBytes, StoredState) throws -> Void) rethrows {
    for page in pages {
      try page.forEachRow { row, _ in
        try body(page.withKey(at: row) { SmallBytes(copying: $0) }, page.state(at: row))
      }
    }
  }

  mutating func remove(_ key: RawSpan) {
    guard case (_, let page, let row?) = find(key) else { return }
    byteCount -= pages[page].byteCount(at: row)
    pages[page].removeRow(row)
    count -= 1
  }

  private mutating func split() {
    let old = exchange(&pages[pages.count - round], with: StatePage())
    pages.append(StatePage())
    old.forEachRow { row, hash in pages[page(of: hash)].addRow(row, of: old) }
  }
}

extension StateTable {
  /// Scans in the order of the reversed hash bits, as Redis' `SCAN` does, so a split neither hides
  /// nor repeats a key. The cursor of another replica starts over.
  func keys(from cursor: KeyCursor?, bytesTarget: Int = KeyPage.bytesTarget) -> KeyPage {
    var hash = cursor?.table == identity ? cursor!.hash : 0
    var keys: [String] = []
    var room = bytesTarget
    while room > 0 {
      let page = page(of: hash)
      room -= KeyPage.overhead
      pages[page].forEachRow { row, _ in
        let key = pages[page].withKey(at: row) { [UInt8](copying: $0) }
        keys.append(String(decoding: key, as: UTF8.self))
        room -= KeyPage.overhead + key.count
      }
      let isSplit = page < pages.count - round || page >= round
      var bit = UInt32(isSplit ? round : round / 2)
      while hash & bit != 0 {
        hash ^= bit
        bit >>= 1
      }
      if bit == 0 { return KeyPage(keys: keys) }
      hash |= bit
    }
    return KeyPage(keys: keys, next: KeyCursor(table: identity, hash: hash))
  }
}

// In a snapshot: a record with a field for each key.
extension StateTable {
  func write(to output: inout FastEncoder) throws {
    try output.expect(byteCountMin: count)
    var rows: [(page: Int32, row: Int32)] = []
    rows.reserveCapacity(count)
    for page in pages.indices {
      pages[page].forEachRow { row, _ in rows.append((Int32(page), Int32(row))) }
    }
    try output.encodeSorted(rows, as: .record, itemCount: count) { place, _, output in
      pages[Int(place.page)].withKey(at: Int(place.row)) { output.append($0) }
    } value: { place, _, output in
      try pages[Int(place.page)].writeState(at: Int(place.row), to: &output)
    }
  }

  init(from input: inout FastDecoder) throws {
    for _ in 0..<(try input.beginRecord()) {
      let key = try input.read(byteCount: input.readCount()) { SmallBytes(copying: $0) }
      let state = try StoredState(from: &input)
      key.withBytes { set(state, of: $0) }
    }
    try input.end()
  }
}
