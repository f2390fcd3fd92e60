import CycladesActors
import CycladesSupport
import Glibc
import Synchronization
import Testing

@testable import CycladesActorsTests

/// By actor, the runs that wait for their release; `nil` once they need not wait.
private let waiting = Mutex<[String: [CheckedContinuation<Void, Never>]]>([
  "called": [], "messaged": [],
])

private func release(_ key: String) -> Int {
  let runs = waiting.withLock { $0.removeValue(forKey: key) } ?? []
  for run in runs { run.resume() }
  return runs.count
}

private distributed actor Uncancellable: DurableActor {
  typealias ActorSystem = ActorCluster
  var state = 0

  distributed func count() -> Int { state }

  distributed func increment() async {
    state += 1
    await withCheckedContinuation { [key] run in
      if waiting.withLock({ $0[key]?.append(run) == nil }) { run.resume() }
    }
  }

  distributed func incrementLater() async throws {
    try await send(to: Uncancellable.self, key) { try await $0.increment() }
  }
}

/// The runs that hold a thread, and whether they may return.
private let holding = Atomic(0)
private let mayReturn = Atomic(false)

private distributed actor Blocker: DurableActor {
  typealias ActorSystem = ActorCluster
  var state = 0

  distributed func increment() -> Int {
    state += 1
    return state
  }

  distributed func hold(spinning: Bool) {
    state += 1
    holding.add(1, ordering: .relaxed)
    while !mayReturn.load(ordering: .relaxed) { if !spinning { usleep(10_000) } }
    holding.subtract(1, ordering: .relaxed)
  }
}

@Suite struct ActorOverdueTests {
  @Test("more methods than cores block or spin: each times out, and other actors go on")
  func stuckThreads() async throws {
    let count = SystemLimits().processorCount + 2
    defer { mayReturn.store(true, ordering: .relaxed) }
    try await withActors([Blocker.self]) {
      $0.methodTimeout = .seconds(2)
    } body: { memory, _ in
      let actors = (0..<count).map { memory.cluster.actor(Blocker.self, "\($0)") }
      await withDiscardingTaskGroup { group in
        for (index, actor) in actors.enumerated() {
          group.addTask {
            await expectFailure(.timeout) { try await actor.hold(spinning: index == 0) }
          }
        }
      }
      #expect(try await memory.cluster.actor(Blocker.self, "other").increment() == 1)
      for actor in actors { #expect(try await actor.increment() == 1) }
      #expect(holding.load(ordering: .relaxed) == count)

      mayReturn.store(true, ordering: .relaxed)
      while holding.load(ordering: .relaxed) > 0 { try await Task.sleep(for: .milliseconds(20)) }
      for actor in actors { #expect(try await actor.increment() == 2) }
    }
  }

  @Test("calls of a method that ignores its cancellation do not pile up")
  func calls() async throws {
    try await withActors([Uncancellable.self]) {
      $0.methodTimeout = .seconds(1)
    } body: { memory, _ in
      let actor = memory.cluster.actor(Uncancellable.self, "called")
      for _ in 0..<4 { await expectFailure(.timeout) { try await actor.increment() } }
      let text = await expectFailure(.overloaded) { try await actor.increment() }
      #expect(text.contains("increment() has timed out and is still running"))
      #expect(try await actor.count() == 0)
      try await memory.cluster.actor(Uncancellable.self, "other").increment()

      #expect(release("called") == 4)
      while (try? await actor.increment()) == nil { try await Task.sleep(for: .milliseconds(20)) }
      #expect(try await actor.count() == 1)
    }
  }

  @Test("a message is retried only when its run that timed out has ended")
  func messages() async throws {
    try await withActors([Uncancellable.self]) {
      $0.methodTimeout = .seconds(1)
    } body: { memory, _ in
      let actor = memory.cluster.actor(Uncancellable.self, "messaged")
      try await actor.incrementLater()
      await memory.settle()
      // A new activation does not wait to retry.
      await memory.evictAll()
      await memory.settle()
      #expect(try await actor.count() == 0)

      #expect(release("messaged") == 1)
      while try await actor.count() == 0 { try await Task.sleep(for: .milliseconds(20)) }
      await memory.settle()
      #expect(try await actor.count() == 1)
    }
  }
}
