import CycladesTransport
import Logging
import Testing

extension TransportTests {
  @Suite("the reactor as executor")
  struct ExecutorTests {
    @Test("a task that prefers it runs on the reactor's thread, and so do its children")
    func preference() async throws {
      try await withTidyReactors { group in
        let executor = group.next()
        #expect(!executor.isCurrent)
        let places = await Task(executorPreference: executor) {
          async let child = executor.isCurrent
          await Task.yield()
          return [executor.isCurrent, await child]
        }.value
        #expect(places == [true, true])
      }
    }

    @Test("an async call does not send its task to the end of the queue")
    func callsDoNotYield() async throws {
      @concurrent @Sendable func call() async {}
      try await withTidyReactors { group in
        let (executor, order) = (group.next(), Lock([Int]()))
        await withTaskExecutorPreference(executor) {
          await withDiscardingTaskGroup { tasks in
            for task in 0..<2 {
              tasks.addTask {
                order.withLock { $0.append(task) }
                await call()
                order.withLock { $0.append(task) }
              }
            }
          }
        }
        #expect(order.withLock { $0 } == [0, 0, 1, 1])
      }
    }

    @Test("preferring the global executor keeps an ordinary actor off the reactor")
    func slowCode() async throws {
      actor Ordinary { func isOn(_ executor: ReactorExecutor) -> Bool { executor.isCurrent } }
      try await withTidyReactors { group in
        let (executor, actor) = (group.next(), Ordinary())
        let places = await Task(executorPreference: executor) {
          await [
            withTaskExecutorPreference(globalConcurrentExecutor) { await actor.isOn(executor) },
            executor.isCurrent,
          ]
        }.value
        #expect(places == [false, true])
      }
    }

    @Test("an actor lives on it, called from tasks on it and elsewhere")
    func isolation() async throws {
      try await withTidyReactors { group in
        let counter = Counter(executor: group.next())
        await withDiscardingTaskGroup { tasks in
          for number in 0..<200 {
            if number % 2 == 0 {
              tasks.addTask { #expect(await counter.increment()) }
            } else {
              tasks.addTask(executorPreference: counter.executor) {
                #expect(await counter.increment())
              }
            }
          }
        }
        #expect(await counter.value == 200)
      }
    }

    @Test("an actor may use its state where it has reactors for a while")
    func reactorsOfAnActor() async throws {
      actor Tally {
        private var count = 0
        func add() async throws -> Int {
          try await withReactors(count: 2, logger: Logger(label: "test")) { group in
            count += group.executors.count
            return count
          }
        }
      }
      #expect(try await Tally().add() == 2)
    }

    @Test("sleep waits on the reactor's clock, on the reactor's thread")
    func sleep() async throws {
      try await withTidyReactors { group in
        let executor = group.next()
        let (took, stayed) = try await Task(executorPreference: executor) {
          // Earlier work of the same iteration does not count as sleep.
          let busyUntil = Instant.current() + .milliseconds(20)
          while Instant.current() < busyUntil {}
          let start = Instant.current()
          try await executor.sleep(for: .milliseconds(30))
          return (Instant.current() - start, executor.isCurrent)
        }.value
        #expect(took >= .milliseconds(29) && took < .seconds(5))
        #expect(stayed)
        try await executor.sleep(for: .milliseconds(1))
      }
    }

    @Test("a sleep ends when its task is cancelled, before or during it")
    func cancelledSleep() async throws {
      try await withTidyReactors { group in
        let executor = group.next()
        for delay in [0, 20] {
          let task = Task { try await executor.sleep(for: .seconds(60)) }
          try await Task.sleep(for: .milliseconds(delay))
          task.cancel()
          await #expect(throws: CancellationError.self) { try await task.value }
        }
      }
    }

    @Test("a task whose reactor stops under it still ends")
    func afterlife() async throws {
      let group = try ReactorGroup(logger: Logger(label: "test"))
      let executor = group.next()
      let isGo = Shared(false)
      let counter = Counter(executor: executor)
      let task = Task(executorPreference: executor) {
        while !isGo.value { try? await Task.sleep(for: .milliseconds(1)) }
        for _ in 0..<100 { _ = await counter.increment() }
        return await counter.value
      }
      try await Task.sleep(for: .milliseconds(20))
      await group.shutdown()
      isGo.set(true)
      #expect(await task.value == 100)
      #expect(!executor.isCurrent)
    }

    @Test("withReactor runs on the reactor and passes on what is returned and thrown")
    func withReactor() async throws {
      struct Refusal: Error {}
      try await withTidyReactors { group in
        let executor = group.next()
        let isThere = try await executor.withReactor { _ in executor.isCurrent }
        #expect(isThere)
        await #expect(throws: Refusal.self) {
          try await executor.withReactor { _ in throw Refusal() }
        }
      }
    }

    @Test("tasks that never wait for input do not keep the reactor from its timers and sockets")
    func fairness() async throws {
      try await withTidyReactors { group in
        let executor = group.next()
        let isOver = Shared(false)
        let busy = Task(executorPreference: executor) {
          while !isOver.value { await Task.yield() }
        }
        try await withServer(on: group, echo) { address, _ in
          let client = try BlockingClient(address)
          try client.send([1, 2])
          #expect(try await blocking { try client.receive(2) } == [1, 2])
        }
        try await executor.sleep(for: .milliseconds(5))
        isOver.set(true)
        await busy.value
      }
    }
  }
}

/// An actor on a reactor.
private actor Counter {
  nonisolated let executor: ReactorExecutor
  nonisolated var unownedExecutor: UnownedSerialExecutor {
    unsafe executor.asUnownedSerialExecutor()
  }
  private(set) var value = 0

  init(executor: ReactorExecutor) { self.executor = executor }

  /// Whether it ran on the reactor's thread, or where that has ended.
  func increment() -> Bool {
    value += 1
    return executor.isCurrent
  }
}
