import CycladesJobs
import CycladesReplication
import CycladesRing
package import FoundationEssentials

/// A folder that holds a copy of every shard of a cluster.
///
/// ```
/// manifest.json     what there is, written last: without it the folder is no backup
/// shard-00000       | u32 size | u64 XXH3 | part |  ...  for every part of the shard's snapshot
/// ```
///
/// Integers are little-endian. For each file the manifest records its size, its numbers of parts
/// and keys, and the XXH3 of its parts' checksums; it also has a checksum of its own. A changed
/// byte, or a missing part or file, is therefore detected before anything is restored. Only the
/// user who made the backup can read it.
package struct BackupFolder {
  package struct Manifest: Codable, Equatable {
    package struct Shard: Codable, Equatable {
      package var shard: Int
      var file: String
      var bytes: Int
      var parts: Int
      package var keys: Int
      var digest: String
      /// Set only in an export of a node's data folder, and in a backup whose copies overlap.
      package var remains: ReplicaPosition?
    }

    /// How much of a shard one node's replica has. Other replicas may have more.
    package struct ReplicaPosition: Codable, Equatable {
      /// The shard's hash slots, as far as this node knows.
      var firstSlot: Int
      var lastSlot: Int
      /// The ballot in which the last entry was accepted (zero if everything is in a snapshot), and
      /// that entry's log position.
      var round: UInt64
      var leader: UInt32
      var applied: UInt64
      /// The round of its last split or merge, if it has acquired slots at cluster version 5.
      var slotsRound: UInt32?

      package init(
        firstSlot: Int, lastSlot: Int, round: UInt64, leader: UInt32, applied: UInt64,
        slotsRound: UInt32? = nil
      ) {
        self.firstSlot = firstSlot
        self.lastSlot = lastSlot
        self.round = round
        self.leader = leader
        self.applied = applied
        self.slotsRound = slotsRound
      }
    }

    var format = 1
    var cluster: String
    var version: String
    /// Seconds since 1970, by the clock of the machine that made the backup.
    var finishedAt: Int
    package var shards: [Shard]
    /// The reply to FUNCTION DUMP, if the cluster has functions.
    var functions: Data?
    /// The epoch of the cluster map; set only if the shards have `remains`, and 0 in a backup.
    var epoch: UInt64?

    package init(
      cluster: String, version: String, finishedAt: Int, shards: [Shard], functions: Data? = nil,
      epoch: UInt64? = nil
    ) {
      self.cluster = cluster
      self.version = version
      self.finishedAt = finishedAt
      self.shards = shards
      self.functions = functions
      self.epoch = epoch
    }
    /// The checksum of the manifest, computed while this field is empty.
    var digest = ""
  }

  static let manifestName = "manifest.json"
  static let partBytesMax = 1 << 30
  let path: String
  /// Whether the backup created the folder.
  var isNew = false
  /// The URL of the backup, if this is a local copy of it.
  var origin: String?

  /// What messages call the backup.
  var name: String { origin ?? path }
  private var manifestPath: String { "\(path)/\(Self.manifestName)" }

  /// Creates the folder, which must be new or empty.
  package static func make(_ path: String) throws -> BackupFolder {
    let isNew = !FileManager.default.fileExists(atPath: path)
    let names: [String]
    do throws(ReplicationError) {
      try Files.makeFolder(path)
      names = try Files.names(in: path)
    } catch {
      throw CommandFailure("cannot create the folder \(path): \(error.message)")
    }
    guard names.isEmpty else {
      throw CommandFailure(
        "the folder \(path) is not empty. Choose a new or empty one for the backup")
    }
    return BackupFolder(path: path, isNew: isNew)
  }

  /// Removes the files of an unfinished backup.
  package func discard() {
    if FileManager.default.fileExists(atPath: manifestPath) { return }
    let names = (try? Files.names(in: path)) ?? []
    for name in names { try? FileManager.default.removeItem(atPath: "\(path)/\(name)") }
    if isNew { try? FileManager.default.removeItem(atPath: path) }
  }

  static func digest(_ bytes: [UInt8]) -> UInt64 { Ring.position(of: bytes.span) }

  static func text(_ digest: UInt64) -> String {
    let digits = String(digest, radix: 16)
    return String(repeating: "0", count: 16 - digits.count) + digits
  }

  static func littleEndian<T: FixedWidthInteger>(_ value: T) -> [UInt8] {
    (0..<T.bitWidth / 8).map { UInt8(truncatingIfNeeded: value >> (8 * $0)) }
  }

  private static func number<T: FixedWidthInteger>(_ bytes: [UInt8], as type: T.Type) -> T {
    bytes.reversed().reduce(0) { $0 << 8 | T($1) }
  }

  // MARK: Writing

  /// Writes the parts of one shard, and syncs them.
  package struct Writer {
    private let shard: Int
    private let file: OpenFile
    private var sums: [UInt8] = []
    private var bytes = 0
    private var parts = 0

    package init(shard: Int, in folder: BackupFolder) throws {
      self.shard = shard
      file = try OpenFile(creating: "\(folder.path)/\(BackupFolder.fileName(shard))")
    }

    package mutating func add(_ part: [UInt8]) throws {
      let sum = littleEndian(BackupFolder.digest(part))
      try file.write(littleEndian(UInt32(part.count)) + sum + part)
      sums += sum
      bytes += 12 + part.count
      parts += 1
    }

    /// Syncs the file and returns its manifest entry.
    package func finish(keys: Int) throws -> Manifest.Shard {
      try file.sync()
      return Manifest.Shard(
        shard: shard, file: BackupFolder.fileName(shard), bytes: bytes, parts: parts, keys: keys,
        digest: text(BackupFolder.digest(sums)))
    }
  }

  static func fileName(_ shard: Int) -> String {
    "shard-" + String(repeating: "0", count: 5 - String(shard).count) + String(shard)
  }

  /// Writes the manifest atomically, by renaming a temporary file. When this returns, the backup
  /// survives a power cut.
  package func finish(_ manifest: Manifest) throws {
    var manifest = manifest
    manifest.digest = try Self.sum(manifest)
    let draft = manifestPath + ".new"
    let file = try OpenFile(creating: draft)
    try file.write(Self.encode(manifest))
    try file.sync()
    try FileManager.default.moveItem(atPath: draft, toPath: manifestPath)
    try syncNames()
  }

  /// Syncs the folder and its ancestors, which may also be new.
  private func syncNames() throws {
    var folder = URL(filePath: path).standardizedFileURL
    try OpenFile(reading: folder.path).sync()
    while folder.path != "/" {
      folder.deleteLastPathComponent()
      // An ancestor that cannot be read or synced was not created for the backup.
      try? OpenFile(reading: folder.path).sync()
    }
  }

  private static func encode(_ manifest: Manifest) throws -> [UInt8] {
    let encoder = JSONEncoder()
    encoder.outputFormatting = [.sortedKeys, .prettyPrinted, .withoutEscapingSlashes]
    return [UInt8](try encoder.encode(manifest))
  }

  private static func sum(_ manifest: Manifest) throws -> String {
    var manifest = manifest
    manifest.digest = ""
    return text(digest(try encode(manifest)))
  }

  // MARK: Reading

  /// Reads the manifest and checks it against itself and the sizes of the files.
  func manifest() throws -> Manifest {
    guard let data = FileManager.default.contents(atPath: manifestPath) else {
      throw CommandFailure(
        "\(name) is not a complete backup: it has no manifest.json. Check the path, or use "
          + "another backup")
    }
    guard let manifest = try? JSONDecoder().decode(Manifest.self, from: data),
      manifest.format == 1, manifest.digest == (try? Self.sum(manifest))
    else {
      throw CommandFailure(
        "\(name)/\(Self.manifestName) is corrupt, or was written by a newer version of Cyclades")
    }
    for shard in manifest.shards {
      let file = "\(name)/\(shard.file)"
      let local = "\(path)/\(Self.fileName(shard.shard))"
      let size =
        FileManager.default.fileExists(atPath: local)
        ? try OpenFile(reading: local).seekToEnd() : nil
      guard shard.file == Self.fileName(shard.shard), size == shard.bytes else {
        throw CommandFailure(
          "\(file) is missing or has the wrong size (expected \(shard.bytes) bytes). Use "
            + "another copy of the backup")
      }
    }
    return manifest
  }

  /// Reads the parts of a shard's file, verifying each part and finally the whole file.
  func read(_ shard: Manifest.Shard, _ take: ([UInt8]) throws -> Void) throws {
    let name = "\(name)/\(shard.file)"
    guard let file = try? OpenFile(reading: "\(path)/\(shard.file)") else {
      throw CommandFailure("cannot read \(name). Check its permissions")
    }
    var (offset, parts, sums) = (0, 0, [UInt8]())
    while case let head = try file.bytes(upTo: 12), !head.isEmpty {
      let size = head.count == 12 ? Int(Self.number(Array(head[..<4]), as: UInt32.self)) : -1
      guard size >= 0, size <= Self.partBytesMax else {
        throw CommandFailure("\(name) is corrupt at byte \(offset). Use another copy of the backup")
      }
      let part = try file.bytes(upTo: size)
      guard part.count == size,
        Self.digest(part) == Self.number(Array(head[4...]), as: UInt64.self)
      else {
        throw CommandFailure(
          "\(name) is corrupt between bytes \(offset) and \(offset + size). Use another copy "
            + "of the backup")
      }
      sums += head[4...]
      offset += 12 + size
      parts += 1
      try take(part)
    }
    guard parts == shard.parts, Self.text(Self.digest(sums)) == shard.digest else {
      throw CommandFailure(
        "\(name) is corrupt: its contents do not match the manifest. Use another copy of the "
          + "backup")
    }
  }
}
