import CycladesState
import CycladesTransport

/// One run of a method, which a task performs.
struct MethodRun: Sendable {
  let shard: UInt32
  /// Unique within its runtime.
  let number: UInt64
  let turn: Turn
  let invocation: Invocation
  let trace: [String: String]
  /// The active instance or, without one, the state to activate it with.
  let instance: (any AnyObject & Sendable)?
  let storedState: StoredState?
  let allowsDeltas: Bool

  struct Outcome: Sendable {
    var result: CallResult
    /// `nil` unless the method has returned.
    var instance: (any AnyObject & Sendable)?
    /// `nil` if it is unchanged.
    var state: StateChange?
  }
}

/// The tasks that run a reactor's methods, one for each running method.
///
/// They are reused, because allocating a task and its stack on one thread, and freeing them on
/// another, takes longer than most methods. Cancellation is permanent, so it ends the reuse.
final class MethodWorkers {
  typealias Worker = Task<Void, Never>
  typealias Perform = @Sendable (MethodRun) async -> MethodRun.Outcome

  /// What a worker tells its reactor. It then waits for its next run, or for `nil`.
  struct Report: Sendable {
    let shard: UInt32
    let number: UInt64
    let outcome: MethodRun.Outcome
    let next: Resumption<MethodRun?>
  }

  private let executor: any TaskExecutor
  private let perform: Perform
  private let report: @Sendable (Report) -> Void
  private var idle: [(worker: Worker, next: Resumption<MethodRun?>)] = []

  private static let idleMax = 1024

  init(
    on executor: any TaskExecutor, perform: @escaping Perform,
    report: @escaping @Sendable (Report) -> Void
  ) {
    (self.executor, self.perform, self.report) = (executor, perform, report)
  }

  deinit { for (_, next) in idle { next.resume(nil) } }

  func tick() { (executor as? MethodExecutor)?.supervise() }

  func start(_ first: consuming MethodRun) -> Worker {
    if let (worker, next) = idle.popLast() {
      next.resume(first)
      return worker
    }
    // The task keeps its captures, which must not keep an actor from being freed.
    let handover = Lock<MethodRun?>(first)
    return Task.detached(executorPreference: executor) { [perform, report] in
      var run = handover.withLock { $0.take() }
      while let (shard, number) = run.map({ ($0.shard, $0.number) }) {
        var outcome = Optional(await perform(run.take()!))
        run = await Resumption.wait {
          report(Report(shard: shard, number: number, outcome: outcome.take()!, next: $0))
        }
      }
    }
  }

  /// - Parameter worker: `nil` if its run was given up.
  func release(_ worker: Worker?, _ next: Resumption<MethodRun?>) {
    guard let worker, !worker.isCancelled, idle.count < Self.idleMax else {
      return next.resume(nil)
    }
    idle.append((worker, next))
  }
}
