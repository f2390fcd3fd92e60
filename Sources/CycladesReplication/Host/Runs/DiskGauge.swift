/// How full the disk of a node with runs is.
package enum DiskLevel: Comparable, Sendable {
  case normal
  /// Garbage is to be merged away early.
  case short
  /// The data must not grow.
  case full
  /// There is room only for what frees space.
  case exhausted
}

/// Derives the `DiskLevel` from measurements. Times are in nanoseconds.
///
/// Whether data may grow depends on its size, and not on the log and the garbage that come and go. When
/// those take the room that flushes, merges and snapshots need, writers first wait, and are then refused.
struct DiskGauge {
  /// A condition that ends at another threshold than it begins.
  private struct Latch {
    private var since: UInt64?

    var isSet: Bool { since != nil }

    mutating func update(begins: Bool, ends: Bool, now: UInt64) {
      if begins { since = since ?? now } else if ends { since = nil }
    }

    func hasLasted(_ duration: UInt64, now: UInt64) -> Bool {
      since.map { now - $0 >= duration } ?? false
    }
  }

  private(set) var level = DiskLevel.normal
  /// Whether writers are to wait, because there may be room in a moment.
  private(set) var isReclaiming = false
  /// Whether refusing writes will not bring the room back, as when another program has taken it.
  private(set) var isBeyondHelp = false
  /// See `RunStatus`.
  private(set) var burstBytes = (usual: Int.max, whenShort: Int.max)
  private var liveBytesWhenFull = 0
  private var full = Latch(), roomy = Latch(), tight = Latch(), overfull = Latch(),
    longLog = Latch(), stuck = Latch()

  /// The sizes of files and the free space do not change at the same instant.
  private static let settlingTime: UInt64 = 500_000_000
  private static let waitMax: UInt64 = 3_000_000_000
  private static let patience: UInt64 = 60_000_000_000
  /// Garbage does not help if there is no room to merge it away.
  private static let stuckMax: UInt64 = 10_000_000_000

  /// - Parameters:
  ///   - reclaimableBytes: What runs and snapshots would give back in compactions, less the room for those.
  ///   - liveBytes: The size of the data.
  ///   - isOutOfSpace: Whether a write has found no room.
  mutating func update(
    _ space: DiskSpace, reclaimableBytes: Int, liveBytes: Int, isOutOfSpace: Bool, now: UInt64
  ) {
    let reserve = space.reserve
    let room = space.free - space.snapshotBytes
    let spare = space.free + space.logBytes + reclaimableBytes
    burstBytes = (max(reserve / 64, (room - reserve) / 32), reserve / 64)
    let wasFull = full.hasLasted(Self.settlingTime, now: now)
    liveBytesWhenFull = wasFull ? max(liveBytesWhenFull, liveBytes) : liveBytes
    let hasShrunk = liveBytes <= liveBytesWhenFull - reserve / 16
    roomy.update(begins: spare >= reserve + reserve / 2, ends: true, now: now)
    full.update(
      begins: spare < reserve,
      ends: !wasFull || hasShrunk || roomy.hasLasted(Self.waitMax, now: now),
      now: now)
    tight.update(
      begins: isOutOfSpace || room < reserve / 2, ends: room >= reserve / 4 * 3, now: now)
    let hasForeignData = spare < reserve / 4 || spare < reserve && liveBytes < reserve / 4
    overfull.update(begins: hasForeignData, ends: true, now: now)
    // Deletions are logged too, and must not outrun the snapshots that shorten the log.
    longLog.update(
      begins: space.free < reserve / 2 && space.logBytes > space.free,
      ends: space.free >= reserve / 2 || space.logBytes < space.free / 2, now: now)
    stuck.update(begins: isOutOfSpace, ends: true, now: now)

    isBeyondHelp =
      overfull.hasLasted(Self.settlingTime, now: now) || stuck.hasLasted(Self.stuckMax, now: now)
      || tight.hasLasted(Self.patience, now: now)
    let isFull = full.hasLasted(Self.settlingTime, now: now)
    if tight.hasLasted(isBeyondHelp ? 0 : Self.waitMax, now: now) {
      level = .exhausted
    } else {
      level = isFull ? .full : space.isFull || full.isSet ? .short : .normal
    }
    isReclaiming =
      level == .exhausted
      ? longLog.isSet && !longLog.hasLasted(Self.waitMax, now: now)
      : tight.isSet || full.isSet && !isFull
  }
}
