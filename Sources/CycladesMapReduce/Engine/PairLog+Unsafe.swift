internal import CCycladesShuffle

/// The C core's log: every pair in order of arrival.
@usableFromInline @safe final class PairLog {
  /// The bound on the bytes of its records.
  static let limit = 2 << 30
  static let full = MapReduceError(
    .memory, "the pairs of one map task do not fit in memory; decrease --split")

  let memory: PairMemory
  let raw: OpaquePointer
  let valueBytes: Int
  /// Where keys go; set for each task.
  var partitioner: Partitioner
  private(set) var failure: MapReduceError?

  /// `valueBytes` is 0 when values have a length each.
  init(valueBytes: Int, partitioner: Partitioner, memory: PairMemory) throws {
    guard let raw = unsafe cyc_shuffle_log_create(UInt32(valueBytes), PairLog.limit) else {
      throw outOfMemory(PairLog.limit)
    }
    unsafe self.raw = raw
    self.valueBytes = valueBytes
    self.partitioner = partitioner
    self.memory = memory
  }

  deinit { unsafe cyc_shuffle_log_destroy(raw) }

  var count: Int { unsafe cyc_shuffle_log_count(raw) }
  /// The memory in use, plus the memory needed to sort the pairs.
  var byteCount: Int { unsafe cyc_shuffle_log_bytes(raw) + count * 32 }
  func reset() { unsafe cyc_shuffle_log_reset(raw) }

  /// Appends the first `count` pairs of the batch.
  @usableFromInline func append(_ count: Int) {
    guard failure == nil else { return }
    let result = unsafe cyc_shuffle_log_append(
      raw, partitioner.raw, memory.keys, memory.lengths, UInt32(count),
      memory.valueRegion.start.assumingMemoryBound(to: UInt8.self), memory.valueLengths)
    if result != 0 { failure = Self.full }
  }

  /// Orders the pairs by partition, and by key when `sorted`.
  func arrange(sorted: Bool) throws -> Arrangement {
    try unsafe Arrangement(partitions: partitioner.count) { counts, bytes in
      unsafe cyc_shuffle_log_arrange(
        raw, UInt32(partitioner.count), sorted ? 1 : 0, counts, bytes)
    }
  }
}

extension PairLog {
  /// Calls `body` with some arranged pairs from number `first` on, and returns how many.
  func withRecords(from first: Int, scratch: Region, _ body: (RawSpan, RawSpan) -> Void) throws
    -> Int
  {
    let capacity = max(64 << 10, byteCount(ofRecord: first))
    guard scratch.ensure(capacity + ByteWriter.slack) else { throw outOfMemory(capacity) }
    let written = unsafe write(first..<count, to: scratch.start, capacity: capacity)
    let start = unsafe scratch.start.assumingMemoryBound(to: UInt8.self)
    var (record, offset) = unsafe (cyc_shuffle_record(), 0)
    while unsafe cyc_shuffle_block_read(
      start, written.byteCount, &offset, UInt32(valueBytes), &record, 1) > 0
    {
      unsafe body(
        RawSpan(_unsafeStart: record.key.unsafelyUnwrapped, byteCount: Int(record.key_length)),
        RawSpan(_unsafeStart: record.value.unsafelyUnwrapped, byteCount: Int(record.value_length)))
    }
    return written.count
  }

  /// All pairs in the order of their keys, as the records of a block.
  func sortedRecords() throws -> [UInt8] {
    let size = Int(try arrange(sorted: true).byteCounts[0])
    return unsafe [UInt8](unsafeUninitializedCapacity: size + ByteWriter.slack) {
      $1 = unsafe write(0..<count, to: $0.baseAddress.unsafelyUnwrapped, capacity: size).byteCount
    }
  }

  /// Returns `count` sorted keys that divide the logged pairs into equal shares.
  ///
  /// Long keys are truncated, which still gives valid boundaries. If the log is empty, so are the
  /// keys. For secondary sort, `groupLength` cuts each key to its group prefix, so that no group is
  /// divided.
  func sortedKeys(at count: Int, groupLength: ((RawSpan) -> Int)?) throws -> [[UInt8]] {
    _ = try arrange(sorted: true)
    guard self.count > 0 else { return Array(repeating: [], count: count) }
    var keys: [[UInt8]] = []
    for index in 1...count {
      let place = self.count * index / (count + 1)
      let size = byteCount(ofRecord: place)
      var record = unsafe cyc_shuffle_record()
      let key = unsafe withUnsafeTemporaryAllocation(byteCount: size + 16, alignment: 8) { room in
        let start = unsafe room.baseAddress?.assumingMemoryBound(to: UInt8.self)
        var (used, offset) = (0, 0)
        unsafe cyc_shuffle_log_write(raw, UInt64(place), UInt64(place) + 1, start, size, &used)
        unsafe cyc_shuffle_block_read(start, used, &offset, UInt32(valueBytes), &record, 1)
        let whole = unsafe UnsafeRawBufferPointer(
          start: record.key, count: Int(record.key_length))
        let length = unsafe groupLength?(RawSpan(_unsafeBytes: whole)) ?? whole.count
        return unsafe [UInt8](whole.prefix(min(4096, length)))
      }
      if key != keys.last { keys.append(key) }
    }
    // With fewer distinct keys than parts, repeat the last boundary. The extra parts stay empty.
    while let last = keys.last, keys.count < count { keys.append(last) }
    return keys
  }
}

extension PairLog: RecordSource {
  func write(_ range: Range<Int>, to out: UnsafeMutableRawPointer, capacity: Int) -> WrittenRecords
  {
    var used = 0
    let count = unsafe cyc_shuffle_log_write(
      raw, UInt64(range.lowerBound), UInt64(range.upperBound),
      out.assumingMemoryBound(to: UInt8.self), capacity, &used)
    return WrittenRecords(count: Int(count), byteCount: used)
  }

  func byteCount(ofRecord index: Int) -> Int { unsafe cyc_shuffle_log_size(raw, UInt64(index)) }
}
