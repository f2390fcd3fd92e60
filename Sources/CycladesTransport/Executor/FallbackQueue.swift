/// Runs the jobs of a `ReactorExecutor` on the global executor once its reactor has stopped: each
/// exactly once, in order and one at a time, so that actors keep their isolation.
final class FallbackQueue: Sendable {
  private enum Phase {
    /// The reactor's thread still owns the executor, although its mailbox may be closed.
    case held
    case idle
    /// One task runs the jobs. Only that task ends this phase, in the critical section in which it
    /// finds no job: an empty queue alone does not mean that the task is gone.
    case draining
  }

  private let state = Lock<(phase: Phase, jobs: [ReactorJob])>((.held, []))

  func enqueue(_ job: ReactorJob, of executor: ReactorExecutor) {
    state.withLock { $0.jobs.append(job) }
    drainIfIdle(executor)
  }

  /// Takes over from the reactor's thread. The jobs that it did not get to run first.
  func start(with pending: [ReactorJob], of executor: ReactorExecutor) {
    state.withLock { state in
      state.jobs.insert(contentsOf: pending, at: 0)
      if state.phase == .held { state.phase = .idle }
    }
    drainIfIdle(executor)
  }

  private func drainIfIdle(_ executor: ReactorExecutor) {
    let isOwner = state.withLock { state in
      guard state.phase == .idle, !state.jobs.isEmpty else { return false }
      state.phase = .draining
      return true
    }
    guard isOwner else { return }
    Task.detached {
      while let batch = self.takeBatch() {
        for job in batch { executor.run(job) }
        // Jobs that keep enqueueing jobs must not occupy a thread of the pool for good.
        await Task.yield()
      }
    }
  }

  private func takeBatch() -> [ReactorJob]? {
    state.withLock { state in
      guard !state.jobs.isEmpty else {
        state.phase = .idle
        return nil
      }
      defer { state.jobs = [] }
      return state.jobs
    }
  }
}
