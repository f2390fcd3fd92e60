internal import CCycladesRows

/// Turns a part's rows from JSON Lines into Parquet.
@safe final class ParquetEncoder: PartCompressor {
  private let module: ParquetModule
  private let writer: OpaquePointer?

  init(_ columns: [OutputColumn], _ compression: OutputCompression) throws {
    module = try .shared()
    unsafe writer = module.functions.create(compression == .none ? "snappy" : compression.rawValue)
    guard unsafe writer != nil else { throw failure }
    for column in columns {
      let type = column.type
      let isAdded = unsafe column.name.withCString {
        unsafe module.functions.add_column(
          writer,
          cyc_parquet_column(
            name: $0, kind: type.kind.rawValue, width: Int32(type.width), scale: Int32(type.scale),
            is_utc: type.isUTC, is_member: false))
      }
      guard isAdded else { throw failure }
    }
  }

  deinit { unsafe module.functions.destroy(writer) }

  private var failure: MapReduceError {
    MapReduceError(
      .output, "cannot write Parquet: \(module.reason); use --type or another --format")
  }

  func compress(
    _ bytes: UnsafeRawBufferPointer, isLast: Bool, _ write: (UnsafeRawBufferPointer) throws -> Void
  ) throws {
    var start: UnsafeRawPointer?
    let count = unsafe module.functions.write(
      writer, bytes.baseAddress, Int64(bytes.count), isLast, &start)
    guard count >= 0 else { throw failure }
    try unsafe write(UnsafeRawBufferPointer(start: start, count: Int(count)))
  }
}
