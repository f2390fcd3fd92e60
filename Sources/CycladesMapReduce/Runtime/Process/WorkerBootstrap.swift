/// The settings a worker process needs to start and connect to its coordinator.
///
/// They are passed in the environment because, unlike arguments, other users cannot read it.
struct WorkerBootstrap: Hashable, Sendable {
  /// The coordinator's port on the loopback interface.
  var port: UInt16
  var job: UInt64
  /// A secret shared by the coordinator and its workers.
  var token: UInt64
  /// The worker's memory budget.
  var memoryBytes: Int
  /// The directory for the worker's spill files.
  var spillFolder: String
}

extension WorkerBootstrap {
  init?(text: String) {
    let parts = text.split(separator: " ", maxSplits: 4)
    guard parts.count == 5, let port = UInt16(parts[0]), let job = UInt64(parts[1], radix: 16),
      let token = UInt64(parts[2], radix: 16), let memoryBytes = Int(parts[3]), memoryBytes > 0
    else { return nil }
    self.init(
      port: port, job: job, token: token, memoryBytes: memoryBytes, spillFolder: String(parts[4]))
  }

  var text: String {
    "\(port) \(String(job, radix: 16)) \(String(token, radix: 16)) \(memoryBytes) "
      + spillFolder
  }
}
