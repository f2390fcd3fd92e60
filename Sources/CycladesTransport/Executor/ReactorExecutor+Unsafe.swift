internal import CCycladesReactor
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
/// Tasks and actors share one queue, so a task that prefers this executor calls an actor on it
/// without a thread hop. A job enqueued after the reactor has stopped still runs, in order, on the
/// global executor, so no task is lost.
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
  private let actors = ActorExecutor()

  // Below: only touched on the owner's thread.
  private let jobs = Guarded([ReactorJob]())
  private var running: [ReactorJob] = []
  /// The reactor while it runs.
  private(set) var reactor: Reactor?

  init(mailbox: Mailbox, pool: BufferPool) {
    self.mailbox = mailbox
    self.pool = pool
    actors.owner = self
  }

  /// Whether the calling code is on the reactor's thread.
  public var isCurrent: Bool { owner.load(ordering: .relaxed) == UInt(pthread_self()) }

  /// Runs a job on the reactor's thread, in the order of enqueueing.
  public func enqueue(_ job: consuming ExecutorJob) {
    add(ReactorJob(job: UnownedJob(job), isIsolated: false))
  }

  fileprivate func add(_ job: ReactorJob) {
    if isCurrent {
      jobs.value.append(job)
    } else if !mailbox.post(job) {
      fallback.enqueue(job, of: self)
    }
  }

  /// This executor for an actor's `unownedExecutor`; keep the executor alive as long as the actor.
  public func asUnownedSerialExecutor() -> UnownedSerialExecutor {
    unsafe UnownedSerialExecutor(ordinary: actors)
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
    fallback.start(with: exchange(&jobs.value, with: []), of: self)
  }

  func append(_ more: [ReactorJob]) { jobs.value += more }

  /// Whether there is nothing to run.
  var isIdle: Bool { jobs.value.isEmpty }

  /// Runs what is enqueued, and what that enqueues, up to a limit.
  func runJobs() {
    for _ in 0..<Self.roundsMax where !isIdle {
      swap(&jobs.value, &running)
      run(running)
      running.removeAll(keepingCapacity: true)
    }
  }

  private func run(_ batch: [ReactorJob]) {
    for index in batch.indices {
      if index + 2 < batch.count {
        prefetch(taskAt: unsafe unsafeBitCast(batch[index + 2].job, to: UInt.self))
      }
      run(batch[index])
    }
  }

  func run(_ job: ReactorJob) {
    guard job.isIsolated else {
      return unsafe job.job.runSynchronously(on: asUnownedTaskExecutor())
    }
    unsafe job.job.runSynchronously(
      isolatedTo: asUnownedSerialExecutor(), taskExecutor: asUnownedTaskExecutor())
  }
}

/// Caches a task and the first frames, which follow it. Thousands of tasks do not stay in the cache
/// from one call to the next.
package func prefetch(taskAt address: UInt) { cyc_prefetch(address, 768) }

/// Begins to cache an object that will be used soon.
package func prefetch(_ object: ObjectIdentifier, byteCount: Int) {
  cyc_prefetch(UInt(bitPattern: object), numericCast(byteCount))
}

/// A job in a reactor's queue.
struct ReactorJob: Sendable {
  let job: UnownedJob
  /// Whether it is an actor's. A nonisolated task that ran as isolated would be enqueued again each
  /// time that it leaves that isolation, which is at every async call.
  let isIsolated: Bool
}

/// The identity under which actors enqueue on a `ReactorExecutor`, which tells their jobs from those
/// of tasks. Unchecked: `owner` is set before the first job.
private final class ActorExecutor: SerialExecutor, @unchecked Sendable {
  unowned var owner: ReactorExecutor!

  func enqueue(_ job: consuming ExecutorJob) {
    owner.add(ReactorJob(job: UnownedJob(job), isIsolated: true))
  }

  func checkIsolated() { owner.checkIsolated() }
  func isIsolatingCurrentContext() -> Bool? { owner.isCurrent }
}
