internal import CCycladesShuffle
internal import Glibc

/// The table of a join that is small enough for each map task to hold. The driver reads it, and all tasks get
/// its pairs.
@usableFromInline struct SmallTable {
  /// The pairs in the order of their keys, as the records of a block, and then `side`.
  let broadcast: [UInt8]

  /// The index of the table.
  @usableFromInline var side: Int { Int(broadcast[broadcast.count - 1]) }

  /// Nil for a join without a small table.
  init?(_ broadcast: [UInt8]) {
    guard !broadcast.isEmpty else { return nil }
    self.broadcast = broadcast
  }

  /// Reads the smaller table, with the mapper that `makeMapper` gives for its side. Nil if its files or its pairs
  /// are too large, or if it has faults, which its own map tasks then report.
  init?(
    _ setup: JobSetup, _ files: [InputFile], memoryBytes: Int, of code: JobCode,
    makeMapper: (_ side: Int, MapContext) throws -> (any SplitMapper)?
  ) throws {
    let sides = setup.tables.map { table in
      InputSplit(segments: files.filter { table.sources.contains($0.source) }.map(\.segment))
    }
    let small = sides[0].byteCount < sides[1].byteCount ? 0 : 1
    // Every map task builds the hash table again, so it must be small beside a split too.
    let limit = min(memoryBytes / 16, 16 << 20)
    guard sides[small].byteCount <= min(limit, sides[1 - small].byteCount / 4) else { return nil }
    let context = try MapContext(
      sampling: code, InputAccess(encoding: setup.encoding), windowBytes: 512 << 10)
    guard let mapper = try makeMapper(small, context), let log = context.work.log else {
      return nil
    }
    mapper.begin(sides[small])
    while log.byteCount <= limit, let hasMore = try? mapper.step() {
      guard !hasMore else { continue }
      broadcast = try log.sortedRecords() + [UInt8(small)]
      return
    }
    return nil
  }

  /// A key has slack.
  @usableFromInline func forEachRow(
    _ body: (_ key: RawSpan, _ value: RawSpan, _ isNewKey: Bool) throws -> Void
  ) throws {
    let padded = broadcast + repeatElement(0, count: ByteWriter.slack)
    try unsafe padded.withUnsafeBufferPointer { bytes in
      var (record, last, offset) = unsafe (cyc_shuffle_record(), cyc_shuffle_record(), 0)
      while offset < broadcast.count - 1 {
        guard
          unsafe cyc_shuffle_block_read(
            bytes.baseAddress, broadcast.count - 1, &offset, 0, &record, 1) == 1
        else { throw MapReduceError(.protocolViolation, "the small table of a join is malformed") }
        let length = unsafe Int(record.key_length)
        let isNew =
          unsafe last.key == nil || Int(last.key_length) != length
          || memcmp(last.key, record.key, length) != 0
        try unsafe body(
          RawSpan(_unsafeStart: record.key.unsafelyUnwrapped, byteCount: length),
          RawSpan(
            _unsafeStart: record.value.unsafelyUnwrapped, byteCount: Int(record.value_length)),
          isNew)
        unsafe last = record
      }
    }
  }
}
