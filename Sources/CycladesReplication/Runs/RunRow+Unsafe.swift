internal import CCycladesRuns

/// What a row says of its key.
package enum RowKind: Equatable, Sendable {
  case value
  /// A value that merges drop after a log time.
  case expiring(deadline: UInt64)
  case tombstone
  /// Changes to an older row. Those of several rows are joined, the oldest first.
  case deltas
}

extension cyc_run_row {
  var rowKind: RowKind {
    switch Int(unsafe kind) {
    case CYC_RUN_TOMBSTONE: .tombstone
    case CYC_RUN_DELTA: .deltas
    case CYC_RUN_EXPIRING: .expiring(deadline: unsafe deadline)
    default: .value
    }
  }

  func withSpans<Value>(_ body: (_ key: RawSpan, _ value: RawSpan) throws -> Value) rethrows
    -> Value
  {
    let key = unsafe UnsafeRawBufferPointer(start: self.key, count: key_size)
    let value = unsafe UnsafeRawBufferPointer(start: self.value, count: value_size)
    return try unsafe body(RawSpan(_unsafeBytes: key), RawSpan(_unsafeBytes: value))
  }

  static func with<Value>(
    _ key: RawSpan, _ kind: RowKind, _ value: RawSpan, _ body: (inout cyc_run_row) -> Value
  ) -> Value {
    unsafe key.withUnsafeBytes { key in
      unsafe value.withUnsafeBytes { value in
        var row = unsafe cyc_run_row(
          key: key.baseAddress?.assumingMemoryBound(to: UInt8.self),
          value: value.baseAddress?.assumingMemoryBound(to: UInt8.self), key_size: key.count,
          value_size: value.count, deadline: .max, kind: UInt8(CYC_RUN_VALUE))
        switch kind {
        case .value: break
        case .tombstone: unsafe row.kind = UInt8(CYC_RUN_TOMBSTONE)
        case .deltas: unsafe row.kind = UInt8(CYC_RUN_DELTA)
        case .expiring(let deadline):
          unsafe row.kind = UInt8(CYC_RUN_EXPIRING)
          unsafe row.deadline = deadline
        }
        return unsafe body(&row)
      }
    }
  }
}

extension RawSpan {
  /// Compares keys as runs sort them.
  package func precedes(key other: RawSpan) -> Bool {
    unsafe withUnsafeBytes { own in
      unsafe other.withUnsafeBytes {
        unsafe cyc_run_compare(own.baseAddress, own.count, $0.baseAddress, $0.count) < 0
      }
    }
  }
}

enum RunBlock {
  /// Passes the keys from `lower` on that precede `upper`; false if the block is damaged.
  static func forEachKey(
    from lower: [UInt8], before upper: [UInt8], in block: RawSpan, at offset: Int, of info: RunInfo,
    _ body: (RawSpan, RowKind) -> Void
  ) -> Bool {
    unsafe block.withUnsafeBytes { block in
      let rows = unsafe block.baseAddress?.assumingMemoryBound(to: UInt8.self)
      let size = unsafe cyc_run_block_open(rows, block.count, UInt64(offset), info.salt)
      var position = unsafe cyc_run_row_seek(rows, size, lower, lower.count)
      var row = unsafe cyc_run_row()
      while unsafe cyc_run_row_next(rows, size, &position, &row),
        unsafe cyc_run_compare(row.key, row.key_size, upper, upper.count) < 0
      {
        let kind = unsafe row.rowKind
        unsafe row.withSpans { key, _ in body(key, kind) }
      }
      return size > 0
    }
  }

  typealias CopiedRow = (key: [UInt8], kind: RowKind, value: [UInt8])

  /// `nil` if the block is damaged.
  static func rows(in block: RawSpan, at offset: Int, of info: RunInfo) -> [CopiedRow]? {
    unsafe block.withUnsafeBytes { block in
      let start = unsafe block.baseAddress?.assumingMemoryBound(to: UInt8.self)
      let size = unsafe cyc_run_block_open(start, block.count, UInt64(offset), info.salt)
      var (rows, position) = ([CopiedRow](), 0)
      var row = unsafe cyc_run_row()
      while unsafe cyc_run_row_next(start, size, &position, &row) {
        let kind = unsafe row.rowKind
        unsafe row.withSpans { rows.append(([UInt8](copying: $0), kind, [UInt8](copying: $1))) }
      }
      return size > 0 ? rows : nil
    }
  }

  /// Passes the row of a key, if the block has one; false if the block is damaged.
  static func find(
    _ key: [UInt8], in block: RawSpan, at offset: Int, of info: RunInfo,
    _ body: (RowKind, RawSpan) -> Void
  ) -> Bool {
    unsafe block.withUnsafeBytes { block in
      let rows = unsafe block.baseAddress?.assumingMemoryBound(to: UInt8.self)
      let size = unsafe cyc_run_block_open(rows, block.count, UInt64(offset), info.salt)
      var position = unsafe cyc_run_row_seek(rows, size, key, key.count)
      var row = unsafe cyc_run_row()
      if unsafe cyc_run_row_next(rows, size, &position, &row),
        unsafe cyc_run_compare(row.key, row.key_size, key, key.count) == 0
      {
        let kind = unsafe row.rowKind
        unsafe row.withSpans { body(kind, $1) }
      }
      return size > 0
    }
  }
}
