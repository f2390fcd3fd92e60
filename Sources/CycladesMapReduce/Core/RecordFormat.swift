/// How input bytes are split into records. No record spans two files or is read twice.
public enum RecordFormat: Sendable, Hashable {
  /// One line without its LF, CRLF or CR. The last line of a file need not end in one.
  case line
  /// A chunk of whole lines with their newlines, for mappers that scan the input themselves.
  case lines
  /// A chunk of text cut at ASCII white space, for mappers that look at words.
  case text
  /// One CSV record (RFC 4180) with the given separator, without its newline.
  ///
  /// Quoted fields may contain newlines, so a file cannot be split and becomes one task. Use `line`
  /// if no field contains a newline.
  case separated(by: UInt8)
  /// A fixed number of bytes, 1 to 1 MiB. Each file's size must be a multiple of it.
  case fixed(byteCount: Int)
  /// A record preceded by its length as a 32-bit little-endian integer. Each file is one task.
  case lengthPrefixed

  /// Comma-separated records.
  public static let csv = separated(by: UInt8(ascii: ","))

  /// Whether any white space, and not newlines alone, ends a record.
  package var endsAtAnySpace: Bool { self == .text }

  var isText: Bool {
    switch self {
    case .line, .lines, .text, .separated: true
    case .fixed, .lengthPrefixed: false
    }
  }

  /// The alignment of split boundaries in bytes, or nil if files cannot be split.
  var cutUnit: Int? {
    switch self {
    case .line, .lines, .text: 1
    case .fixed(let byteCount): byteCount
    case .separated, .lengthPrefixed: nil
    }
  }
}

/// The format of an output record.
public enum OutputFormat: String, Sendable, Hashable, CaseIterable {
  /// One line of `key TAB value` per record.
  case text
  /// One line of `{"key":…,"value":…}` per record.
  case jsonLines = "jsonl"
  /// Binary: the record's length, the key's length, the encoded key and the encoded value. Read it
  /// with `RecordFormat.lengthPrefixed` and `RawSpan.withPair`.
  case pairs
  /// The layout of `pairs` with the text of key and value, for destinations that allow any byte in
  /// both.
  case textPairs
}
