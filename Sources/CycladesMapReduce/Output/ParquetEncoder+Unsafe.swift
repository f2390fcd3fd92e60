internal import CCycladesColumns

/// Writes a part as Parquet: from typed columns, or for a job on pairs from JSON Lines.
@safe final class ParquetEncoder: PartCompressor {
  private let module: ParquetModule
  private let writer: OpaquePointer?

  init(_ columns: [OutputColumn], _ compression: OutputCompression) throws {
    module = try .shared()
    unsafe writer = module.functions.create(compression == .none ? "snappy" : compression.rawValue)
    guard unsafe writer != nil else { throw failure }
    for column in columns {
      let type = column.type
      let isAdded = unsafe column.name.withCString { name in
        unsafe type.zone.withCString { zone in
          unsafe type.detail.withCString {
            unsafe module.functions.add_column(
              writer,
              cyc_parquet_column(
                name: name, type: type.raw, zone: zone, detail: $0, is_member: false))
          }
        }
      }
      guard isAdded else { throw failure }
    }
  }

  deinit { unsafe module.functions.destroy(writer) }

  private var failure: MapReduceError {
    MapReduceError(
      .output, "cannot write Parquet: \(module.reason); use --type or another --format")
  }

  /// The next call of `compress` passes the result on.
  func add(_ columns: [cyc_column], rows: Int) throws {
    guard unsafe module.functions.write(writer, columns, Int32(rows)) else { throw failure }
  }

  func compress(
    _ bytes: UnsafeRawBufferPointer, isLast: Bool, _ write: (UnsafeRawBufferPointer) throws -> Void
  ) throws {
    guard
      unsafe bytes.isEmpty
        || module.functions.write_json(writer, bytes.baseAddress, Int64(bytes.count))
    else { throw failure }
    var start: UnsafeRawPointer?
    while true {
      let count = unsafe module.functions.take(writer, isLast, &start)
      guard count >= 0 else { throw failure }
      if count == 0 { return }
      try unsafe write(UnsafeRawBufferPointer(start: start, count: Int(count)))
    }
  }
}
