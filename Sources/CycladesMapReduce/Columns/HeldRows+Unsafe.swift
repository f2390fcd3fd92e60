internal import CycladesReplication
internal import CCycladesColumns

/// The rows of one key of a join, in chunks of which all but the last are in a spill file.
@usableFromInline @safe final class HeldRows {
  @exclusivity(unchecked) private var last = unsafe cyc_bytes()
  @safe @exclusivity(unchecked) private var spilled: [Range<Int>] = []
  private var file: SpillFile?

  private static let chunkBytes = 1 << 20

  @usableFromInline init() {}

  deinit { unsafe cyc_bytes_free(&last) }

  @usableFromInline var isEmpty: Bool { unsafe last.length == 0 }
  @usableFromInline var chunkCount: Int { spilled.count + 1 }

  @usableFromInline func removeAll() {
    unsafe last.length = 0
    guard !spilled.isEmpty else { return }
    spilled = []
    file = nil
  }

  func append(_ row: RawSpan, _ memory: TaskMemory) throws {
    if unsafe last.length >= Self.chunkBytes {
      let file = try file ?? memory.store.newFile()
      let offset = try unsafe file.append(
        UnsafeRawBufferPointer(start: last.bytes, count: last.length))
      spilled.append(unsafe offset..<offset + last.length)
      self.file = file
      unsafe last.length = 0
    }
    var length = UInt32(row.byteCount).littleEndian
    unsafe cyc_bytes_append(&last, &length, 4)
    unsafe row.withUnsafeBytes { unsafe cyc_bytes_append(&last, $0.baseAddress, $0.count) }
  }

  @inline(__always) func forEachRow(inChunk index: Int, _ body: (RawSpan) throws -> Void) throws {
    if index < spilled.count, let file {
      let bytes = try file.bytes(at: spilled[index].lowerBound, count: spilled[index].count)
      return try bytes.rawSpan.forEachRecord({ prefixedRecord($0, $1) }, body)
    }
    let bytes = unsafe UnsafeRawBufferPointer(start: last.bytes, count: last.length)
    try unsafe RawSpan(_unsafeBytes: bytes).forEachRecord({ prefixedRecord($0, $1) }, body)
  }
}
