import CycladesState
import CycladesTransport
import DequeModule
import Synchronization

/// Runs the jobs of a reactor's actors, with one hop to a thread and one back for each batch.
///
/// One worker runs a batch, or as much as its thread admits. While jobs or outcomes wait, a *spare*
/// worker is queued behind it on the executor. That one starts when a method suspends, or on another
/// thread when a method takes long, and so no method holds up the rest of its batch.
final class MethodWorkers: Sendable {
  typealias Perform = nonisolated(nonsending) @Sendable (MethodRun) async -> Void

  /// What the reactor collects.
  struct Outcomes {
    /// For each actor in the order of their runs.
    var finished: [Work] = []
    /// Those whose jobs have ended, perhaps with work left.
    var released: [Activation] = []

    var isEmpty: Bool { finished.isEmpty && released.isEmpty }
  }

  private struct State {
    var jobs = Deque<Activation>()
    var outcomes = Outcomes()
    /// Those that are in a method.
    var busy: [MethodRun] = []
    var idle: [Resumption<Bool>] = []
    var overdue = OverdueRuns()
    var lastNumber: UInt64 = 0
    var hasSpare = false, hasNotified = false, isStopped = false
    /// How many of `busy`, from its start, the current pass of `tick` has yet to check.
    var uncheckedCount = 0

    /// The part of `busy` for one tick. Passes go backwards, as removals move runs, and so miss none.
    mutating func nextToCheck() -> ArraySlice<MethodRun> {
      let end = uncheckedCount == 0 ? busy.count : min(uncheckedCount, busy.count)
      uncheckedCount = max(0, end - MethodWorkers.checksPerTick)
      return busy[uncheckedCount..<end]
    }

    mutating func release(_ activation: Activation, instance: (any AnyObject & Sendable)?) {
      activation.instance = instance
      activation.run = nil
      outcomes.released.append(activation)
    }

    /// Most actors have left the cache since their last call.
    func prefetchJobs() {
      if jobs.count > 1 { prefetch(ObjectIdentifier(jobs[1]), byteCount: 256) }
      guard let next = jobs.first else { return }
      if let work = next.job.first.map(ObjectIdentifier.init) { prefetch(work, byteCount: 256) }
      if let instance = next.instance.map(ObjectIdentifier.init) {
        prefetch(instance, byteCount: 192)
      }
    }

    mutating func setBusy(_ run: MethodRun, _ isBusy: Bool) {
      if isBusy, run.busyIndex == nil {
        run.busyIndex = busy.count
        busy.append(run)
      } else if !isBusy, let index = run.busyIndex {
        busy.swapAt(index, busy.count - 1)
        busy[index].busyIndex = index
        busy.removeLast().busyIndex = nil
      }
    }

    mutating func abandon(_ run: MethodRun) {
      run.isAbandoned = true
      run.turn.end()
      run.work.isAbandoned = true
      run.work.blame = run.turn.blame
      run.work.returnPermit()
      release(run.activation!, instance: nil)
    }
  }

  private let state = Lock(State())
  private let executor: any TaskExecutor
  /// `nil` in a simulation.
  private let pool: MethodExecutor?
  private let node: NodeID
  private let perform: Perform
  /// Has the reactor call `collect`.
  private let notify: @Sendable () -> Void

  private static let idleMax = 1024
  /// Bounds a tick, which with many suspended methods would take all of the reactor's time.
  private static let checksPerTick = 256

  init(
    on executor: any TaskExecutor, node: NodeID, perform: @escaping Perform,
    notify: @escaping @Sendable () -> Void
  ) {
    self.executor = executor
    self.node = node
    self.perform = perform
    self.notify = notify
    pool = executor as? MethodExecutor
  }

  /// Whether a thread of this process has trapped. No method starts from then on.
  var isDying: Bool { pool != nil && ProcessCrash.hasTrapped }

  /// Of the methods of all reactors in this process; 0 in a simulation.
  var cpuNanoseconds: UInt64 { pool?.cpuNanoseconds ?? 0 }

  // MARK: The reactor's side

  func submit(_ jobs: [Activation]) {
    let hadSpare = state.withLock {
      $0.jobs.append(contentsOf: jobs)
      return exchange(&$0.hasSpare, with: true)
    }
    if !hadSpare { wakeSpare() }
  }

  /// Exchanges empty lists for the outcomes.
  func collect(into outcomes: inout Outcomes) {
    state.withLock {
      $0.hasNotified = false
      swap(&$0.outcomes, &outcomes)
    }
  }

  /// Finds a thread for a spare that waits, and returns whether there was one.
  @discardableResult func supervise() -> Bool {
    guard let pool else { return false }
    pool.supervise()
    return state.withLock { $0.hasSpare }
  }

  var running: [RunningMethod] { state.withLock { $0.busy.map(RunningMethod.init) } }

  func method(of activation: Activation) -> RunningMethod? {
    state.withLock { _ in activation.run.map(RunningMethod.init) }
  }

  /// Gives up the methods that have timed out, and returns those to be searched for a deadlock.
  func tick(at now: Instant, timeout: Duration, probeInterval: Duration) -> [RunningMethod] {
    var (late, slow) = ([RunningMethod](), [RunningMethod]())
    state.withLock { state in
      for run in state.nextToCheck() where !run.isAbandoned {
        run.endsJob = true
        guard let seenAt = run.seenAt, !run.isLoading.load(ordering: .relaxed) else {
          run.seenAt = now
          run.probedAt = now
          continue
        }
        if now - seenAt >= timeout {
          state.overdue.add(run.number, run.retryKey)
          late.append(RunningMethod(run))
        } else if now - run.probedAt! >= probeInterval {
          run.probedAt = now
          slow.append(RunningMethod(run))
        }
      }
    }
    for method in late {
      abort(method, .failure(.timeout, "the method did not return within `methodTimeout`"))
    }
    return slow
  }

  /// Fails a method, unless it has returned.
  func abort(_ method: RunningMethod, _ failure: CallResult) {
    let task = state.withLock { state -> Task<Void, Never>? in
      guard let run = method.activation.run, run.number == method.number else { return nil }
      run.work.fail(failure)
      state.outcomes.finished.append(run.work)
      state.abandon(run)
      return run.task
    }
    cancel(task)
    notify()
  }

  /// Drops the jobs of a shard, and cancels its methods.
  func cancel(shard: UInt32) {
    let tasks = state.withLock { state in
      state.jobs.removeAll { $0.shard == shard }
      let runs = state.busy.filter { !$0.isAbandoned && $0.activation?.shard == shard }
      for run in runs { state.abandon(run) }
      return runs.map(\.task)
    }
    tasks.forEach(cancel)
  }

  /// Cancellation runs the app's handlers, which may need a lock of a thread that has trapped.
  private func cancel(_ task: Task<Void, Never>?) { if !isDying { task?.cancel() } }

  /// Frees actors on another thread, because a large one would stall the reactor.
  func discard(_ instances: inout [any AnyObject & Sendable]) {
    if instances.isEmpty { return }
    let handover = Lock(exchange(&instances, with: []))
    Task.detached(executorPreference: executor) { handover.withLock { $0 = [] } }
  }

  func stop() {
    let idle = state.withLock {
      $0.isStopped = true
      return exchange(&$0.idle, with: [])
    }
    for worker in idle { worker.resume(false) }
  }

  // MARK: The workers' side

  private func wakeSpare() {
    if let worker = state.withLock({ $0.idle.popLast() }) { return worker.resume(true) }
    let run = MethodRun()
    let task = Task.detached(executorPreference: executor) { [self] in await work(run) }
    let isAbandoned = state.withLock { _ in
      run.task = task
      return run.isAbandoned
    }
    if isAbandoned { cancel(task) }
  }

  /// Cancellation is permanent, so it ends the worker.
  private func work(_ run: MethodRun) async {
    repeat {
      while advance(run) { await perform(run) }
    } while await Resumption.wait({ park(run, $0) })
  }

  private func park(_ run: MethodRun, _ worker: Resumption<Bool>) {
    let isCancelled = Task.isCancelled
    let isKept = state.withLock {
      if isCancelled || run.isAbandoned || $0.isStopped || $0.idle.count >= Self.idleMax {
        return false
      }
      $0.idle.append(worker)
      return true
    }
    if !isKept { worker.resume(false) }
  }

  /// Hands in the outcome of a worker's last run, and begins its next; false if there is none.
  private func advance(_ run: MethodRun) -> Bool {
    let mayStart = !Task.isCancelled && !isDying && pool?.admitsMethod() != false
    // The app's deinitializers must not run under the lock.
    let instance = run.instance
    var (notifies, needsSpare) = (false, false)
    let hasWork = state.withLock { state in
      let wasSpare = run.work == nil
      if wasSpare { state.hasSpare = false } else { finish(run, mayGoOn: mayStart, &state) }
      let hasWork = mayStart && !run.isAbandoned && start(run, &state)
      state.setBusy(run, hasWork)
      if wasSpare || !hasWork, !state.outcomes.isEmpty {
        notifies = !exchange(&state.hasNotified, with: true)
      }
      if !state.hasSpare, !isDying,
        !state.jobs.isEmpty || !state.outcomes.isEmpty && !state.hasNotified
      {
        state.hasSpare = true
        needsSpare = true
      }
      return hasWork
    }
    withExtendedLifetime(instance) {}
    if notifies { notify() }
    if needsSpare { if let pool { pool.enqueueBehind(wakeSpare) } else { wakeSpare() } }
    return hasWork
  }

  private func finish(_ run: MethodRun, mayGoOn: Bool, _ state: inout State) {
    state.overdue.remove(run.number)
    if run.isAbandoned { return }
    let goesOn = run.end() && mayGoOn && !run.endsJob
    run.jobByteCount += run.work.byteCount
    state.outcomes.finished.append(run.work.take()!)
    run.storedState = nil
    if !goesOn || run.jobByteCount >= Activation.heldBytesMax || run.activation!.job.isEmpty {
      state.release(run.activation.take()!, instance: run.instance.take())
    }
  }

  private func start(_ run: MethodRun, _ state: inout State) -> Bool {
    while let activation = run.activation ?? state.jobs.popFirst() {
      if run.activation == nil {
        state.prefetchJobs()
        activation.run = run
        run.activation = activation
        run.kind = activation.kind
        run.rules = activation.rules
        run.instance = activation.instance.take()
        run.indexEntries = activation.indexEntries ?? IndexEntries()
        run.damage = nil
        switch exchange(&activation.storedState, with: .success(nil)) {
        case .success(let stored): run.storedState = stored
        case .failure(let error): run.damage = error
        }
        run.endsJob = false
        run.jobByteCount = 0
      }
      state.lastNumber += 1
      run.begin(activation.job.popFirst()!, of: activation, number: state.lastNumber)
      guard state.overdue.isAtLimit(run.retryKey) else { return true }
      run.result = .failure(
        .overloaded,
        "\(run.work.method) has timed out and is still running; make it check for cancellation, or "
          + "restart node \(node)")
      finish(run, mayGoOn: true, &state)
    }
    return false
  }
}
