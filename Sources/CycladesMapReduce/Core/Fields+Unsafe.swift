internal import CycladesReplication
internal import CCycladesRows

/// The fields of a record, as spans into it.
public struct Fields: ~Copyable, ~Escapable {
  private let record: RawSpan
  private let parts: Span<TextPart>

  @_lifetime(copy record, copy parts)
  fileprivate init(_ record: RawSpan, _ parts: Span<TextPart>) {
    self.record = record
    self.parts = parts
  }

  /// The number of fields. An empty record has one empty field.
  public var count: Int { parts.count }

  /// The bytes of a field, or an empty span if the record has no such field.
  ///
  /// Doubled quotes in a quoted field stay doubled; `bytes(_:)` and `text(_:)` unescape them.
  public subscript(_ index: Int) -> RawSpan {
    @_lifetime(copy self) get {
      guard index < parts.count else { return record.extracting(first: 0) }
      let part = parts[index]
      let start = Int(part.start)
      return record.extracting(start..<start + Int(part.length & ~CYC_FIELD_DOUBLED))
    }
  }

  /// Whether a field contains doubled quotes that need unescaping.
  func hasDoubledQuotes(_ index: Int) -> Bool {
    index < parts.count && parts[index].length & CYC_FIELD_DOUBLED != 0
  }

  /// A copy of a field's bytes, with doubled quotes unescaped.
  public func bytes(_ index: Int) -> [UInt8] {
    let bytes = self[index].copied()
    guard hasDoubledQuotes(index) else { return bytes }
    var undone: [UInt8] = []
    var wasQuote = false
    for byte in bytes {
      if byte == UInt8(ascii: "\"") && wasQuote {
        wasQuote = false
        continue
      }
      wasQuote = byte == UInt8(ascii: "\"")
      undone.append(byte)
    }
    return undone
  }

  /// A field as a string, with doubled quotes unescaped and invalid UTF-8 replaced.
  public func text(_ index: Int) -> String { String(decoding: bytes(index), as: UTF8.self) }

  /// The start of a field, quoted and escaped for a one-line error message.
  func excerpt(_ index: Int) -> String {
    let start = String(decoding: self[index].extracting(first: 40).copied(), as: UTF8.self)
    return start.debugDescription + (self[index].byteCount > 40 ? "..." : "")
  }
}

extension RawSpan {
  /// Splits a record at `separator` and calls `body` with at most `limit` fields.
  ///
  /// The last field includes the rest of the record. The scan is vectorised and copies nothing.
  ///
  /// Pass a `quote`, such as `"` for CSV, to allow quoted fields: a field that begins with it ends
  /// at the next quote that is not doubled. With nil, as for TSV, quotes are ordinary content.
  ///
  /// - Complexity: O(*n*) for *n* bytes, which must be fewer than 2 GiB.
  public func withFields<R>(
    separatedBy separator: UInt8, quote: UInt8? = nil, limit: Int = 64,
    _ body: (borrowing Fields) throws -> R
  ) rethrows -> R {
    precondition(
      limit > 0 && byteCount < 1 << 31, "limit must be positive and the record smaller than 2 GiB")
    // There is at most one separator per byte.
    let limit = min(limit, byteCount + 1)
    let room = limit + Int(CYC_ROWS_SLACK) / 2
    return try unsafe withUnsafeTemporaryAllocation(of: TextPart.self, capacity: room) { parts in
      let found = unsafe withUnsafeBytes { text in
        unsafe parts.withMemoryRebound(to: UInt32.self) { spans in
          // An empty span may have no base address, but it still has one field.
          guard let base = unsafe text.baseAddress?.assumingMemoryBound(to: UInt8.self) else {
            unsafe spans.update(repeating: 0)
            return 1
          }
          return unsafe Int(
            cyc_csv_fields(
              base, UInt32(text.count), separator, quote ?? 0, spans.baseAddress, UInt32(limit)))
        }
      }
      let span = unsafe Span(_unsafeElements: UnsafeBufferPointer(rebasing: parts[..<found]))
      return try body(Fields(self, span))
    }
  }

  fileprivate func csvRecord(_ separator: UInt8) -> cyc_row {
    unsafe withUnsafeBytes {
      unsafe cyc_csv_record(
        $0.baseAddress?.assumingMemoryBound(to: UInt8.self), UInt32($0.count), separator)
    }
  }

  /// Calls `body` with the key and value of a record written as `OutputFormat.pairs`. Returns nil
  /// if the record is malformed.
  public func withPair<R>(_ body: (_ key: RawSpan, _ value: RawSpan) throws -> R) rethrows -> R? {
    guard byteCount >= 4 else { return nil }
    let keyByteCount = prefixedLength(at: 0)
    guard keyByteCount <= byteCount - 4 else { return nil }
    return try body(
      extracting(4..<4 + keyByteCount), extracting(4 + keyByteCount..<byteCount))
  }

  /// Calls `body` with each record. Given the start of a record, `next` returns its bounds and the
  /// start of the following one.
  @inlinable func forEachRecord(
    _ next: (RawSpan, Int) -> (from: Int, to: Int, next: Int), _ body: (RawSpan) throws -> Void
  ) rethrows {
    var start = 0
    while start < byteCount {
      let found = next(self, start)
      try body(extracting(found.from..<found.to))
      start = found.next
    }
  }

  /// The offset of this span within `window`.
  @usableFromInline func distance(from window: UnsafeRawBufferPointer) -> Int {
    unsafe withUnsafeBytes { bytes in
      guard let start = bytes.baseAddress, let base = window.baseAddress else { return 0 }
      return unsafe start - base
    }
  }
}

/// Finds the CSV record that begins at `start`.
///
/// `isOpen` is true if a quoted field is never closed, so that the record runs to the end of the
/// file.
@usableFromInline func separatedRecord(
  _ text: RawSpan, _ start: Int, _ separator: UInt8
) -> (from: Int, to: Int, next: Int, isOpen: Bool) {
  let row = text.extracting(start...).csvRecord(separator)
  var end = start + Int(row.end)
  if end > start && text.byte(end - 1) == UInt8(ascii: "\r") { end -= 1 }
  return (start, end, start + Int(row.next), row.is_open)
}

/// Finds the length-prefixed record that begins at `start`. The reader guarantees that it is
/// complete.
@usableFromInline func prefixedRecord(
  _ text: RawSpan, _ start: Int
) -> (from: Int, to: Int, next: Int) {
  let end = start + 4 + text.prefixedLength(at: start)
  return (start + 4, end, end)
}

extension RawSpan {
  /// The 32-bit length at an offset.
  func prefixedLength(at offset: Int) -> Int {
    guard let length = littleEndianInteger(at: offset, as: UInt32.self) else {
      preconditionFailure("offset out of bounds")
    }
    return Int(length)
  }
}
