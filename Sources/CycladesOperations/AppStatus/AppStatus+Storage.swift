extension AppStatus {
  /// Where one replica of each shard keeps its actors.
  public struct Storage: Codable, Sendable, Equatable {
    /// The states and idempotency keys that are not in a file yet.
    public package(set) var bufferBytes = 0
    /// The indexes and Bloom filters of the runs, which stay in memory.
    public package(set) var indexBytes = 0
    /// An estimate of the memory of the active actors.
    public package(set) var activeBytes = 0
    /// The size of the runs.
    public package(set) var diskBytes = 0
    /// The number of runs.
    public package(set) var runCount = 0
    /// The runs of any replica that wait for a repair.
    public package(set) var damagedRuns = 0
    /// The blocks that calls have read from runs, since the nodes started.
    public package(set) var coldReads = 0
    /// The merges of runs, since the nodes started.
    public package(set) var merges = 0
    /// What those nodes have written to runs and snapshots.
    public package(set) var writtenBytes = 0
    /// Whether growth is refused, because the disk of a node is full.
    public package(set) var isDiskFull = false

    package init() {}
  }
}

extension AppStatus.Storage {
  /// Adds up the figures of shards; `nil` without any.
  package init?(merging parts: [Self]) {
    if parts.isEmpty { return nil }
    self.init()
    for part in parts {
      bufferBytes += part.bufferBytes
      indexBytes += part.indexBytes
      activeBytes += part.activeBytes
      diskBytes += part.diskBytes
      runCount += part.runCount
      damagedRuns += part.damagedRuns
      coldReads += part.coldReads
      merges += part.merges
      writtenBytes += part.writtenBytes
      isDiskFull = isDiskFull || part.isDiskFull
    }
  }

  var problems: [AppStatus.Problem] {
    var texts: [String] = []
    if damagedRuns > 0 {
      texts.append(
        "\(damagedRuns) \(damagedRuns == 1 ? "file of a run is" : "files of runs are") damaged. "
          + "The nodes' logs name them. If no other replica "
          + "repairs that, give it up with `recover(discardingDamage:)`, or restore a backup.")
    }
    if isDiskFull {
      texts.append("A disk is full, so actors cannot grow. Delete data, or enlarge it.")
    }
    return texts.map { AppStatus.Problem(severity: "warning", text: $0) }
  }
}
