/// The progress of a running job.
public struct JobProgress: Sendable, Hashable {
  /// The number of finished map tasks.
  public var mapsDone = 0
  /// The total number of map tasks.
  public var maps = 0
  /// The number of finished output parts.
  public var reducesDone = 0
  /// The total number of output parts.
  public var reduces = 0
  /// The input bytes of the finished map tasks.
  public var inputBytesDone = 0
  /// The total input bytes.
  public var inputBytes = 0
  /// The rows or records that were read so far. With workers, those of the finished map tasks.
  public var rowsDone = 0
  /// Workers connected now.
  public var workers = 0
  /// Workers lost so far.
  public var workersLost = 0
  /// The number of jobs ahead of this one in the cluster's queue. It is 0 once the job has started.
  public var jobsAhead = 0
  /// Whether the tasks are reading a table to find its column types. The job itself follows, and
  /// its progress starts from zero.
  public var isSurvey = false
  /// Time since the start.
  public var elapsed = Duration.zero

  /// Input bytes mapped per second.
  public var bytesPerSecond: Double {
    let seconds = elapsed / .seconds(1)
    return seconds > 0 ? Double(inputBytesDone) / seconds : 0
  }

  /// The estimated fraction of the work that is done. The map phase counts for three quarters, the
  /// reduce phase for one.
  public var fraction: Double {
    let map = inputBytes > 0 ? Double(inputBytesDone) / Double(inputBytes) : 1
    let reduce = reduces > 0 ? Double(reducesDone) / Double(reduces) : 1
    return map * 0.75 + reduce * 0.25
  }

  /// The estimated time remaining at the average rate so far, or nil if it is too early to tell.
  public var remaining: Duration? {
    fraction > 0.01 ? elapsed * ((1 - fraction) / fraction) : nil
  }
}

/// The statistics of a finished job.
public struct JobSummary: Sendable, Hashable {
  /// Input files.
  public var inputFiles = 0
  /// Bytes of input.
  public var inputBytes = 0
  /// Map tasks, one per split.
  public var mapTasks = 0
  /// Map attempts started. This exceeds `mapTasks` if tasks were repeated.
  public var mapAttempts = 0
  /// Reduce tasks, one per part.
  public var reduceTasks = 0
  /// Reduce attempts started.
  public var reduceAttempts = 0
  /// Workers that were lost.
  public var workersLost = 0
  /// Records mapped: lines, or chunks of text for jobs that scan the input themselves.
  public var records = 0
  /// Bad records that were skipped.
  public var badRecords = 0
  /// Pairs emitted.
  public var pairs = 0
  /// Records, after combining, that were shuffled.
  public var shuffledRecords = 0
  /// Bytes of the blocks that were shuffled.
  public var shuffledBytes = 0
  /// Bytes spilled to disk by all processes of the job.
  public var spilledBytes = 0
  /// The job's own counters, by name.
  public var counters: [String: Int] = [:]
  /// What tasks found doubtful in a table, one line each.
  public var warnings: [String] = []
  static let warningPrefix = "warning: "
  /// Records of output.
  public var outputRecords = 0
  /// Bytes of output.
  public var outputBytes = 0
  /// Time from start to the success marker.
  public var duration = Duration.zero

  /// Input bytes per second.
  public var bytesPerSecond: Double {
    let seconds = duration / .seconds(1)
    return seconds > 0 ? Double(inputBytes) / seconds : 0
  }
}
