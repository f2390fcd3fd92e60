internal import CycladesStateMachine

// Hashes with field TTLs migrate field by field, and not as runs of items at a rank: fields expire
// on both shards while the pieces are in transit, which shifts the ranks.

extension KeyTransfer {
  /// Applies a `fields` record.
  static func takeFields(_ reader: inout ByteReader, _ shard: inout Shard) throws(RecordError) {
    let isFirst: UInt8 = try reader.integer()
    let expiry: UInt64 = try reader.integer()
    let keyBytes: UInt32 = try reader.integer()
    let pieceBytes: UInt32 = try reader.integer()
    let key = try reader.span(keyBytes)
    let piece = try reader.span(pieceBytes)
    if isFirst == 1 { _ = shard.table.remove(key) }
    // The key is also missing if all earlier fields have expired.
    if let begun = shard.table.find(key)?.kind, ValueKind(stored: begun) != .hash {
      throw reader.damage(.mismatchedPiece)
    }
    let isSound = shard.table.edit(key, .hash, creates: true, setsTTLs: true) { edit in
      edit.markLarge()
      return (try? put(piece, edit)) != nil
    }
    guard isSound == true else { throw reader.damage(.invalidItems) }
    if expiry != SnapshotFormat.noDeadline { shard.table.setDeadline(key, expiry) }
  }

  private static func put(_ piece: RawSpan, _ edit: borrowing CollectionEdit) throws(RecordError) {
    var reader = ByteReader(piece)
    while !reader.isAtEnd {
      let expiry: UInt64 = try reader.integer()
      let fieldBytes: UInt32 = try reader.integer()
      let valueBytes: UInt32 = try reader.integer()
      let field = try reader.span(fieldBytes)
      let value = try reader.span(valueBytes)
      let deadline = expiry == SnapshotFormat.noDeadline ? nil : Optional(expiry)
      guard deadline ?? 0 <= UInt64(Int64.max) else { throw reader.damage(.invalidItems) }
      _ = edit.put(field, value)
      edit.setDeadline(of: field, deadline)
    }
  }
}

extension Shard {
  /// Appends about `byteCount` bytes of a hash's fields, but at least one, from the field `first` or
  /// from the beginning. Returns the field to continue with; `nil` at the end.
  func appendFields(
    of key: RawSpan, _ entry: borrowing Table.Entry, from first: [UInt8]?, byteCount: Int,
    to part: inout Reply
  ) -> [UInt8]? {
    let fields = HashFields(entry, at: table.sums.time)
    var (start, piece, next) = (0, Reply(), [UInt8]?.none)
    if let first { start = fields.stored.find(first.rawSpan).rank }
    fields.stored.forEach(start..<fields.stored.count) { field, value in
      if piece.byteCount > 0, piece.byteCount + field.byteCount + value.byteCount > byteCount {
        next = field.array
        return false
      }
      piece.append(littleEndian: fields.deadline(of: field) ?? SnapshotFormat.noDeadline)
      piece.append(littleEndian: UInt32(field.byteCount))
      piece.append(littleEndian: UInt32(value.byteCount))
      piece.append(field)
      piece.append(value)
      return true
    }
    Coverage.mark(.fieldTTLsTransferred)
    part.append(KeyTransfer.Record.fields.rawValue)
    part.append(UInt8(first == nil ? 1 : 0))
    part.append(littleEndian: entry.deadline ?? SnapshotFormat.noDeadline)
    part.append(littleEndian: UInt32(key.byteCount))
    part.append(littleEndian: UInt32(piece.byteCount))
    part.append(key)
    part.append(contentsOf: piece.bytes)
    return next
  }
}
