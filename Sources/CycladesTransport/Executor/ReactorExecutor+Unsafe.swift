internal import Glibc
import Synchronization

/// A reactor's thread as an executor for tasks and actors.
///
/// ```swift
/// let task = Task(executorPreference: group.next()) { ... }   // runs on the reactor's thread
/// actor Registry {
///   nonisolated let executor: ReactorExecutor
///   nonisolated var unownedExecutor: UnownedSerialExecutor { executor.actorExecutor }
/// }
/// ```
///
/// A job enqueued from the reactor's own thread costs an array append, and runs before the event
/// loop iteration ends. A job from another thread goes through the mailbox, and wakes the reactor
/// only if it is parked. Jobs must not block, because that stalls the event loop.
///
/// One queue serves as both task executor and serial executor, so a task that prefers it calls an
/// actor on it without a thread hop. A job enqueued after the reactor has stopped still runs, in
/// order, on the global executor, so no task is lost.
@safe public final class ReactorExecutor: SerialExecutor, TaskExecutor, @unchecked Sendable {
  /// The number of rounds of jobs, each enqueued by the previous round, that run before the reactor
  /// polls for input again.
  private static let roundsMax = 16

  let mailbox: Mailbox
  /// The pool that this reactor's slices return to; retained until the last slice is gone.
  let pool: BufferPool
  /// The thread that runs the reactor, 0 while none does.
  private let owner = Atomic<UInt>(0)
  private let fallback = FallbackQueue()

  // Below: only touched on the owner's thread.
  private var jobs: [UnownedJob] = []
  private var running: [UnownedJob] = []
  /// The reactor while it runs.
  private(set) var reactor: Reactor?

  init(mailbox: Mailbox, pool: BufferPool) {
    self.mailbox = mailbox
    self.pool = pool
  }

  /// Whether the calling code is on the reactor's thread.
  public var isCurrent: Bool { owner.load(ordering: .relaxed) == UInt(pthread_self()) }

  /// Runs a job on the reactor's thread, in the order of enqueueing.
  public func enqueue(_ job: consuming ExecutorJob) {
    let job = UnownedJob(job)
    if isCurrent {
      jobs.append(job)
    } else if !mailbox.post(job) {
      fallback.enqueue(job, of: self)
    }
  }

  /// This executor for an actor's `unownedExecutor`; keep the executor alive as long as the actor.
  public func asUnownedSerialExecutor() -> UnownedSerialExecutor {
    unsafe UnownedSerialExecutor(ordinary: self)
  }

  /// The `unownedExecutor` of an actor that retains this executor, which makes it safe to use.
  @safe public var actorExecutor: UnownedSerialExecutor { unsafe asUnownedSerialExecutor() }

  /// This executor as a task's preference.
  public func asUnownedTaskExecutor() -> UnownedTaskExecutor {
    unsafe UnownedTaskExecutor(ordinary: self)
  }

  /// Traps unless the calling code is on the reactor's thread.
  public func checkIsolated() {
    precondition(isCurrent, "not on the reactor's thread")
  }

  /// Whether the calling code is on the reactor's thread.
  public func isIsolatingCurrentContext() -> Bool? { isCurrent }

  // MARK: For the reactor

  func adopt(_ reactor: Reactor) {
    self.reactor = reactor
    owner.store(UInt(pthread_self()), ordering: .relaxed)
  }

  /// The reactor has ended; its mailbox is closed.
  func abandon() {
    owner.store(0, ordering: .relaxed)
    reactor = nil
    fallback.start(with: jobs, of: self)
    jobs = []
  }

  func append(_ more: [UnownedJob]) { jobs += more }

  /// Whether there is nothing to run.
  var isIdle: Bool { jobs.isEmpty }

  /// Runs what is enqueued, and what that enqueues, up to a limit.
  func runJobs() {
    for _ in 0..<Self.roundsMax where !jobs.isEmpty {
      swap(&jobs, &running)
      for job in running { run(job) }
      running.removeAll(keepingCapacity: true)
    }
  }

  func run(_ job: UnownedJob) {
    unsafe job.runSynchronously(
      isolatedTo: asUnownedSerialExecutor(), taskExecutor: asUnownedTaskExecutor())
  }
}
