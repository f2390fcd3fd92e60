/// The message type, stored in byte 4 of the frame header.
enum FrameKind: UInt8, Sendable {
  /// Records of a map output.
  case block = 1

  // Worker to coordinator.
  case hello = 16
  case heartbeat = 17
  case mapDone = 18
  case reduceDone = 19
  case failed = 20
  case stalled = 21
  case gaveUp = 22
  /// A cluster worker registers with a node, then reports what it holds of the job it is told
  /// about.
  case registerWorker = 23
  case holdings = 24
  /// The job's code is crashing the worker. Sent on a separate connection.
  case crashReport = 25
  /// Names a worker from which a map's output cannot be fetched.
  case unreachable = 26
  /// A cluster worker leaves because its disk is full or failing.
  case resigned = 27

  // Coordinator to worker.
  case welcome = 32
  /// Also sent by a worker whose program cannot run the job.
  case refused = 33
  case runMap = 34
  case runReduce = 35
  case moved = 36
  case forget = 37
  case abandon = 38
  /// This node is not the leader. The payload lists the nodes, with the leader first if it is
  /// known.
  case redirect = 39
  /// The job is over; a worker of a cluster waits for the next one.
  case dismissed = 40
  /// The addresses of all nodes. It doubles as the node's heartbeat.
  case nodes = 41

  // Between workers.
  case greet = 48
  case pull = 49
  /// Ends the answer to a pull.
  case pulled = 50
  /// The reply to a pull for an output that the worker does not have.
  case gone = 51
  /// A compressed block.
  case packedBlock = 52
  /// Ends the pushed blocks of one map and partition. The acknowledgement has the same kind.
  case pushed = 53

  // Between a driver and the coordinator. `publish` also goes to workers that keep parts for a
  // store.
  case submit = 64
  case accepted = 65
  case ready = 66
  case progress = 67
  case publish = 68
  case published = 69
  case finished = 70
  case cancel = 71
  case listJobs = 72
  case jobs = 73
  case cancelJob = 74
  case cancelled = 75

  // Between a worker and the driver.
  case readFile = 80
  case fileData = 81
  case partData = 82
  case partEnd = 83
  case partKept = 84
  case driverFailed = 85
}
