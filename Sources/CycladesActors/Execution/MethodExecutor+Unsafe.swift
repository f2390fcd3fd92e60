import CycladesSupport
import CycladesReplication
import CycladesTransport
import DequeModule
import Dispatch
import Glibc
import Synchronization

/// The thread pool that runs the methods of all actors in this process.
///
/// Swift's global executor has one thread per core. There, a few methods that block or spin would
/// stop every task, including the callers that wait for their timeouts. This pool replaces a thread
/// that is stuck in one job.
@safe final class MethodExecutor: TaskExecutor {
  static let shared = MethodExecutor()

  /// Unchecked: its variables are used under the pool's lock, and `isQueueing` and `budget` only by itself.
  private final class PoolThread: @unchecked Sendable {
    var isRunning = false
    /// When `supervise` first saw its current job.
    var seen: (job: UInt, at: ContinuousClock.Instant)?
    /// Whether it exits after its current job.
    let isReplaced = Atomic(false)
    /// The hops and methods that are left of its slice.
    var budget = 0
    /// Its `stat` file in /proc.
    var status: Int32 = -1
    var clock: ThreadClock?
    var isQueueing = false
    let jobCount = Atomic<UInt>(0)
    /// The job that it has enqueued last. A method's hops to its actor and back take this way.
    private let next = Atomic<UInt>(0)

    deinit { if status >= 0 { close(status) } }

    func exchangeNext(_ job: UnownedJob?) -> UnownedJob? {
      let bits = job.map { unsafe unsafeBitCast($0, to: UInt.self) } ?? 0
      let old = next.exchange(bits, ordering: .acquiringAndReleasing)
      return old == 0 ? nil : unsafe unsafeBitCast(old, to: UnownedJob.self)
    }

    /// Whether it waits for something other than a processor.
    var isBlocked: Bool {
      var line = [UInt8](repeating: 0, count: 64)
      guard unsafe pread(status, &line, line.count - 2, 0) > 0,
        let nameEnd = line.lastIndex(of: UInt8(ascii: ")"))
      else { return false }
      return line[nameEnd + 2] != UInt8(ascii: "R")
    }
  }

  private enum Wakeup {
    case signal
    case start(PoolThread)
  }

  private struct Pool {
    let width = SystemLimits().processorCount
    var jobs = Deque<UnownedJob>()
    var threads: [PoolThread] = []
    var idleCount = 0, replacedCount = 0
    /// One thread wakes at a time, and wakes the next if jobs remain.
    var isWaking = false

    var canWake: Bool { idleCount > 0 || threads.count - replacedCount < width }

    mutating func wakeup() -> Wakeup? {
      guard !jobs.isEmpty, !isWaking, canWake else { return nil }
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

  private let threadKey: pthread_key_t = {
    var key = pthread_key_t()
    precondition(unsafe pthread_key_create(&key, nil) == 0, "no thread-specific key is left")
    return key
  }()

  /// A thread that computes is replaced late, because another one adds no processor.
  private static let blockedAfter = Duration.milliseconds(1)
  private static let stuckAfter = Duration.milliseconds(250)
  private static let replacedMax = 64
  /// The hops and methods after which a worker gives way to the queue, between two methods.
  private static let sliceLength = 1024
  /// A method that takes this many further hops without a pause gives way too.
  private static let hopsMax = 4096

  private var current: PoolThread? {
    unsafe pthread_getspecific(threadKey).map {
      unsafe Unmanaged.fromOpaque($0).takeUnretainedValue()
    }
  }

  func enqueue(_ job: consuming ExecutorJob) {
    var job = UnownedJob(job)
    if let thread = current {
      if thread.isQueueing { return pool.withLock { $0.jobs.append(job) } }
      guard let displaced = thread.exchangeNext(job) else { return }
      job = displaced
    }
    let wakeup = pool.withLock { pool in
      pool.jobs.append(job)
      return pool.wakeup()
    }
    perform(wakeup)
  }

  /// The tasks that `body` starts or resumes wait for a free thread, and only `supervise` wakes one.
  func enqueueBehind(_ body: () -> Void) {
    current?.isQueueing = true
    body()
    current?.isQueueing = false
  }

  /// Counts a method that the current task is about to start; false if it should give way instead.
  func admitsMethod() -> Bool {
    guard let thread = current else { return true }
    thread.budget -= 1
    return thread.budget > 0 && !thread.isReplaced.load(ordering: .relaxed)
  }

  /// The CPU time of its present threads.
  var cpuNanoseconds: UInt64 {
    pool.withLock { $0.threads.reduce(0) { $0 + ($1.clock?.nanoseconds ?? 0) } }
  }

  /// Replaces stuck threads, and wakes one for a job that waits. Call it periodically.
  func supervise() {
    let now = ContinuousClock.now
    let wakeup = pool.withLock { pool in
      for thread in pool.threads where thread.isRunning {
        let job = thread.jobCount.load(ordering: .relaxed)
        if thread.seen?.job != job { thread.seen = (job, now) }
        let age = now - thread.seen!.at
        guard age >= Self.blockedAfter else { continue }
        if let waiting = thread.exchangeNext(nil) { pool.jobs.append(waiting) }
        guard !thread.isReplaced.load(ordering: .relaxed), !pool.jobs.isEmpty, !pool.canWake,
          pool.replacedCount < Self.replacedMax,
          age >= Self.stuckAfter || thread.isBlocked
        else { continue }
        thread.isReplaced.store(true, ordering: .relaxed)
        pool.replacedCount += 1
      }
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
    let status = unsafe open("/proc/thread-self/stat", O_RDONLY | O_CLOEXEC)
    pool.withLock { _ in
      thread.status = status
      thread.clock = ThreadClock()
    }
    unsafe pthread_setspecific(threadKey, Unmanaged.passUnretained(thread).toOpaque())
    defer { pthread_setspecific(threadKey, nil) }
    var hasWoken = true
    while let (job, wakeup) = next(for: thread, hasWoken: hasWoken) {
      perform(wakeup)
      hasWoken = job == nil
      if let job { run(job, on: thread) } else { idle.wait() }
    }
    perform(pool.withLock { $0.wakeup() })
  }

  private func run(_ first: UnownedJob, on thread: PoolThread) {
    var job = first
    thread.budget = Self.sliceLength
    while thread.budget > -Self.hopsMax {
      thread.budget -= 1
      thread.jobCount.store(thread.jobCount.load(ordering: .relaxed) &+ 1, ordering: .relaxed)
      unsafe job.runSynchronously(on: asUnownedTaskExecutor())
      guard let next = thread.exchangeNext(nil) else { return }
      job = next
    }
    pool.withLock { $0.jobs.append(job) }
  }

  /// `nil` if the thread is to exit. Without a job it counts as idle.
  private func next(for thread: PoolThread, hasWoken: Bool) -> (UnownedJob?, Wakeup?)? {
    pool.withLock { pool in
      guard !thread.isReplaced.load(ordering: .relaxed) else {
        pool.replacedCount -= 1
        pool.threads.removeAll { $0 === thread }
        return nil
      }
      if hasWoken { pool.isWaking = false }
      let job = pool.jobs.popFirst()
      thread.isRunning = job != nil
      thread.seen = nil
      if job == nil { pool.idleCount += 1 }
      return (job, pool.wakeup())
    }
  }
}
