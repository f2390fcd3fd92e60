/// A record on which `map` threw or crashed: its location and the reason.
struct BadRecord: Hashable, Sendable {
  var path: String
  /// The offset of the record's first byte. For a compressed file, it is in the decompressed data.
  var offset: Int
  var byteCount: Int
  var reason: String
}

/// A position in the input, for error messages.
@usableFromInline struct InputPosition: CustomStringConvertible, Sendable {
  var path: String
  var offset: Int
  /// Known only in a table that is read from its start.
  var line: Int?
  /// Known in a Parquet file.
  var row: Int?

  @usableFromInline var description: String {
    (StandardInput.isPath(path) ? "standard input" : path)
      + (line.map { " line \($0)" } ?? row.map { " row \($0)" } ?? " at byte \(offset)")
  }
}
