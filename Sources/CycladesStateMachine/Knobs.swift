/// Limits that are fixed in production. Each seed of the simulator draws its own tiny ones, so that a
/// few seconds of load reach what otherwise takes gigabytes.
///
/// Some decide what replicas apply, so all nodes of a cluster must have the same.
package struct Knobs: Sendable {
  /// The target size of a part of a snapshot. Encoding or restoring one blocks the event loop, at this
  /// size for well below a millisecond.
  package var snapshotPartBytes = 64 << 10
  /// From this size on, a state is freed before the snapshot that replaces it is loaded.
  package var unloadedBytesMin = 1 << 20
  /// The time between two passes of the scrubber over the sorted runs.
  package var runScrubSeconds: UInt64 = 6 * 3600
  /// How far the groups of a reactor together fetch missed entries ahead of the disk.
  package var fetchedBytesMax = 4 << 20
  /// The target size of a part of a split, which is one entry of the target's log.
  package var migrationPartBytes = 128 << 10
  /// The target size of a piece of a value that a transaction transfers.
  package var transferPieceBytes = 1 << 20
  /// The largest value that travels within the steps of a transaction. Larger ones are staged.
  package var inlineValueBytesMax = 32 << 10
  /// The largest command that is one log entry. Larger ones are uploaded in pieces.
  package var entryBytesMax = 17 << 20
  /// The keys that one step visits while a pattern of `--keep-together` takes effect.
  package var keysPerStep = 2048
  /// The sessions of nodes that a group deduplicates, and the size of their cached replies.
  package var nodeSessionsMax = 1024
  package var nodeReplyBytesMax = 32 << 20
  /// The sessions of clients that a shard deduplicates, and the size of their cached replies.
  package var clientSessionsMax = 4096
  package var clientReplyBytesMax = 16 << 20

  @TaskLocal package static var current = Knobs()

  package init() {}
}
