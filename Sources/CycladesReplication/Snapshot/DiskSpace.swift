/// Decides whether the disk has enough space for the log and the next snapshot.
///
/// The log can be compacted only when a new snapshot covers it, and the old one stays until then:
///
/// ```
///   | snapshot | log ................ | the next snapshot | some segments |
/// ```
///
/// So a snapshot starts before the log takes the space for it. The rest is reserved for commands
/// that free space, because deletions are logged too.
struct DiskSpace {
  /// Free and total bytes of the disk, with the `Ballast` as free; unlimited until the first measurement.
  var free = Int.max
  var total = Int.max
  /// The space that the next snapshot, the flushes and the largest merge of runs still need, summed over the
  /// node's reactors.
  var snapshotBytes = 0
  /// The size of their logs.
  var logBytes = 0
  let segmentBytes: Int

  private static let segmentsKept = 8

  /// On a small disk, an eighth of it.
  var reserve: Int { min(Self.segmentsKept * segmentBytes, total / 8) }

  /// Whether only commands that free space should be accepted.
  var isFull: Bool { free - snapshotBytes < reserve }

  /// Whether to compact the log early. It may grow by a snapshot's size while one is written.
  var isShort: Bool { free - 2 * snapshotBytes < reserve + reserve / 2 }

  /// Whether the log uses half of the space available to it. On a disk that is permanently short, a
  /// snapshot is worthwhile only then.
  var isLogLong: Bool { logBytes > free - snapshotBytes - reserve }

  /// Whether a snapshot of this size can be written completely.
  func fits(_ byteCount: Int) -> Bool { free - byteCount >= min(byteCount, reserve / 2) }
}
