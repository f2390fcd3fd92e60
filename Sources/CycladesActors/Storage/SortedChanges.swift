import CycladesReplication
import CycladesState

/// The keys that were added to a set of sealed rows or removed from it, in order.
///
/// A copy shares the pages until they change. In a page, a row is a 16-bit size, the key, and a byte that
/// is 1 for a removal.
struct SortedChanges: Sendable {
  /// The first 24 bytes of a key, padded with zeros.
  private struct Head: Comparable, Sendable {
    private var words: (UInt64, UInt64, UInt64) = (0, 0, 0)

    init(_ key: RawSpan) {
      func word(at start: Int) -> UInt64 {
        if let whole = key.littleEndianInteger(at: start, as: UInt64.self) {
          return whole.byteSwapped
        }
        return (start..<start + 8).reduce(0) {
          $0 << 8 | UInt64(key.littleEndianInteger(at: $1, as: UInt8.self) ?? 0)
        }
      }
      words = (word(at: 0), word(at: 8), word(at: 16))
    }

    static func == (a: Self, b: Self) -> Bool { a.words == b.words }
    static func < (a: Self, b: Self) -> Bool { a.words < b.words }
  }

  /// None is empty.
  private var pages: [[UInt8]] = []
  /// Of the first key of each page, so that a search seldom has a cache miss in a page that it passes.
  private var heads: [Head] = []
  private(set) var byteCount = 0

  private static var pageBytesMax: Int { 512 }

  private static func keyRange(at row: Int, in page: [UInt8]) -> Range<Int> {
    row + 2..<row + 2 + Int(page.rawSpan.littleEndianInteger(at: row, as: UInt16.self)!)
  }

  /// Keys are short, so a call of `memcmp` would cost more than the words that decide.
  @inline(__always) private static func precedes(_ a: RawSpan, _ b: RawSpan) -> Bool {
    var offset = 0
    while let x = a.littleEndianInteger(at: offset, as: UInt64.self),
      let y = b.littleEndianInteger(at: offset, as: UInt64.self)
    {
      if x != y { return x.byteSwapped < y.byteSwapped }
      offset += 8
    }
    return a.precedes(key: b)
  }

  private func precedes(_ key: RawSpan, page index: Int) -> Bool {
    let page = pages[index]
    return Self.precedes(key, page.rawSpan.extracting(Self.keyRange(at: 0, in: page)))
  }

  private static func head(of page: [UInt8]) -> Head {
    Head(page.rawSpan.extracting(keyRange(at: 0, in: page)))
  }

  /// The only page that may have a key.
  private func page(for key: RawSpan) -> Int {
    var (low, high) = (0, pages.count)
    let head = Head(key)
    while high - low > 1 {
      let middle = (low + high) / 2
      if head == heads[middle] ? precedes(key, page: middle) : head < heads[middle] {
        high = middle
      } else {
        low = middle
      }
    }
    return low
  }

  /// The first row of a page whose key does not precede this one.
  private static func seek(_ key: RawSpan, in page: [UInt8]) -> (row: Int, match: Range<Int>?) {
    var row = 0
    while row < page.count {
      let range = keyRange(at: row, in: page)
      let own = page.rawSpan.extracting(range)
      if !precedes(own, key) { return (row, own.hasSameBytes(as: key) ? range : nil) }
      row = range.upperBound + 1
    }
    return (row, nil)
  }

  /// Additions and removals of a key must alternate, and so cancel out.
  mutating func record(_ key: RawSpan, isRemoval: Bool) {
    if pages.isEmpty {
      pages = [[]]
      heads = [Head(key)]
    }
    let index = page(for: key)
    let (row, match) = Self.seek(key, in: pages[index])
    let size = key.byteCount + 3
    if let match {
      guard (pages[index][match.upperBound] == 1) != isRemoval else { return }
      pages[index].removeSubrange(row..<row + size)
      byteCount -= size
      if pages[index].isEmpty {
        pages.remove(at: index)
        heads.remove(at: index)
      } else if row == 0 {
        heads[index] = Self.head(of: pages[index])
      }
      return
    }
    pages[index].insert(contentsOf: repeatElement(isRemoval ? 1 : 0, count: size), at: row)
    do {
      var bytes = pages[index].mutableSpan
      bytes[row] = UInt8(truncatingIfNeeded: key.byteCount)
      bytes[row + 1] = UInt8(key.byteCount >> 8)
      for offset in 0..<key.byteCount {
        bytes[row + 2 + offset] = key.littleEndianInteger(at: offset, as: UInt8.self)!
      }
    }
    byteCount += size
    if row == 0 { heads[index] = Head(key) }
    if pages[index].count > Self.pageBytesMax { split(index) }
  }

  private mutating func split(_ index: Int) {
    let page = pages[index]
    var row = 0
    while case let next = Self.keyRange(at: row, in: page).upperBound + 1,
      row < page.count / 2, next < page.count
    {
      row = next
    }
    guard row > 0 else { return }
    pages[index] = Array(page[..<row])
    pages.insert(Array(page[row...]), at: index + 1)
    heads.insert(Self.head(of: pages[index + 1]), at: index + 1)
  }

  private static func forEachRow(of page: [UInt8], _ body: (RawSpan, _ isRemoval: Bool) -> Void) {
    var row = 0
    while row < page.count {
      let range = keyRange(at: row, in: page)
      body(page.rawSpan.extracting(range), page[range.upperBound] == 1)
      row = range.upperBound + 1
    }
  }

  func forEach(_ body: (RawSpan, _ isRemoval: Bool) -> Void) {
    for page in pages { Self.forEachRow(of: page, body) }
  }

  /// The first rows of a range in the order of its scan: all, or at least `countMin`.
  func rows(in range: KeyRange, countMin: Int) -> (rows: [RunRange.Row], hasMore: Bool) {
    if pages.isEmpty || range.isEmpty { return ([], false) }
    var indices = page(for: range.lower.rawSpan)..<page(for: range.upper.rawSpan) + 1
    var rows: [RunRange.Row] = []
    var liveCount = 0
    while rows.count < countMin, let index = range.isDescending ? indices.last : indices.first {
      indices = range.isDescending ? indices.dropLast() : indices.dropFirst()
      let page = pages[index]
      var found: [Range<Int>] = []
      var row = 0
      while row < page.count {
        let key = Self.keyRange(at: row, in: page)
        if !Self.precedes(page.rawSpan.extracting(key), range.upper.rawSpan) { break }
        if !Self.precedes(page.rawSpan.extracting(key), range.lower.rawSpan) { found.append(key) }
        row = key.upperBound + 1
      }
      if range.isDescending { found.reverse() }
      for key in found {
        if liveCount == countMin { return (rows, true) }
        let isRemoval = page[key.upperBound] == 1
        rows.append((Array(page[key]), isRemoval))
        if !isRemoval { liveCount += 1 }
      }
    }
    return (rows, !indices.isEmpty)
  }

  /// It may also be true if there are none.
  func hasRows(in range: KeyRange) -> Bool {
    if pages.isEmpty { return false }
    let index = page(for: range.lower.rawSpan)
    guard index == page(for: range.upper.rawSpan) else { return true }
    let page = pages[index]
    let row = Self.seek(range.lower.rawSpan, in: page).row
    return row < page.count
      && page.rawSpan.extracting(Self.keyRange(at: row, in: page)).precedes(
        key: range.upper.rawSpan)
  }
}

// As the rows of all pages, because replicas may have split them differently.
extension SortedChanges: Codable {
  init(from decoder: any Decoder) throws {
    try decoder.singleValueContainer().decode(SmallBytes.self).withBytes { bytes in
      var input = ByteReader(bytes)
      while let size = input.read(UInt16.self) {
        guard let key = input.readSpan(byteCount: Int(size)), let flag = input.read(UInt8.self)
        else { throw FastDecoder.mismatch }
        record(key, isRemoval: flag == 1)
      }
    }
  }

  func encode(to encoder: any Encoder) throws {
    var all: [UInt8] = []
    all.reserveCapacity(byteCount)
    for page in pages { all += page }
    var container = encoder.singleValueContainer()
    try container.encode(SmallBytes(all))
  }
}
