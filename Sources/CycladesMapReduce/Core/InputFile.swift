/// A regular file to be read.
struct InputFile: Hashable, Sendable {
  var path: String
  var byteCount: Int
  var identity = FileIdentity()
  /// The index of the input path that led to the file.
  var source = 0

  /// The whole file.
  var segment: InputSegment {
    InputSegment(
      path: path, offset: 0, byteCount: byteCount, fileByteCount: byteCount, identity: identity,
      source: source)
  }

  static func isFromStore(_ path: String) -> Bool { path.hasSuffix(".cyclades-store") }
}

/// A piece of a file; the records that begin in it belong to it.
struct InputSegment: Hashable, Sendable {
  var path: String
  var offset: Int
  var byteCount: Int
  /// The size of the whole file when the job was planned. Data appended later is not read, and
  /// truncation is an error.
  var fileByteCount: Int
  /// The file's identity when the job was planned, to detect that it was replaced.
  var identity = FileIdentity()
  /// The index of the input path that led to the file.
  var source = 0

  var isWhole: Bool { byteCount == fileByteCount }
  /// Whether the file is a copy of a store's keys, whose bytes are not to be interpreted.
  var isFromStore: Bool { InputFile.isFromStore(path) }

  /// Another piece of the same file.
  func range(_ range: Range<Int>) -> InputSegment {
    var other = self
    (other.offset, other.byteCount) = (range.lowerBound, range.count)
    return other
  }

  func truncated(to byteCount: Int) -> MapReduceError {
    MapReduceError(
      .input,
      "input '\(path)' was truncated from \(fileByteCount) to \(byteCount) bytes while the job was "
        + "running; run the job again")
  }
}
