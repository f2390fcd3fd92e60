import CycladesActors
import Glibc
import Synchronization
import Testing

/// What methods and callers have done, by name.
private let marks = Mutex<[String: Int]>([:])
private func mark(_ name: String) { marks.withLock { $0[name, default: 0] += 1 } }
private func count(_ name: String) -> Int { marks.withLock { $0[name] ?? 0 } }

distributed actor NumberList: DurableActor {
  typealias ActorSystem = ActorCluster
  struct Refused: Error, Codable {}
  @TaskLocal static var pipelinesCalls = true
  var state: [Int] = []

  distributed func all() -> [Int] {
    mark("read \(key)")
    return state
  }

  distributed func add(_ number: Int) throws -> Int {
    mark("ran \(key)")
    state.append(number)
    if number < 0, count("allowed \(key)") == 0 { throw Refused() }
    return state.count
  }

  distributed func forward(_ numbers: [Int], to other: String) async throws {
    for number in numbers {
      try await send(to: NumberList.self, other) { try await $0.add(number) }
    }
    mark("sent \(key)")
  }

  distributed func drain() async throws -> [Int] {
    let numbers = state
    try await deleteAndReset()
    return numbers
  }

  distributed func stall(_ way: String) async throws {
    while count("freed \(way)") == 0 {
      if way == "suspends" { try await Task.sleep(for: .milliseconds(20)) }
      if way == "blocks" { usleep(20_000) }
      if way == "yields" { await Task.yield() }
    }
  }
}

distributed actor Essay: DurableActor {
  typealias ActorSystem = ActorCluster
  static let pipelinesCalls = true
  var state = String(repeating: "x", count: 300_000)

  distributed func extend() {
    mark("extended")
    state += "y"
  }
}

@Suite struct ActorBatchTests {
  @Test("an actor runs only a bounded number of bytes ahead of its commits")
  func boundedLead() async throws {
    try await withActors([Essay.self]) { memory, _ in
      let essay = memory.cluster.actor(Essay.self, "a")
      try await essay.extend()
      await memory.holdCommits(true)
      try await withThrowingTaskGroup { group in
        for _ in 1..<40 { group.addTask { try await essay.extend() } }
        try await waitUntil { count("extended") >= 5 }
        try await Task.sleep(for: .milliseconds(200))
        #expect(count("extended") <= 8)
        await memory.holdCommits(false)
        try await group.waitForAll()
      }
      #expect(count("extended") == 40)
    }
  }

  @Test(
    "queued calls share commits only if their type asks, and all output waits",
    arguments: [true, false])
  func outputGate(isPipelined: Bool) async throws {
    let key = "gate \(isPipelined)"
    try await NumberList.$pipelinesCalls.withValue(isPipelined) {
      try await withActors([NumberList.self]) { memory, _ in
        let actor = memory.cluster.actor(NumberList.self, key)
        _ = try await actor.all()
        let before = await memory.holdCommits(true)
        let counts = try await withThrowingTaskGroup(of: Int.self) { group in
          func call(_ body: @escaping @Sendable () async throws -> Int) {
            group.addTask {
              defer { mark("answered \(key)") }
              return try await body()
            }
          }
          for number in 1...100 { call { try await actor.add(number) } }
          try await waitUntil { count("ran \(key)") >= (isPipelined ? 100 : 1) }
          call { try await actor.all().count * 0 }
          call {
            try await actor.forward([7], to: "after \(key)")
            return 0
          }
          if isPipelined {
            try await waitUntil { count("sent \(key)") + count("read \(key)") == 3 }
          }
          try await Task.sleep(for: .milliseconds(100))
          #expect(count("ran \(key)") == (isPipelined ? 100 : 1))
          #expect(count("answered \(key)") == 0 && count("ran after \(key)") == 0)
          await memory.holdCommits(false)
          return try await group.reduce(into: []) { $0.append($1) }
        }
        #expect(counts.sorted() == [0] + Array(0...100))
        await memory.settle()
        #expect(count("ran after \(key)") == 1)
        let commands = await memory.holdCommits(false) - before
        #expect(isPipelined ? commands <= 5 : commands > 100)
      }
    }
  }

  @Test("throws and deletions within a queue undo no other call, and none runs twice")
  func throwsInQueue() async throws {
    try await withActors([NumberList.self]) { memory, _ in
      let actor = memory.cluster.actor(NumberList.self, "mixed")
      let numbers = (1...300).map { $0 % 3 == 0 ? -$0 : $0 }
      let drained = try await withThrowingTaskGroup(of: [Int].self) { group in
        for number in numbers {
          group.addTask {
            let result = try? await actor.add(number)
            #expect((result == nil) == (number < 0))
            return []
          }
          if number % 70 == 0 { group.addTask { try await actor.drain() } }
        }
        return try await group.reduce([], +)
      }
      await memory.evictAll()
      #expect(try await (drained + actor.all()).sorted() == numbers.filter { $0 > 0 })
      #expect(count("ran mixed") == 300)
    }
  }

  @Test("messages share commits, and wait in order behind one that throws")
  func messages() async throws {
    try await withActors([NumberList.self]) { memory, _ in
      let actor = memory.cluster.actor(NumberList.self, "inbox")
      let numbers = Array(1...40) + [-1] + Array(41...80)
      try await memory.cluster.actor(NumberList.self, "sender").forward(numbers, to: "inbox")
      await memory.settle()
      #expect(try await actor.all() == Array(1...40))
      mark("allowed inbox")
      try await waitUntil { try await actor.all() == numbers }
      #expect(await memory.holdCommits(false) < 60)
    }
  }

  @Test(
    "a method that takes long holds up no other actor of its batch",
    arguments: ["suspends", "blocks", "yields", "spins"])
  func slowMethod(way: String) async throws {
    try await withActors([NumberList.self]) { memory, _ in
      // All calls wait for the epoch, and then start as one batch.
      await memory.holdCommits(true)
      await memory.evictAll()
      try await withThrowingTaskGroup { group in
        for index in 0..<21 {
          let actor = memory.cluster.actor(NumberList.self, "\(way) \(index)")
          group.addTask {
            if index == 10 { return try await actor.stall(way) }
            #expect(try await actor.add(1) == 1)
          }
        }
        try await Task.sleep(for: .milliseconds(100))
        await memory.holdCommits(false)
        defer { mark("freed \(way)") }
        for _ in 0..<20 { try await group.next() }
        mark("freed \(way)")
        try await group.waitForAll()
      }
    }
  }
}
