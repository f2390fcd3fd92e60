package import CycladesReplication
import CycladesState

/// A complete backup of an app.
///
/// The file of a shard has its snapshot or, for actors, its ``ActorRecord``s. The manifest is:
///
/// ```
///   "cyclades app backup\n"  u32 format  Manifest, in the encoding of states  u64 XXH3 of all that
/// ```
package struct AppBackup: Sendable {
  /// Describes the cut. Each number is the highest of any shard.
  package struct Cut: Codable, Sendable {
    package var cluster: String
    /// The name of the `ReplicatedState`; `nil` for actors.
    package var stateType: String?
    package var appVersion: Int
    /// Log time, in milliseconds since 1970.
    package var time: UInt64
    var slot: UInt64
    var round: UInt64

    mutating func merge(_ other: Cut) {
      appVersion = max(appVersion, other.appVersion)
      time = max(time, other.time)
      slot = max(slot, other.slot)
      round = max(round, other.round)
    }
  }

  package struct Manifest: Codable, Sendable {
    /// Random.
    package var id: UInt64
    package var cut: Cut
    package var shards: [BackupDirectory.Summary]
    /// Set for a snapshot, which has only the states of these types of actors and the messages to them.
    package var types: [String]?

    package var byteCount: Int { shards.reduce(0) { $0 + $1.byteCount } }

    func encoded() throws -> [UInt8] {
      var output = Reply()
      output.append(contentsOf: magic)
      output.append(littleEndian: format)
      output.append(contentsOf: try StateCodec.codable().encode(self))
      output.append(littleEndian: BackupDirectory.digest(output.bytes))
      return output.bytes
    }
  }

  package let directory: BackupDirectory
  package let manifest: Manifest

  private static let magic = Array("cyclades app backup\n".utf8)
  /// Format 2 adds indexes, and the digests of idempotency keys.
  private static let format: UInt32 = 2

  /// Opens the backup at a path that an app has given.
  package init(path: String) throws(ReplicationError) {
    try Self.check(
      path: path, forS3: "Download it with `cyclades restore --input \(path) --output FOLDER`")
    try self.init(BackupDirectory(path: path))
  }

  /// Refuses what the file system would misread: to it, `gs://bucket` is the local folder `gs:`.
  static func check(path: String, forS3 advice: String) throws(ReplicationError) {
    let isURL = path.drop { $0 != ":" && $0 != "/" }.hasPrefix("://")
    guard isURL || path.isEmpty || path.utf8.contains(0) else { return }
    throw ReplicationError(
      .badConfiguration,
      "\(path.debugDescription) is not the path of a folder. "
        + (path.hasPrefix("s3://") ? advice : "Pass one such as /backups/monday"))
  }

  /// Reads the manifest, and checks the sizes of the files.
  package init(_ directory: BackupDirectory) throws(ReplicationError) {
    self.directory = directory
    let names = try Files.names(in: directory.path)
    guard names.contains(BackupDirectory.appManifest) else {
      let problem =
        names.contains(BackupDirectory.serverManifest)
        ? "is a backup of the server, not of an app. Use `cyclades restore` for it"
        : names.contains(BackupDirectory.archiveHeader)
          ? "is an archive. Make a backup of it with `ActorCluster.makeBackup`, or read it with "
            + "`ActorBackup(archive:at:actors:)`"
          : "is not a complete backup: it has no manifest. Check the path, or use another backup"
      throw ReplicationError(.foreignFolder, "\(directory.name) \(problem)")
    }
    manifest = try Self.decode(
      Files.contents(of: "\(directory.path)/\(BackupDirectory.appManifest)"), of: directory.name)
    for shard in shards { _ = try parts(of: shard) }
  }

  private static func decode(_ bytes: [UInt8], of name: String) throws(ReplicationError) -> Manifest
  {
    let corrupt = ReplicationError(
      .damagedLog, "the manifest of \(name) is corrupt. Use another copy of the backup")
    let content = Array(bytes.dropLast(8))
    var input = ByteReader(content.rawSpan)
    guard input.read(byteCount: magic.count) == magic, let found = input.read(UInt32.self),
      bytes.rawSpan.littleEndianInteger(at: content.count, as: UInt64.self)
        == BackupDirectory.digest(content)
    else { throw corrupt }
    guard (1...format).contains(found) else {
      throw ReplicationError(
        .incompatibleVersion,
        "\(name) has backup format \(found), but this release reads up to \(format). Upgrade "
          + "Cyclades")
    }
    guard
      let manifest = try? StateCodec<Manifest>.codable().decode(Array(content[input.offset...])),
      !manifest.shards.isEmpty, max(manifest.cut.slot, manifest.cut.round) < 1 << 62
    else { throw corrupt }
    return manifest
  }

  package var name: String { directory.name }
  package var shards: Range<Int> { manifest.shards.indices }

  func parts(of shard: Int) throws(ReplicationError) -> BackupDirectory.Reader {
    try BackupDirectory.Reader(shard: shard, in: directory, expecting: manifest.shards[shard])
  }

  /// Reads and verifies the file of a shard.
  package func forEachPart(of shard: Int, _ body: ([UInt8]) throws -> Void) throws {
    let parts = try parts(of: shard)
    while let part = try parts.next() { try body(part) }
  }

  /// Throws unless it is of this kind of app, and of a version that this release has.
  package func check(isOfActors: Bool, appVersion: Int, mayBeSnapshot: Bool = false)
    throws(ReplicationError)
  {
    let cut = manifest.cut
    guard isOfActors == (cut.stateType == nil) else {
      let (content, owner) =
        cut.stateType.map { ("the state \($0)", "Replicated or Sharded") }
        ?? ("the actors", "ActorCluster")
      throw ReplicationError(
        .foreignFolder,
        "\(name) is a backup of \(content) of cluster \"\(cut.cluster)\". Restore it with \(owner)")
    }
    if let types = manifest.types, !mayBeSnapshot {
      throw ReplicationError(
        .foreignFolder,
        "\(name) is a snapshot of the types \(types), which can only be read. Use a backup")
    }
    guard cut.appVersion <= appVersion else {
      throw ReplicationError(
        .incompatibleVersion,
        "\(name) is a backup at app version \(cut.appVersion), but this release has version "
          + "\(appVersion). Restore it with a later release")
    }
  }
}
