internal import CCycladesShuffle

/// The C core's aggregation table: one entry per distinct key, values folded in place.
@usableFromInline @safe final class AggregationTable {
  /// The bound on each memory area of a table.
  static let limit = 4 << 30

  @usableFromInline let memory: PairMemory
  let valueWords: Int
  private let raw: OpaquePointer
  /// The first failure. Later pairs are dropped.
  private(set) var failure: MapReduceError?

  init(valueWords: Int, memory: PairMemory) throws {
    guard let raw = unsafe cyc_shuffle_table_create(UInt32(valueWords), AggregationTable.limit)
    else { throw outOfMemory(AggregationTable.limit) }
    unsafe self.raw = raw
    self.memory = memory
    self.valueWords = valueWords
  }

  deinit { unsafe cyc_shuffle_table_destroy(raw) }

  @usableFromInline var count: Int { unsafe cyc_shuffle_table_count(raw) }
  /// The memory in use, plus the memory needed to arrange the entries.
  @usableFromInline var byteCount: Int { unsafe cyc_shuffle_table_bytes(raw) + count * 32 }
  /// Pairs that were looked up since the table was empty.
  private(set) var pairCount = 0

  /// Forgets the entries and keeps the memory.
  @usableFromInline func reset() {
    unsafe cyc_shuffle_table_reset(raw)
    pairCount = 0
  }

  /// Finds or adds the first `count` keys of the batch and sets `memory.places`. Bit i of the
  /// result tells that key i is new and its value zero. Nil when memory ran out.
  @usableFromInline func locate(_ count: Int) -> UInt64? {
    guard failure == nil else { return nil }
    pairCount += count
    var fresh: UInt64 = 0
    let result = unsafe cyc_shuffle_table_locate(
      raw, memory.keys, memory.lengths, UInt32(count), memory.places, &fresh)
    guard result == 0 else {
      failure = MapReduceError(
        .memory, "the keys of one task do not fit in memory; increase --partitions")
      return nil
    }
    return fresh
  }

  /// Gives a key, which has slack, a number as its value.
  @usableFromInline func set(_ key: RawSpan, number: Int) throws {
    unsafe key.withUnsafeBytes {
      unsafe memory.keys[0] = $0.baseAddress?.assumingMemoryBound(to: UInt8.self)
    }
    unsafe memory.lengths[0] = UInt32(key.byteCount)
    if locate(1) == nil, let failure { throw failure }
    unsafe memory.places[0]?.pointee = UInt64(number)
  }

  /// The number of a key, or 0.
  @usableFromInline func number(of key: borrowing ByteWriter) -> Int {
    unsafe memory.keys[0] = UnsafePointer(key.start.assumingMemoryBound(to: UInt8.self))
    unsafe memory.lengths[0] = UInt32(key.used)
    unsafe cyc_shuffle_table_find(raw, memory.keys, memory.lengths, 1, memory.places, nil)
    return unsafe Int(memory.places[0]?.pointee ?? 0)
  }

  /// Calls `body` with the key that was the `index`th to be added.
  @usableFromInline func withKey(ofEntry index: Int, _ body: (RawSpan) -> Void) {
    let entry = unsafe cyc_shuffle_table_entry(raw, index)
    unsafe body(
      RawSpan(_unsafeStart: entry.key.unsafelyUnwrapped, byteCount: Int(entry.key_length)))
  }

  /// Orders the entries by partition, and by key when `sorted`.
  func arrange(_ partitioner: Partitioner, sorted: Bool) throws -> Arrangement {
    try unsafe Arrangement(partitions: partitioner.count) { counts, bytes in
      unsafe cyc_shuffle_table_arrange(raw, partitioner.raw, sorted ? 1 : 0, counts, bytes)
    }
  }

  /// Puts up to 64 arranged entries from number `from` into the batch. Returns how many.
  func read(from: Int) -> Int {
    unsafe withUnsafeTemporaryAllocation(
      of: cyc_shuffle_record.self, capacity: PairMemory.capacity
    ) { records in
      let count = unsafe Int(
        cyc_shuffle_table_read(raw, UInt64(from), records.baseAddress, UInt32(records.count)))
      for index in 0..<count {
        unsafe memory.keys[index] = records[index].key
        unsafe memory.lengths[index] = records[index].key_length
        let value = unsafe UnsafeMutableRawPointer(mutating: records[index].value)
        unsafe memory.places[index] = value?.assumingMemoryBound(to: UInt64.self)
      }
      return count
    }
  }
}

extension AggregationTable: RecordSource {
  func write(_ range: Range<Int>, to out: UnsafeMutableRawPointer, capacity: Int) -> WrittenRecords
  {
    var used = 0
    let count = unsafe cyc_shuffle_table_write(
      raw, UInt64(range.lowerBound), UInt64(range.upperBound),
      out.assumingMemoryBound(to: UInt8.self), capacity, &used)
    return WrittenRecords(count: Int(count), byteCount: used)
  }

  func byteCount(ofRecord index: Int) -> Int {
    unsafe cyc_shuffle_table_size(raw, UInt64(index))
  }
}
