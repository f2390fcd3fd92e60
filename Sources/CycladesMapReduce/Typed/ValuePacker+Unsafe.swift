/// Joins the values of each key into packs, so that the shuffle sorts and merges far fewer pairs.
///
/// A pack has values in input order, as `ValueCodec` writes them.
@safe @usableFromInline struct ValuePacker: ~Copyable {
  @usableFromInline struct Entry {
    /// The number of the key.
    @usableFromInline var key: UInt32
    @usableFromInline var byteCount: UInt32

    @inlinable init(key: UInt32, byteCount: UInt32) {
      (self.key, self.byteCount) = (key, byteCount)
    }
  }

  @usableFromInline var values: ByteWriter
  /// Where the last complete value ends.
  @usableFromInline var end = 0
  /// One for each value.
  @usableFromInline let entries: UnsafeMutablePointer<Entry>
  @usableFromInline var count = 0
  /// 0 if the values have different sizes.
  private let valueBytes: Int
  private let memory: HeldMemory

  /// How many values may be added between two questions for `isFull`.
  @inlinable static var stride: Int { 256 }
  /// More would no longer be sorted within the processor's cache.
  @inlinable static var bytesMax: Int { 3 << 20 }
  /// A merge holds a block of each run, so a pack must fit into one.
  static let packBytes = 8 << 10

  @usableFromInline init(valueBytes: Int, _ work: MapWork) throws {
    self.valueBytes = valueBytes
    memory = try work.task.heldMemory()
    values = ByteWriter(memory.values)
    unsafe entries = memory.entries.start.assumingMemoryBound(to: Entry.self)
  }

  /// The entries stay within the part of their region that is always ready.
  @inlinable var isFull: Bool { end >= Self.bytesMax || count >= (1 << 18) - 2 * Self.stride }

  /// Ends the value that was appended.
  @inlinable @inline(__always) mutating func commit(key: UInt32) {
    unsafe entries[count] = Entry(
      key: key, byteCount: UInt32(truncatingIfNeeded: values.used &- end))
    end = values.used
    count &+= 1
  }

  @usableFromInline mutating func flush(_ table: AggregationTable, into pairs: inout PairWriter)
    throws
  {
    guard count > 0 else { return }
    guard memory.sorted.ensure(end) else { throw outOfMemory(end) }
    var start = 0
    for (key, end) in sort(keyCount: table.count).enumerated() {
      while start < end {
        let length = try packLength(from: start, to: end)
        let first = unsafe memory.sorted.start + start
        let pack = unsafe RawSpan(_unsafeStart: first, byteCount: length)
        table.withKey(ofEntry: key) { pairs.add($0, pack) }
        start += length
      }
    }
    values.removeAll()
    end = 0
    count = 0
  }

  /// A counting sort by key. Returns where the values of each key end.
  private func sort(keyCount: Int) -> [Int] {
    var ends = [Int](repeating: 0, count: keyCount)
    let (entries, count) = unsafe (entries, count)
    let target = unsafe memory.sorted.start
    var source = unsafe UnsafeRawPointer(values.start)
    unsafe ends.withUnsafeMutableBufferPointer { ends in
      for index in 0..<count {
        unsafe ends[Int(entries[index].key)] &+= Int(entries[index].byteCount)
      }
      var next = 0
      for key in 0..<keyCount { unsafe (ends[key], next) = unsafe (next, next &+ ends[key]) }
      for index in 0..<count {
        let (key, size) = unsafe (Int(entries[index].key), Int(entries[index].byteCount))
        unsafe (target + ends[key]).copyShort(from: source, byteCount: size)
        unsafe source += size
        unsafe ends[key] &+= size
      }
    }
    return ends
  }

  private func packLength(from start: Int, to end: Int) throws -> Int {
    guard end - start > Self.packBytes else { return end - start }
    guard valueBytes == 0 else { return max(1, Self.packBytes / valueBytes) * valueBytes }
    var rest = unsafe PackReader(memory.sorted.start + start, count: end - start)
    while end - start - rest.count < Self.packBytes { _ = try rest.counted() }
    return end - start - rest.count
  }
}

extension UnsafeMutableRawPointer {
  /// Copies up to 32 bytes as two pieces that overlap, which saves a call.
  @inline(__always) fileprivate func copyShort(from source: UnsafeRawPointer, byteCount: Int) {
    @inline(__always) func copy<Piece: BitwiseCopyable>(_ type: Piece.Type) {
      let last = byteCount &- MemoryLayout<Piece>.size
      unsafe storeBytes(of: source.loadUnaligned(as: type), as: type)
      unsafe (self + last).storeBytes(of: (source + last).loadUnaligned(as: type), as: type)
    }
    switch byteCount {
    case 4..<8: copy(UInt32.self)
    case 8..<16: copy(UInt64.self)
    case 16...32: copy(SIMD2<UInt64>.self)
    default: unsafe copyMemory(from: source, byteCount: byteCount)
    }
  }
}
