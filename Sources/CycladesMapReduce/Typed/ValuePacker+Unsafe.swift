internal import CCycladesColumns

/// Joins the values of each key into packs, so that the shuffle sorts and merges far fewer pairs.
///
/// A pack has values in input order. Unless they all have one size, each begins with its own as 32
/// bits.
@safe @usableFromInline final class ValuePacker {
  private struct Entry {
    var key: UInt32
    var byteCount: UInt32
  }

  /// 0 if the values have different sizes.
  private let valueBytes: Int
  @exclusivity(unchecked) private var values = unsafe cyc_bytes()
  @safe @exclusivity(unchecked) private var entries: [Entry] = []
  /// The bytes of each key's values.
  @safe @exclusivity(unchecked) private var sizes: [Int] = []
  @exclusivity(unchecked) private var sorted = unsafe cyc_bytes()

  /// A merge holds a block of each run, so a pack must fit into one.
  private static let packBytes = 8 << 10

  @usableFromInline init(valueBytes: Int) { self.valueBytes = valueBytes }

  deinit {
    unsafe cyc_bytes_free(&values)
    unsafe cyc_bytes_free(&sorted)
  }

  /// More would no longer be sorted within the processor's cache.
  @usableFromInline var isFull: Bool { unsafe values.length + 8 * entries.count > 4 << 20 }

  /// Takes the first `count` pairs of the table's batch.
  @usableFromInline func add(_ count: Int, _ table: AggregationTable) {
    guard table.locate(count) != nil else { return }
    let memory = table.memory
    var total = 0
    for index in 0..<count {
      let (place, byteCount) = unsafe (
        memory.places[index].unsafelyUnwrapped, memory.valueLengths[index]
      )
      if unsafe place.pointee == 0 {
        sizes.append(0)
        unsafe place.pointee = UInt64(sizes.count)
      }
      let key = unsafe UInt32(truncatingIfNeeded: place.pointee &- 1)
      entries.append(Entry(key: key, byteCount: byteCount))
      sizes[Int(key)] &+= Int(byteCount)
      total &+= Int(byteCount)
    }
    unsafe cyc_bytes_append(&values, memory.valueRegion.start, total)
  }

  @usableFromInline func flush(_ table: AggregationTable, into pairs: inout PairWriter) {
    guard !entries.isEmpty else { return }
    sort()
    var start = 0
    for (key, end) in sizes.enumerated() {
      while start < end {
        let length = packLength(from: start, to: end)
        let first = unsafe sorted.bytes + start
        let pack = unsafe RawSpan(_unsafeStart: first, byteCount: length)
        table.withKey(ofEntry: key) { pairs.add($0, pack) }
        start += length
      }
    }
    unsafe values.length = 0
    entries.removeAll(keepingCapacity: true)
    sizes.removeAll(keepingCapacity: true)
  }

  /// A counting sort by key, after which `sizes` has the end of each key's values.
  private func sort() {
    unsafe sorted.length = 0
    unsafe cyc_bytes_reserve(&sorted, values.length)
    var next = 0
    for key in sizes.indices { (sizes[key], next) = (next, next + sizes[key]) }
    let target = unsafe UnsafeMutableRawPointer(sorted.bytes.unsafelyUnwrapped)
    var source = unsafe UnsafeRawPointer(values.bytes.unsafelyUnwrapped)
    unsafe sizes.withUnsafeMutableBufferPointer { ends in
      for entry in entries {
        let (place, count) = unsafe (target + ends[Int(entry.key)], Int(entry.byteCount))
        if count == 8 {
          unsafe place.storeBytes(of: source.loadUnaligned(as: UInt64.self), as: UInt64.self)
        } else {
          unsafe place.copyMemory(from: source, byteCount: count)
        }
        unsafe source += count
        unsafe ends[Int(entry.key)] &+= count
      }
    }
  }

  private func packLength(from start: Int, to end: Int) -> Int {
    guard end - start > Self.packBytes else { return end - start }
    guard valueBytes == 0 else { return Self.packBytes / valueBytes * valueBytes }
    var length = 0
    while length < Self.packBytes {
      length +=
        unsafe 4
        + Int(UnsafeRawPointer(sorted.bytes + start + length).loadUnaligned(as: UInt32.self))
    }
    return length
  }
}
