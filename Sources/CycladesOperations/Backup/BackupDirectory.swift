package import CycladesReplication
import CycladesRing
import Glibc

/// The folder of a backup, of the server or of an app: a file for each shard, and a manifest.
///
/// ```
/// shard-00000    | u32 size | u64 XXH3 | part |  ...
/// ```
///
/// Integers are little-endian. The manifest has each file's ``Summary``, and is written last: without
/// it the folder is no backup. Only the user who made the backup can read it.
package struct BackupDirectory: Sendable {
  /// Reveals a part that is missing, out of place, or of another backup.
  package struct Summary: Codable, Equatable, Sendable {
    package let byteCount: Int
    package let partCount: Int
    /// The XXH3 of the parts' checksums.
    package let digest: UInt64

    package init(byteCount: Int, partCount: Int, digest: UInt64) {
      self.byteCount = byteCount
      self.partCount = partCount
      self.digest = digest
    }

    fileprivate init(byteCount: Int, checksums: Reply) {
      self.init(
        byteCount: byteCount, partCount: checksums.byteCount / 8,
        digest: BackupDirectory.digest(checksums.bytes))
    }
  }

  package let path: String
  /// What messages call the backup: its path, or the URL that it was downloaded from.
  package var name: String
  private var isNew = false

  package static let serverManifest = "manifest.json"
  package static let appManifest = "manifest"
  /// Completes the folder of an archive instead.
  package static let archiveHeader = "cyclades-archive"
  private static let headBytes = 12

  package init(path: String) {
    self.path = path
    name = path
  }

  /// Creates the folder, which must be new or empty.
  package static func make(_ path: String) throws(ReplicationError) -> BackupDirectory {
    var directory = BackupDirectory(path: path)
    directory.isNew = try Files.identity(ofFolder: path) == nil
    let names: [String]
    do {
      try Files.makeFolder(path)
      names = try Files.names(in: path)
    } catch {
      throw ReplicationError(.ioFailed, "cannot create the folder \(path): \(error.message)")
    }
    guard names.isEmpty else { throw directory.notEmpty }
    return directory
  }

  var notEmpty: ReplicationError {
    ReplicationError(
      .foreignFolder, "the folder \(path) is not empty. Choose a new or empty one for the backup")
  }

  package func has(_ file: String) throws(ReplicationError) -> Bool {
    try Files.ifPresent(Files.names(in: path))?.contains(file) == true
  }

  /// Removes the files of an unfinished backup.
  package func discard() {
    guard let files = try? Files.names(in: path),
      ![Self.serverManifest, Self.appManifest, Self.archiveHeader].contains(where: files.contains)
    else { return }
    for file in files { try? Files.remove("\(path)/\(file)") }
    if isNew { try? Files.removeTree(path) }
  }

  /// Writes the manifest atomically. When this returns, the backup survives a power cut.
  package func finish(_ manifest: String, with content: [UInt8]) throws(ReplicationError) {
    try Files.syncFolder(path)
    try Files.replace("\(path)/\(manifest)", in: path, with: content)
  }

  package static func digest(_ bytes: [UInt8]) -> UInt64 { Ring.position(of: bytes.span) }

  package static func fileName(_ shard: Int) -> String {
    "shard-" + String(repeating: "0", count: max(0, 5 - String(shard).count)) + String(shard)
  }

  /// Writes the parts of one shard. Unchecked: one task at a time uses it.
  package final class Writer: @unchecked Sendable {
    private let path: String
    private let descriptor: Int32
    private var checksums = Reply()
    private var byteCount = 0
    private var syncedByteCount = 0

    /// A node's log may share the disk, and its writes would wait for one long flush.
    private static let unsyncedBytesMax = 4 << 20

    package init(shard: Int, in directory: BackupDirectory) throws(ReplicationError) {
      path = "\(directory.path)/\(fileName(shard))"
      descriptor = try Files.open(path, O_WRONLY | O_CREAT | O_TRUNC)
    }

    deinit { Files.close(descriptor) }

    package func add(_ part: [UInt8]) throws(ReplicationError) {
      let checksum = digest(part)
      var head = Reply()
      head.append(littleEndian: UInt32(part.count))
      head.append(littleEndian: checksum)
      do { try Files.write(head.bytes + part, to: descriptor, path, at: byteCount) } catch {
        guard Files.isOutOfSpace(error) else { throw error }
        throw ReplicationError(.ioFailed, "cannot write to \(path): the disk is full")
      }
      checksums.append(littleEndian: checksum)
      byteCount += headBytes + part.count
      if byteCount - syncedByteCount >= Self.unsyncedBytesMax { try sync() }
    }

    private func sync() throws(ReplicationError) {
      try Files.sync(descriptor, path)
      syncedByteCount = byteCount
    }

    package func finish() throws(ReplicationError) -> Summary {
      try sync()
      return Summary(byteCount: byteCount, checksums: checksums)
    }
  }

  /// Reads the parts of one shard from its file.
  package final class Reader {
    private let descriptor: Int32
    private var cursor: PartCursor

    var name: String { cursor.name }

    /// Throws if the file is missing or has another size.
    package init(shard: Int, in directory: BackupDirectory, expecting expected: Summary)
      throws(ReplicationError)
    {
      let name = "\(directory.name)/\(fileName(shard))"
      cursor = PartCursor(name: name, expecting: expected)
      do {
        let path = "\(directory.path)/\(fileName(shard))"
        descriptor = try Files.ifPresent(Files.open(path, O_RDONLY)) ?? -1
      } catch {
        guard Files.isCaused(error, by: EACCES) else { throw error }
        throw ReplicationError(.ioFailed, "cannot read \(name). Check its permissions")
      }
      guard descriptor >= 0, lseek(descriptor, 0, SEEK_END) == expected.byteCount else {
        throw cursor.damage(
          "is missing or has the wrong size (expected \(expected.byteCount) bytes)")
      }
    }

    deinit { if descriptor >= 0 { Files.close(descriptor) } }

    /// `nil` after the last part.
    package func next() throws(ReplicationError) -> [UInt8]? {
      try cursor.next { [descriptor, name] count, offset throws(ReplicationError) in
        try Files.read(descriptor, name, at: offset, count: count)
      }.get()
    }
  }

  /// Takes the file of one shard apart, and verifies each part and finally the whole file.
  package struct PartCursor {
    fileprivate let name: String
    private let expected: Summary
    private var checksums = Reply()
    private var offset = 0

    package init(name: String, expecting expected: Summary) {
      self.name = name
      self.expected = expected
    }

    /// Gives `nil` after the last part. If `read` throws, nothing has changed.
    package mutating func next<Failure>(
      _ read: (_ count: Int, _ offset: Int) throws(Failure) -> [UInt8]
    )
      throws(Failure) -> Result<[UInt8]?, ReplicationError>
    {
      if offset == expected.byteCount {
        if Summary(byteCount: offset, checksums: checksums) == expected { return .success(nil) }
        return .failure(damage("is corrupt: its contents do not match the manifest"))
      }
      let head = try read(headBytes, offset)
      var input = ByteReader(head.rawSpan)
      guard let size = input.read(UInt32.self), let checksum = input.read(UInt64.self),
        size <= expected.byteCount - offset - headBytes
      else { return .failure(damage("is corrupt at byte \(offset)")) }
      let part = size == 0 ? [] : try read(Int(size), offset + headBytes)
      guard digest(part) == checksum else {
        return .failure(damage("is corrupt between bytes \(offset) and \(offset + Int(size))"))
      }
      checksums.append(littleEndian: checksum)
      offset += headBytes + part.count
      return .success(part)
    }

    fileprivate func damage(_ problem: String) -> ReplicationError {
      ReplicationError(.damagedLog, "\(name) \(problem). Use another copy of the backup")
    }
  }
}
