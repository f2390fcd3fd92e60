import CycladesState

/// What a backup asks the leader of a shard. Each is a linearizable read, and may arrive twice.
enum BackupQuery: Codable {
  /// Answered once the shard has a leader that takes backups.
  case probe
  /// Holds the shard's commands for at most `lease` milliseconds, and gives a `Capture` once those in
  /// flight are applied. Without a lease it gives one at once.
  case capture(backup: UInt64, lease: Int)
  /// The same for an archive, from cluster version 8 on. The `Capture` has a position.
  case captureForArchive(backup: UInt64, lease: Int, content: Content)
  /// The same for some types of actors, from cluster version 9 on.
  case captureTypes(backup: UInt64, lease: Int, types: [String])
  /// Gives the next `ArchivedCommands`, unless they are gone.
  case commands(after: ArchivePosition)
  /// Ends the hold. The capture is gone if the state has changed since.
  case confirm(capture: UInt64)
  /// Gives a part, or no bytes after the last. Parts are read in order.
  case read(capture: UInt64, part: Int)
  /// Postpones the expiry of a capture.
  case keep(capture: UInt64)
  case discard(backup: UInt64)

  struct Capture: Codable {
    /// Random, because two leaders may each have a capture for one backup.
    var id: UInt64
    var cut: AppBackup.Cut
    var position: ArchivePosition?
  }

  enum Content: Codable {
    /// Only the position.
    case mark
    /// What a replay begins with, as `BasePart`s.
    case base
  }

  /// The first byte of an answer.
  enum Status: UInt8 {
    case done
    /// Ask again soon.
    case pending
    /// The leader has no such capture.
    case gone
  }

  /// Its `GroupQuery`.
  static let kind: UInt8 = 6
  /// A capture expires after this long without a query.
  static let lifetime = Duration.seconds(30)
  static let leaseMax = 400
}
