internal import CCycladesColumns
internal import CCycladesShuffle
internal import CycladesReplication
import Glibc

/// Where the bytes of a part go.
protocol PartFile: AnyObject {
  func append(_ bytes: UnsafeRawBufferPointer) throws
  /// Makes the file durable under its temporary name, or starts doing so.
  func finish(_ info: PartInfo, syncs: Bool) throws
}

/// Writes a part and computes its `PartInfo`. The file is renamed later, when the attempt is
/// committed.
@safe final class PartWriter {
  private(set) var recordCount = 0
  private var byteCount = 0
  private let file: any PartFile
  private let syncs: Bool
  private let compressor: (any PartCompressor)?
  private let encoder: ParquetEncoder?
  private let digest: OpaquePointer

  init(
    to file: any PartFile, compression: OutputCompression = .none, syncs: Bool = true,
    parquet: [OutputColumn]? = nil
  ) throws {
    self.file = file
    self.syncs = syncs
    encoder = try parquet.map { try ParquetEncoder($0, compression) }
    compressor = try encoder ?? compression.makeCompressor()
    guard let digest = unsafe cyc_shuffle_digest_create() else { throw outOfMemory(1024) }
    unsafe self.digest = digest
  }

  /// A part in a file of this machine.
  convenience init(
    path: String, compression: OutputCompression = .none, syncs: Bool = true
  ) throws {
    try self.init(to: LocalPartFile(path), compression: compression, syncs: syncs)
  }

  deinit { unsafe cyc_shuffle_digest_destroy(digest) }

  /// Appends `records` records of output.
  func write(_ text: borrowing ByteWriter, records: Int) throws {
    if text.overflowed {
      throw MapReduceError(
        .memory,
        "an output record is too large; the limits are 256 MiB per key and 1 GiB per record")
    }
    try unsafe text.span.withUnsafeBytes { bytes in
      if let compressor {
        try unsafe compressor.compress(bytes, isLast: false) { try unsafe append($0) }
      } else {
        try unsafe append(bytes)
      }
    }
    recordCount += records
  }

  /// Appends a batch to a Parquet part.
  func write(_ columns: [cyc_column], rows: Int) throws {
    guard let encoder else { preconditionFailure("the part is not Parquet") }
    try unsafe encoder.add(columns, rows: rows)
    try unsafe encoder.compress(UnsafeRawBufferPointer(start: nil, count: 0), isLast: false) {
      try unsafe append($0)
    }
    recordCount += rows
  }

  /// Appends bytes without compressing them.
  func append(_ bytes: UnsafeRawBufferPointer) throws {
    guard let start = bytes.baseAddress, bytes.count > 0 else { return }
    try unsafe file.append(bytes)
    unsafe cyc_shuffle_digest_update(
      digest, start.assumingMemoryBound(to: UInt8.self), bytes.count)
    byteCount += bytes.count
  }

  /// Finishes the part and its file.
  func finish(counters: [Int] = [], named: [String: Int] = [:]) throws -> PartInfo {
    if let compressor {
      try unsafe compressor.compress(UnsafeRawBufferPointer(start: nil, count: 0), isLast: true) {
        try unsafe append($0)
      }
    }
    var info = PartInfo(
      byteCount: byteCount, recordCount: recordCount,
      digest: unsafe cyc_shuffle_digest_value(digest), counters: counters, namedCounters: named)
    try file.finish(info, syncs: syncs)
    info.upload = (file as? S3Upload)?.receipt ?? []
    return info
  }
}

/// A part in a local file, which is deleted unless it is finished.
final class LocalPartFile: PartFile {
  private let path: String
  private var file: Int32

  init(_ path: String) throws {
    self.path = path
    file = unsafe open(path, O_WRONLY | O_CREAT | O_TRUNC | O_CLOEXEC, 0o666)
    guard file >= 0 else { throw Files.failed(.output, "write", path) }
  }

  deinit {
    guard file >= 0 else { return }
    // The part was never finished, so it cannot have been committed.
    close(file)
    unsafe unlink(path)
  }

  func append(_ bytes: UnsafeRawBufferPointer) throws {
    guard let start = bytes.baseAddress else { return }
    var written = 0
    while written < bytes.count {
      let count = unsafe Glibc.write(file, start + written, bytes.count - written)
      if count < 0 && errno == EINTR { continue }
      guard count > 0 else { throw Files.failed(.output, "write", path) }
      written += count
    }
  }

  func finish(_ info: PartInfo, syncs: Bool) throws {
    guard !syncs || fsync(file) == 0 else { throw Files.failed(.output, "sync", path) }
    let result = close(file)
    file = -1
    guard result == 0 else { throw Files.failed(.output, "close", path) }
  }
}
