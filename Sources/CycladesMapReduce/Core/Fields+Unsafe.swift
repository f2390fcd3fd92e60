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

  /// Throws if a line is not a complete CSV record.
  ///
  /// Text between a closing quote and the separator would be lost, so it makes the record bad. A
  /// quoted field that continues on the next line fails the whole job: jobs read lines so that
  /// workers can share a file, and would take the rest of the field for another record.
  func checkQuotes(_ separator: UInt8) throws {
    guard let quote = firstOffset(of: UInt8.quote) else { return }
    if quote == 1, byte(0) == UInt8(ascii: "{") {
      throw MapReduceError(.job, "the line is JSON; to read JSON Lines, use flags such as --by")
    }
    try withFields(separatedBy: separator, quote: .quote) { fields in
      for index in 0..<fields.count
      where fields[index].byteCount > 1 && fields[index].byte(0) == .space {
        let text = fields[index].copied().drop(while: \.isBlank)
        guard text.first == .quote, text.count(where: { $0 == .quote }) == 1 else { continue }
        throw MapReduceError(
          .job, "a quoted field has a blank before its quote; use flags such as --by")
      }
    }
    let row = csvRecord(separator)
    guard !row.is_malformed else {
      throw MapReduceError(
        .job,
        "a quoted field has text after its closing quote; for backslash escapes, "
          + "use flags such as --by")
    }
    guard !row.is_open else {
      throw MapReduceError(
        .input,
        "a quoted field continues on the next line, but this job needs one record per line; "
          + "remove the newlines from quoted fields, or use flags such as --by")
    }
  }

  /// The line without a trailing carriage return or a leading byte order mark.
  var lineText: RawSpan {
    @_lifetime(copy self) get {
      let isMarked = byteCount >= 3 && byte(0) == 0xEF && byte(1) == 0xBB && byte(2) == 0xBF
      let start = isMarked ? 3 : 0
      let isReturned = byteCount > start && byte(byteCount - 1) == UInt8(ascii: "\r")
      return extracting(start..<(isReturned ? byteCount - 1 : byteCount))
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
