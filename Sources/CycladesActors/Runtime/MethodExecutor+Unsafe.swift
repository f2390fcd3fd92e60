import CycladesSupport
import CycladesTransport
import DequeModule
import Dispatch
import Glibc

/// The thread pool that runs the methods of all actors in this process.
///
/// Swift's global executor has one thread per core. There, a few methods that block or spin would
/// stop every task, including the callers that wait for their timeouts. This pool replaces a thread
/// that is stuck in one job.
@safe final class MethodExecutor: TaskExecutor {
  static let shared = MethodExecutor()

  /// Unchecked: it is only used under the pool's lock.
  private final class PoolThread: @unchecked Sendable {
    var id: pthread_t?
    var isRunning = false
    /// When `supervise` first saw its current job.
    var seenAt: ContinuousClock.Instant?
    /// Whether it exits after its current job.
    var isReplaced = false
  }

  private enum Wakeup {
    case signal
    case start(PoolThread)
  }

  private struct Pool {
    let width = SystemLimits().processorCount
    var jobs = Deque<UnownedJob>()
    /// Those that are not replaced.
    var threads: [PoolThread] = []
    var idleCount = 0, replacedCount = 0
    /// One thread wakes at a time, and wakes the next if jobs remain.
    var isWaking = false

    mutating func wakeup() -> Wakeup? {
      guard !jobs.isEmpty, !isWaking, idleCount > 0 || threads.count < width else { return nil }
      isWaking = true
      guard idleCount == 0 else {
        idleCount -= 1
        return .signal
      }
      let thread = PoolThread()
      threads.append(thread)
      return .start(thread)
    }
  }

  private let pool = Lock(Pool())
  private let idle = DispatchSemaphore(value: 0)

  private static let stuckAfter = Duration.milliseconds(250)
  private static let replacedMax = 64

  func enqueue(_ job: consuming ExecutorJob) {
    let (job, caller) = (UnownedJob(job), pthread_self())
    let wakeup = pool.withLock { pool in
      pool.jobs.append(job)
      // A method hops to its actor and back through here, and its own thread is about to be free.
      let isHop = pool.jobs.count == 1 && pool.threads.contains { $0.id == caller }
      return isHop ? nil : pool.wakeup()
    }
    perform(wakeup)
  }

  /// Replaces stuck threads, and wakes one for a job that waits. Call it periodically.
  func supervise() {
    let now = ContinuousClock.now
    let wakeup = pool.withLock { pool in
      for thread in pool.threads where thread.isRunning && pool.replacedCount < Self.replacedMax {
        thread.seenAt = thread.seenAt ?? now
        thread.isReplaced = now - thread.seenAt! >= Self.stuckAfter
        if thread.isReplaced { pool.replacedCount += 1 }
      }
      pool.threads.removeAll(where: \.isReplaced)
      return pool.wakeup()
    }
    perform(wakeup)
  }

  private func perform(_ wakeup: Wakeup?) {
    switch wakeup {
    case .signal: idle.signal()
    case .start(let thread):
      if startThread(name: "methods", { withSignalStack { self.run(thread) } }) { return }
      // `supervise` tries again.
      pool.withLock { pool in
        pool.threads.removeAll { $0 === thread }
        pool.isWaking = false
      }
    case nil: break
    }
  }

  private func run(_ thread: PoolThread) {
    pool.withLock { _ in thread.id = pthread_self() }
    var hasWoken = true
    while let (job, wakeup) = next(for: thread, hasWoken: hasWoken) {
      perform(wakeup)
      hasWoken = job == nil
      if let job { unsafe job.runSynchronously(on: asUnownedTaskExecutor()) } else { idle.wait() }
    }
  }

  /// `nil` if the thread is to exit. Without a job it counts as idle.
  private func next(for thread: PoolThread, hasWoken: Bool) -> (UnownedJob?, Wakeup?)? {
    pool.withLock { pool in
      guard !thread.isReplaced else {
        pool.replacedCount -= 1
        return nil
      }
      if hasWoken { pool.isWaking = false }
      let job = pool.jobs.popFirst()
      (thread.isRunning, thread.seenAt) = (job != nil, nil)
      if job == nil { pool.idleCount += 1 }
      return (job, pool.wakeup())
    }
  }
}
