import CycladesOperations
import CycladesReplication
import CycladesSupport
package import FoundationEssentials

/// The server's backup: a `BackupDirectory` with the snapshot of every shard, and `manifest.json`.
///
/// For each file the manifest records its summary and its number of keys; it also has a checksum of its
/// own. A changed byte, or a missing part or file, is therefore detected before anything is restored.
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

  static let manifestName = BackupDirectory.serverManifest
  var directory: BackupDirectory

  var path: String { directory.path }
  var name: String { directory.name }
  private var manifestPath: String { "\(path)/\(Self.manifestName)" }

  init(path: String) { directory = BackupDirectory(path: path) }
  private init(_ directory: BackupDirectory) { self.directory = directory }

  /// Creates the folder, which must be new or empty.
  package static func make(_ path: String) throws -> BackupFolder {
    try asCommand { BackupFolder(try .make(path)) }
  }

  /// Removes the files of an unfinished backup.
  package func discard() { directory.discard() }

  private static func asCommand<Value>(_ body: () throws -> Value) throws -> Value {
    do { return try body() } catch let error as ReplicationError {
      throw CommandFailure(error.message)
    }
  }

  static func text(_ digest: UInt64) -> String {
    let digits = String(digest, radix: 16)
    return String(repeating: "0", count: 16 - digits.count) + digits
  }

  // MARK: Writing

  /// Writes the parts of one shard, and syncs them.
  package struct Writer {
    private let shard: Int
    private let file: BackupDirectory.Writer

    package init(shard: Int, in folder: BackupFolder) throws {
      self.shard = shard
      file = try BackupDirectory.Writer(shard: shard, in: folder.directory)
    }

    package mutating func add(_ part: [UInt8]) throws { try file.add(part) }

    /// Syncs the file and returns its manifest entry.
    package func finish(keys: Int) throws -> Manifest.Shard {
      let summary = try file.finish()
      return Manifest.Shard(
        shard: shard, file: BackupDirectory.fileName(shard), bytes: summary.byteCount,
        parts: summary.partCount, keys: keys, digest: text(summary.digest))
    }
  }

  /// Writes the manifest. When this returns, the backup survives a power cut.
  package func finish(_ manifest: Manifest) throws {
    var manifest = manifest
    manifest.digest = try Self.sum(manifest)
    try directory.finish(Self.manifestName, with: Self.encode(manifest))
  }

  private static func encode(_ manifest: Manifest) throws -> [UInt8] {
    return Array(try JSON.encode(manifest, isIndented: true).utf8)
  }

  private static func sum(_ manifest: Manifest) throws -> String {
    var manifest = manifest
    manifest.digest = ""
    return text(BackupDirectory.digest(try encode(manifest)))
  }

  // MARK: Reading

  /// Reads the manifest and checks it against itself and the sizes of the files.
  func manifest() throws -> Manifest {
    guard let bytes = try Files.ifPresent(Files.contents(of: manifestPath)) else {
      throw CommandFailure(
        "\(name) is not a complete backup: it has no manifest.json. Check the path, or use "
          + "another backup")
    }
    guard let manifest = try? JSONDecoder().decode(Manifest.self, from: Data(bytes)),
      manifest.format == 1, manifest.digest == (try? Self.sum(manifest)),
      manifest.shards.allSatisfy({ $0.file == BackupDirectory.fileName($0.shard) })
    else {
      throw CommandFailure(
        "\(name)/\(Self.manifestName) is corrupt, or was written by a newer version of Cyclades")
    }
    for shard in manifest.shards { _ = try parts(of: shard) }
    return manifest
  }

  private func parts(of shard: Manifest.Shard) throws -> BackupDirectory.Reader {
    let summary = BackupDirectory.Summary(
      byteCount: shard.bytes, partCount: shard.parts, digest: UInt64(shard.digest, radix: 16) ?? 0)
    return try Self.asCommand { try .init(shard: shard.shard, in: directory, expecting: summary) }
  }

  /// Reads the parts of a shard's file, verifying each part and finally the whole file.
  func read(_ shard: Manifest.Shard, _ take: ([UInt8]) throws -> Void) throws {
    let parts = try parts(of: shard)
    while let part = try Self.asCommand(parts.next) { try take(part) }
  }
}
