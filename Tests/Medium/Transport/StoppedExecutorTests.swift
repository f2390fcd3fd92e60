import CycladesTransport
import Logging
import Synchronization
import Testing

@testable import CycladesTransportTests

extension TransportTests {
  @Suite("the executor of a stopped reactor", .timeLimit(.minutes(2)))
  struct StoppedExecutorTests {
    @Test("every job runs exactly once when other threads enqueue while the queue empties")
    func jobsRunOnce() async throws {
      let group = try ReactorGroup(logger: Logger(label: "test"))
      let tally = Tally(on: group.next())
      await group.shutdown()

      let (callers, calls) = (3, 20_000)
      // Callers on threads of their own, so that they race with the pool on any number of cores.
      try await withReactors(count: callers, logger: Logger(label: "test")) { running in
        await withDiscardingTaskGroup { tasks in
          for executor in running.executors {
            tasks.addTask(executorPreference: executor) {
              for _ in 0..<calls { await tally.add() }
            }
          }
        }
      }
      #expect(await tally.count == callers * calls)
    }

    @Test("no job runs on the pool while the reactor's thread is still tearing down")
    func jobsWaitForTeardown() async throws {
      let group = try ReactorGroup(logger: Logger(label: "test"))
      let tally = Tally(on: group.next())
      let teardown = Teardown()
      try await tally.executor.withReactor { reactor in
        let owned = RunsOnDeinit {
          // The mailbox is closed by now, but this thread still counts as the actor's.
          Task.detached { await tally.add() }
          let deadline = ContinuousClock.now + .milliseconds(100)
          while ContinuousClock.now < deadline, tally.entries.load(ordering: .relaxed) == 0 {}
          teardown.entriesSeen.store(tally.entries.load(ordering: .relaxed), ordering: .relaxed)
        }
        reactor.schedule(after: .seconds(3600)) { withExtendedLifetime(owned) {} }
      }
      await group.shutdown()
      #expect(teardown.entriesSeen.load(ordering: .relaxed) == 0)
      while await tally.count == 0 { await Task.yield() }
    }
  }
}

private actor Tally {
  nonisolated let executor: ReactorExecutor
  nonisolated var unownedExecutor: UnownedSerialExecutor {
    unsafe executor.asUnownedSerialExecutor()
  }
  /// The same as `count`, for readers outside the actor.
  nonisolated let entries = Atomic(0)
  private(set) var count = 0

  init(on executor: ReactorExecutor) { self.executor = executor }

  func add() {
    entries.add(1, ordering: .relaxed)
    count += 1
  }
}

private final class Teardown: Sendable {
  let entriesSeen = Atomic(-1)
}

private final class RunsOnDeinit {
  private let body: () -> Void
  init(_ body: @escaping () -> Void) { self.body = body }
  deinit { body() }
}
