internal import CCycladesShuffle
internal import CycladesReplication
/// The size, digest and counters of a finished part.
struct PartInfo: Hashable, Sendable {
  var byteCount: Int
  var recordCount: Int
  /// XXH3-64 of the file, as `xxhsum -H3` prints it.
  var digest: UInt64
  /// The job's own counters from the reduce task.
  var counters: [Int] = []
  /// The counters that a streaming reducer reported.
  var namedCounters: [String: Int] = [:]
  /// For a part on S3, the ID of its multipart upload and the ETag of each piece.
  var upload: [String] = []

  /// Whether the file at `path` is this part. An unsynced file is checked by digest, because a
  /// power cut can preserve its name and size but lose its content.
  func describes(_ path: String, isSynced: Bool) throws -> Bool {
    guard try Files.ifPresent(Files.status, path, .output)?.byteCount == byteCount else {
      return false
    }
    if isSynced { return true }
    guard let found = unsafe cyc_shuffle_digest_create() else { return false }
    defer { unsafe cyc_shuffle_digest_destroy(found) }
    try Files.forEachPiece(of: path) { piece in
      unsafe piece.withUnsafeBufferPointer {
        unsafe cyc_shuffle_digest_update(found, $0.baseAddress, $0.count)
      }
    }
    return unsafe cyc_shuffle_digest_value(found) == digest
  }
}

/// A part, and the attempt whose output was committed as that part.
struct CommittedPart: Hashable, Sendable {
  var attempt: Int
  var info: PartInfo
}
