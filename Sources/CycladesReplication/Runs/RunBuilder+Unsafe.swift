internal import CCycladesRuns

/// Turns ascending rows into a run.
@safe final class RunBuilder {
  private let builder: OpaquePointer
  private var info: RunInfo
  private var emittedCount = 0

  init(_ info: RunInfo, rowCountMax: Int) {
    self.info = info
    unsafe builder = cyc_run_builder_create(info.salt, RunFormat.blockBytes, UInt64(rowCountMax))
  }

  deinit { unsafe cyc_run_builder_destroy(builder) }

  func add(_ key: RawSpan, _ kind: RowKind, _ value: RawSpan) {
    let isAdded = unsafe cyc_run_row.with(key, kind, value) {
      unsafe cyc_run_builder_add(builder, &$0)
    }
    precondition(isAdded, "the keys of a run ascend")
  }

  private func withOutput<Value>(_ body: (RawSpan) throws -> Value) rethrows -> Value {
    var start: UnsafePointer<UInt8>?
    let count = unsafe cyc_run_builder_output(builder, &start)
    let bytes = unsafe UnsafeRawBufferPointer(start: start, count: count)
    return try unsafe body(RawSpan(_unsafeBytes: bytes))
  }

  /// Passes the parts that are complete.
  func emitParts(of byteCount: Int, to sink: ([UInt8]) throws -> Void) rethrows {
    while withOutput({ $0.byteCount }) >= byteCount {
      try sink(withOutput { [UInt8](copying: $0.extracting(first: byteCount)) })
      unsafe cyc_run_builder_consume(builder, byteCount)
      emittedCount += byteCount
    }
  }

  /// Ends the run. `rest` is what was not emitted.
  func finish() -> (info: RunInfo, index: RunIndex, rest: [UInt8], digest: UInt64) {
    info.indexOffset = Int(unsafe cyc_run_builder_finish(builder))
    let rest = withOutput { [UInt8](copying: $0) }
    info.byteCount = emittedCount + rest.count
    let index = RunIndex(
      rest.rawSpan.extracting(droppingFirst: info.indexOffset - emittedCount), of: info)!
    return (info, index, rest, unsafe cyc_run_builder_digest(builder))
  }
}

/// Rows in any order, each with its own key, from which a run is made.
package struct RowBuffer {
  private var bytes: [UInt8] = []
  private var offsets: [UInt64] = []

  package init(byteCountEstimate: Int) { bytes.reserveCapacity(byteCountEstimate) }

  package mutating func add(_ key: RawSpan, _ kind: RowKind, _ value: RawSpan) {
    offsets.append(UInt64(bytes.count))
    unsafe withUnsafeTemporaryAllocation(of: UInt8.self, capacity: CYC_RUN_HEADER_MAX) { header in
      let count = unsafe cyc_run_row.with(key, kind, value) {
        unsafe cyc_run_row_header(&$0, header.baseAddress)
      }
      unsafe bytes.append(contentsOf: UnsafeBufferPointer(start: header.baseAddress, count: count))
    }
    bytes.append(copying: key)
    bytes.append(copying: value)
  }

  /// Equal for equal rows.
  package var digest: UInt64 {
    build(RunInfo(first: 1, last: 1, chain: 0, time: 0, compacts: false)).finish().digest
  }

  func build(_ info: RunInfo) -> RunBuilder {
    let builder = RunBuilder(info, rowCountMax: offsets.count)
    var sorted = offsets
    unsafe bytes.withUnsafeBufferPointer { bytes in
      unsafe cyc_run_sort(bytes.baseAddress, bytes.count, &sorted, offsets.count)
      for offset in sorted {
        var position = Int(offset)
        var row = unsafe cyc_run_row()
        _ = unsafe cyc_run_row_next(bytes.baseAddress, bytes.count, &position, &row)
        let kind = unsafe row.rowKind
        unsafe row.withSpans { builder.add($0, kind, $1) }
      }
    }
    return builder
  }
}
