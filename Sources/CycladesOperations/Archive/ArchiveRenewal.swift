/// Takes, prolongs or ends an archiver's lease on a shard. It is logged.
package struct ArchiveRenewal: Codable, Sendable {
  /// What a node answers for all shards. These values are on the wire.
  package enum Answer: UInt8, Sendable {
    case granted, taken, unavailable, needsUpgrade, stopped, resharded
  }

  package let archiver: UInt64
  /// For a shard that begins one.
  package let history: UInt64
  /// The last time that the archive can restore.
  package let restorableAt: UInt64?
  package let isFinal: Bool
  /// A replica's share of its node's room for the latest commands. The node sets it.
  package var tailBytesMax = 0

  package static let lifetimeMilliseconds: UInt64 = 15_000
}
