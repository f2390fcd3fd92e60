/// How well a host keeps up with the runs of its groups.
package struct RunStatus: Sendable {
  /// The sealed rows that are still in memory, and the most runs of any group. Neither counts what
  /// slower writers would not reduce: the backlog of a catch-up, and a group with a damaged run.
  package var unwrittenBytes = 0
  package var runCountMax = 0
  /// Whether the disk has completed a run lately. One that hangs is left behind, not waited for.
  package var isProgressing = false
  /// About the size of the groups' data, without garbage.
  package var liveBytes = 0
  /// See `DiskSpace`.
  package var reserveBytes = Int.max
  /// What a leader may write before an alarm could stop it, while all disks have room and otherwise.
  package var burstBytes = (usual: Int.max, whenShort: Int.max)
  /// See `DiskGauge`.
  package var diskLevel = DiskLevel.normal
  package var isReclaiming = false
  package var isBeyondHelp = false
  /// Whether a peer cannot catch up, because its snapshot names a run that is lost.
  package var lacksRunForPeer = false

  package init() {}
}

/// What a host has done for one group since its start.
package struct RunCounters: Sendable {
  package var merges = 0
  /// Of runs and snapshots.
  package var writtenBytes = 0

  package init() {}
}

/// What a host's runs take of its disk.
struct RunUsage {
  /// For the flushes that are due.
  private(set) var unwrittenBytes = 0
  /// For the largest merge, or for the rest of those that are under way.
  private(set) var mergeBytes = 0
  /// What is left of the files once each group has one run without garbage, less the room for the largest.
  private(set) var reclaimableBytes = 0
  private(set) var liveBytes = 0

  init() {}

  /// - Parameters:
  ///   - fileBytes: Of all runs, also those that are merged away or half written.
  ///   - mergingBytes: What the merges that are under way have yet to write.
  init(_ machines: [any RunMachine], fileBytes: Int, mergingBytes: Int, snapshotBytes: Int) {
    var (current, largest, kept, largestKept) = (0, 0, 0, 0)
    for machine in machines {
      let (runs, live) = (machine.runs, machine.liveByteCount)
      current += runs.byteCount
      unwrittenBytes += runs.unwrittenByteCount
      largest = max(largest, runs.byteCount)
      // Small rows have more overhead, which the oldest run shows.
      let compacted = max(machine.compactedByteCount, runs.oldestByteCount)
      kept += compacted
      largestKept = max(largestKept, compacted)
      liveBytes += live
    }
    // The inputs and outputs of earlier merges give their room to the next.
    let transient = fileBytes - (current - unwrittenBytes)
    mergeBytes = max(mergingBytes, largest - max(0, transient))
    reclaimableBytes = fileBytes + snapshotBytes - kept - largestKept
  }
}
