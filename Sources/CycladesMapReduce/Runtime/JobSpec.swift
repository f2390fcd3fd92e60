/// The description of a job that its coordinator needs: setup, splits and scheduling options.
struct JobSpec: Sendable {
  /// Identifies the run in every frame, so that frames of another job are rejected.
  var id: UInt64
  var setup: JobSetup
  var splits: [InputSplit]
  var fileCount: Int
  /// Silence after which a worker is suspected.
  var timeoutMilliseconds: Int
  var backups: Bool
  /// Whether to record a task trace.
  var isTraced = false

  /// A summary with only the figures that are known before the start.
  var summary: JobSummary {
    var summary = JobSummary()
    summary.inputFiles = fileCount
    summary.inputBytes = splits.reduce(0) { $0 + $1.byteCount }
    summary.mapTasks = splits.count
    summary.reduceTasks = setup.partitions
    return summary
  }

  /// Progress at the start.
  var progress: JobProgress {
    var progress = JobProgress()
    progress.isSurvey = setup.isSurvey
    progress.maps = splits.count
    progress.reduces = setup.partitions
    progress.inputBytes = splits.reduce(0) { $0 + $1.byteCount }
    return progress
  }

  /// Describes a task, and for a map the start of its input.
  func describe(_ task: TaskID) -> String {
    guard case .map(let map) = task, let first = splits[map].segments.first else {
      switch task {
      case .map(let map): return "map \(map)"
      case .reduce(let partition): return "reduce \(partition)"
      }
    }
    return "map \(map) (\(splits[map].byteCount) bytes from \(first.path) at byte \(first.offset))"
  }
}
