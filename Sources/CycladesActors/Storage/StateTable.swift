import CycladesState

/// The states of one type's actors, by key.
///
/// It grows by linear hashing, one page at a time. A copy shares the pages until they change.
struct StateTable: Sendable {
  private var pages = [StatePage()]
  private(set) var count = 0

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

  func state(of key: RawSpan) -> StoredState? {
    let (_, page, row) = find(key)
    return row.map { pages[page].state(at: $0) }
  }

  /// Passes the key's row to `change`, after adding it if it is missing.
  mutating func update(_ key: RawSpan, _ change: (inout StatePage, Int) -> Void) {
    let (hash, page, row) = find(key)
    if let row { return change(&pages[page], row) }
    let added = pages[page].addRow(key, hash: hash)
    change(&pages[page], added)
    count += 1
    if count > Self.rowsPerPage * pages.count { split() }
  }

  mutating func remove(_ key: RawSpan) {
    guard case (_, let page, let row?) = find(key) else { return }
    pages[page].removeRow(row)
    count -= 1
  }

  private mutating func split() {
    let old = exchange(&pages[pages.count - round], with: StatePage())
    pages.append(StatePage())
    old.forEachRow { row, hash in pages[page(of: hash)].addRow(row, of: old) }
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
      key.withBytes {
        update($0) { page, row in
          guard state.collections.isEmpty else { return page.updateState(at: row) { $0 = state } }
          state.bytes.withBytes { page.setState(at: row, to: $0) }
        }
      }
    }
    try input.end()
  }
}
