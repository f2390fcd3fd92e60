internal import Dispatch
internal import Glibc
internal import CycladesTransport
internal import Synchronization

/// Runs a node and workers as the tasks of one `srun`, while this process drives the job.
///
/// This process writes the secret to `srun`, which gives its input to all tasks, and then the node's
/// address, which task 0 prints. They exit when that input ends, so they also do if this process is
/// killed.
///
/// Unchecked: `srun` is used by one thread at a time.
final class SlurmLaunch: @unchecked Sendable {
  private let plan: LaunchPlan
  private let note: @Sendable (String) -> Void
  private let secret: Secret
  private let srun: PipedProcess
  private let isDone = Atomic(false)
  private var lastMessage = ""

  init(_ plan: LaunchPlan, _ job: JobConfiguration, prefix: [String]) throws {
    (self.plan, note) = (plan, job.note)
    let options = [
      "--job-name=cyclades", "--ntasks=\(plan.workers)", "--kill-on-bad-exit=0", "--wait=0",
      "--no-kill",
      "--input=all", "--export=ALL",
    ]
    let task = [LaunchPlan.program] + prefix + LaunchedTask.arguments(.slurm, job)
    let made = try LaunchSecret()
    secret = try Secret(text: made.text)
    srun = try PipedProcess([plan.find("srun")] + options + plan.options + task)
    srun.input = Array("\(made.line)\n".utf8)
  }

  func run(_ cancellation: JobCancellation, _ body: (JobCluster) throws -> JobSummary) throws
    -> JobSummary
  {
    var address: SocketAddress?
    defer { stop(hasStarted: address != nil) }
    while address == nil {
      try cancellation.check()
      guard pump() else { throw ended }
      address = srun.output.takeLines().compactMap(LaunchedTask.nodeAddress).first
    }
    var cluster = JobCluster(nodes: [address ?? .loopback()])
    cluster.secret = secret
    cluster.listen =
      try plan.driver
      ?? SocketAddress(host: cluster.nodes[0].host.contains(":") ? "::" : "0.0.0.0", port: 0)
    srun.input += Array("\(cluster.nodes[0])\n".utf8)

    let watched = DispatchSemaphore(value: 0)
    let isWatching = startThread(name: "srun") { [self] in
      while !isDone.load(ordering: .relaxed), pump() {}
      if srun.termination != nil { cancellation.cancel() }
      watched.signal()
    }
    guard isWatching else { throw MapReduceError.noThread }
    let result = Result { try body(cluster) }
    isDone.store(true, ordering: .relaxed)
    watched.wait()
    if case .failure = result, srun.termination != nil { throw ended }
    return try result.get()
  }

  /// Passes on the messages of Slurm and its tasks. Returns false once `srun` has ended.
  private func pump() -> Bool {
    srun.pump(milliseconds: 50)
    for line in srun.errors.takeLines() {
      note(line)
      lastMessage = line
    }
    return srun.termination == nil
  }

  private var ended: MapReduceError {
    MapReduceError(.worker, "srun ended before the job: \(lastMessage)")
  }

  private func stop(hasStarted: Bool) {
    func wait() {
      let deadline = ContinuousClock.now + .seconds(10)
      while srun.termination == nil, .now < deadline { srun.pump(milliseconds: 50) }
    }
    srun.endsInput = true
    if hasStarted { wait() }
    // This also takes a job out of Slurm's queue.
    srun.signal(SIGTERM)
    wait()
  }
}
