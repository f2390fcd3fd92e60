internal import CycladesReplication

/// A finished part in an unlinked file, waiting to be written to a store.
///
/// Its records are those of `OutputFormat.textPairs`. Written by one thread, then read by any.
@safe package final class KeptPart: PartFile, @unchecked Sendable {
  private let file: SpillFile
  private var byteCount = 0

  /// A key and its value, as they will be stored.
  package typealias Record = (key: [UInt8], value: [UInt8])

  init(in folder: String) throws { file = try SpillFile(in: folder) }

  func append(_ bytes: UnsafeRawBufferPointer) throws {
    _ = try unsafe file.append(bytes)
    byteCount += bytes.count
  }

  func finish(_ info: PartInfo, syncs: Bool) throws {}

  /// Reads the records at `offset` and advances it.
  ///
  /// Returns as many records as fit in `limit` bytes but at least one, or none at the end. Every
  /// attempt at the part yields the same batches.
  package func records(from offset: inout Int, limit: Int) throws -> [Record] {
    var bytes = try file.bytes(at: offset, count: min(limit, byteCount - offset))
    if let first = KeptPart.number(bytes, at: 0), 4 + first > bytes.count {
      bytes = try file.bytes(at: offset, count: 4 + first)
    }
    var records: [Record] = []
    var next = 0
    while let size = KeptPart.number(bytes, at: next), next + 4 + size <= bytes.count,
      let keySize = KeptPart.number(bytes, at: next + 4)
    {
      let key = next + 8..<next + 8 + keySize
      next += 4 + size
      records.append((Array(bytes[key]), Array(bytes[key.upperBound..<next])))
    }
    offset += next
    return records
  }

  private static func number(_ bytes: [UInt8], at offset: Int) -> Int? {
    bytes.rawSpan.littleEndianInteger(at: offset, as: UInt32.self).map { Int($0) }
  }
}
