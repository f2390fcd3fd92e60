/// A map task or a reduce task.
enum TaskID: Hashable, Sendable {
  case map(Int)
  case reduce(Int)
}

/// One try at a task. Attempts of a task are numbered in order of assignment.
struct Attempt: Hashable, Sendable {
  var task: TaskID
  var number: Int
}

/// The state that a worker reports when it reconnects: its running attempt, and all results whose
/// reports may have been lost.
struct WorkerHoldings: Hashable, Sendable {
  var running: Attempt?
  /// Its map outputs, sorted by map.
  var maps: [HeldMap] = []
  /// Its finished parts.
  var parts: [HeldPart] = []

  struct HeldMap: Hashable, Sendable {
    var map: Int
    var attempt: Int
    var report: MapReport
  }

  struct HeldPart: Hashable, Sendable {
    var partition: Int
    var attempt: Int
    var info: PartInfo
  }
}

/// An input to the coordinator.
enum CoordinatorEvent {
  /// A worker of the right build has connected.
  case joined(WorkerID)
  /// A worker has reconnected, possibly from an earlier coordinator, and reports its state.
  case rejoined(WorkerID, WorkerHoldings)
  /// A worker's connection or process has ended.
  case lost(WorkerID)
  /// A heartbeat. Task reports count as heartbeats too.
  case heard(WorkerID)
  /// The time in milliseconds on a monotonic clock.
  case tick(UInt64)
  case mapDone(WorkerID, map: Int, attempt: Int, MapReport)
  case reduceDone(WorkerID, partition: Int, attempt: Int, PartInfo)
  /// An attempt ended with an error of the job, its input or its output.
  case failed(WorkerID, Attempt, MapReduceError)
  /// A worker leaves because of a fault of its machine, not of the job.
  case resigned(WorkerID, MapReduceError)
  /// The job's code crashed the worker on this record.
  case trapped(WorkerID, Attempt, BadRecord)
  /// An attempt failed through no fault of the job: something it needed was unreachable, or a
  /// spilled map output cannot be read back. The task is retried a few times.
  case gaveUp(WorkerID, Attempt, MapReduceError)
  /// Another worker repeatedly failed to fetch this map output from this worker.
  case unreachable(WorkerID, Attempt, MapReduceError)
  /// A running reduce is not receiving a map's output.
  case stalled(WorkerID, partition: Int, attempt: Int, map: Int)
  /// The decision is durable in the job log.
  case logged(Decision)
  /// The part has its final name, or is in the store.
  case published(partition: Int)
  /// Something outside the tasks failed, or the job was cancelled.
  case stopped(MapReduceError)
}

/// An action that the coordinator requests.
enum CoordinatorEffect {
  case runMap(WorkerID, map: Int, attempt: Int)
  /// `sources` names, for every map, the attempt and the worker to pull from.
  case runReduce(WorkerID, partition: Int, attempt: Int, sources: [MapSource])
  /// Tells a running reduce where a map's output is now.
  case moved(WorkerID, partition: Int, attempt: Int, map: Int, MapSource)
  /// The worker may forget this output.
  case forget(WorkerID, map: Int, attempt: Int)
  /// Tells the worker to stop this attempt. Its report will be ignored.
  case abandon(WorkerID, Attempt)
  /// Appends a decision to the job log, in order. Answered by `logged`.
  case log(Decision)
  /// Renames the committed attempt to the part's final name. Answered by `published` or `stopped`.
  case publish(partition: Int, attempt: Int)
  /// The worker writes the part that it keeps into the store; answered by `published`, or `failed`.
  case write(WorkerID, partition: Int, attempt: Int)
  /// Starts one more worker.
  case spawn
  /// Every part is published. The last effect.
  case complete
  /// The job has failed. The last effect.
  case fail(MapReduceError)
}

/// The location of a map's output.
struct MapSource: Hashable, Sendable {
  var attempt: Int
  var worker: WorkerID
}
