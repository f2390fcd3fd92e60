import CycladesPlanted
import CycladesState

/// One attempt to capture all shards as they were at one instant.
///
/// It is a double collect: after all shards are captured, each confirms by a second linearizable read
/// that it has not changed. All captures were then current between the two rounds. That depends on no
/// clock. The leaders hold their commands only so that it succeeds under load, and for at most a lease.
struct CutAttempt: Codable {
  let backup: UInt64
  /// In milliseconds.
  let lease: Int
  /// `nil` for a backup.
  var content: BackupQuery.Content?
  /// See `AppBackup.Manifest.types`.
  var types: [String]?

  /// `nil` if a shard has changed, or has another leader.
  func run(_ leaders: ShardLeaders) async throws -> [BackupQuery
    .Capture]?
  {
    guard leaders.shards.count > 1 else { return try await capture(leaders, lease: 0) }
    // No shard is held while another elects a leader.
    _ = try await leaders.askAll { _ in .probe }
    guard let captures = try await capture(leaders, lease: lease) else { return nil }
    let isConfirmed = try await leaders.askAll { .confirm(capture: captures[$0].id) } != nil
    return isConfirmed || planted("unconfirmedCut") ? captures : nil
  }

  private func capture(_ leaders: ShardLeaders, lease: Int) async throws -> [BackupQuery.Capture]? {
    let query: BackupQuery =
      content.map { .captureForArchive(backup: backup, lease: lease, content: $0) }
      ?? types.map { .captureTypes(backup: backup, lease: lease, types: $0) }
      ?? .capture(backup: backup, lease: lease)
    return try await leaders.askAll { _ in query }?
      .map { try StateCodec.codable().decode($0) }
  }
}
