import CycladesTransport

/// Runs tasks in the order of their wake-ups, when its owner asks for it.
@safe final class SteppedExecutor: TaskExecutor {
  private let jobs = Lock([UnownedJob]())

  func enqueue(_ job: consuming ExecutorJob) {
    let job = UnownedJob(job)
    jobs.withLock { $0.append(job) }
  }

  /// Runs what is enqueued; false if there was nothing.
  func step() -> Bool {
    let batch = jobs.withLock { exchange(&$0, with: []) }
    for job in batch { unsafe job.runSynchronously(on: asUnownedTaskExecutor()) }
    return !batch.isEmpty
  }
}
