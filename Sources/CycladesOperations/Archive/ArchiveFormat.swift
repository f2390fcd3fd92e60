import CycladesReplication
import CycladesState

/// An archive is a folder of *chains*. Each restores the times from its start on without another, and
/// expires as a whole.
///
/// ```
///   cyclades-archive               names the cluster
///   chain-TIME/shard-00000 ...     each shard at one cut, in the files of a BackupDirectory
///   chain-TIME/base                written once those are complete
///   chain-TIME/complete            empty; tells a lost base from one that was never written
///   chain-TIME/log-NUMBER-TIME     the commands since the previous segment, and a mark unless TIME is 0
/// ```
///
/// Times are milliseconds since 1970. Apart from the shards, a file is:
///
/// ```
///   "cyclades archive\n"  u32 format  its content, in the encoding of states  u64 XXH3 of all that
/// ```
package enum ArchiveFormat {
  struct Header: Codable, Sendable {
    var cluster: String
    /// That of the first shard. It tells a cluster from one that has replaced it under the same name.
    var history: UInt64
  }

  /// A consistent cut, to which the shards can be replayed.
  struct Mark: Codable, Sendable {
    /// By the archiver's clock, just after the cut. If that is far from the cluster's, by the latter.
    var time: UInt64
    var cut: AppBackup.Cut
    /// By shard.
    var counts: [UInt64]
    /// What the archiver's clock showed in that case.
    var disputedTime: UInt64?
  }

  struct Base: Codable, Sendable {
    var manifest: AppBackup.Manifest
    var counts: [UInt64]
    /// By shard; `nil` in format 1.
    var histories: [UInt64]?
  }

  struct Segment: Codable, Sendable {
    /// The checksum of the previous segment, or the ID of the base.
    var previous: UInt64
    /// By shard, for those that have any.
    var commands: [Int: ArchivedCommands]
    /// Needs no command of a later segment.
    var mark: Mark?
    /// The size of the earlier segments; `nil` in format 1.
    var offset: Int?
  }

  package static let headerName = BackupDirectory.archiveHeader
  package static let baseName = "base"
  static let completeName = "complete"
  /// What is deleted first of a chain, in this order.
  package static let markers = [completeName, baseName]
  /// A time is restored as of the last mark before it, unless that is older than this.
  static let markAgeMax: UInt64 = 5000

  private static let magic = Array("cyclades archive\n".utf8)
  /// Format 2 has what an archiver needs to continue a chain, and commands of cluster version 9.
  private static let format: UInt32 = 2

  private static func padded(_ number: UInt64, to width: Int) -> String {
    String(repeating: "0", count: max(0, width - String(number).count)) + String(number)
  }

  static func chainName(at time: UInt64) -> String { "chain-" + padded(time, to: 13) }

  package static func time(ofChain name: String) -> UInt64? {
    UInt64(name.dropFirst(6)).flatMap { chainName(at: $0) == name ? $0 : nil }
  }

  static func segmentName(_ number: UInt64, markedAt time: UInt64) -> String {
    "log-\(padded(number, to: 9))-\(padded(time, to: 13))"
  }

  /// `nil` for another file.
  package static func segment(named name: String) -> (number: UInt64, time: UInt64)? {
    let numbers = name.split(separator: "-").compactMap { UInt64($0) }
    guard numbers.count == 2, segmentName(numbers[0], markedAt: numbers[1]) == name else {
      return nil
    }
    return (numbers[0], numbers[1])
  }

  static func encode(_ content: some Codable & Sendable) throws -> (
    bytes: [UInt8], checksum: UInt64
  ) {
    var output = Reply()
    output.append(contentsOf: magic)
    output.append(littleEndian: format)
    output.append(contentsOf: try StateCodec.codable().encode(content))
    let checksum = BackupDirectory.digest(output.bytes)
    output.append(littleEndian: checksum)
    return (output.bytes, checksum)
  }

  static func decode<Content: Codable & Sendable>(_ bytes: [UInt8], of file: String)
    throws(ReplicationError) -> (content: Content, checksum: UInt64)
  {
    let all = Array(bytes.dropLast(8))
    let checksum = BackupDirectory.digest(all)
    var input = ByteReader(all.rawSpan)
    guard input.read(byteCount: magic.count) == magic, let found = input.read(UInt32.self),
      bytes.rawSpan.littleEndianInteger(at: all.count, as: UInt64.self) == checksum
    else { throw damage("\(file) is corrupt") }
    guard (1...format).contains(found) else {
      throw ReplicationError(
        .incompatibleVersion,
        "\(file) has archive format \(found), but this release reads up to \(format). Upgrade Cyclades"
      )
    }
    guard let content = try? StateCodec<Content>.codable().decode(Array(all[input.offset...]))
    else {
      throw damage("\(file) is malformed")
    }
    return (content, checksum)
  }

  static func damage(_ problem: String) -> ReplicationError {
    ReplicationError(.damagedLog, problem)
  }
}
