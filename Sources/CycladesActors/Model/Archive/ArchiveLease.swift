import CycladesOperations

/// Who archives a shard. While one does, every replica keeps its latest commands, so that a failover
/// leaves no gap.
struct ArchiveLease: Codable, Sendable {
  /// Random. Positions of different histories have nothing in common.
  let history: UInt64
  /// The number of commands since the history began.
  var position: UInt64 = 0
  private(set) var tailBytesMax = 0
  private var archiver: UInt64?
  private var expiresAt: UInt64 = 0
  /// The last time that the archive can restore, or else when it began.
  private var restorableAt: UInt64

  /// An archiver that is held up or restarted may come back within this time.
  private static let graceMilliseconds: UInt64 = 60_000
  /// An archive that has ended this long ago is taken to be given up.
  private static let forgottenMilliseconds: UInt64 = 7 * 86_400_000

  /// False if another archiver has the lease.
  static func renew(_ lease: inout ArchiveLease?, _ renewal: ArchiveRenewal, at time: UInt64)
    -> Bool
  {
    var own = lease ?? ArchiveLease(history: renewal.history, restorableAt: time)
    guard own.archiver == renewal.archiver || own.expiresAt <= time else { return false }
    own.archiver = renewal.isFinal ? nil : renewal.archiver
    own.expiresAt = renewal.isFinal ? time : time + ArchiveRenewal.lifetimeMilliseconds
    own.tailBytesMax = renewal.tailBytesMax
    own.restorableAt = renewal.restorableAt ?? own.restorableAt
    lease = own
    return true
  }

  func isRecording(at time: UInt64) -> Bool { time < expiresAt + Self.graceMilliseconds }

  func age(at time: UInt64) -> Int? {
    time > expiresAt + Self.forgottenMilliseconds ? nil : Int(time - min(time, restorableAt))
  }
}
