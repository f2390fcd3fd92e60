import CycladesActors
import Foundation
import Synchronization
import Testing

class Fare: Codable, @unchecked Sendable { var cents = 1000 }
final class ReducedFare: Fare, @unchecked Sendable {}

private let strayChanges = Atomic(0)
private let mayStray = Atomic(false)

distributed actor Ticket: DurableActor {
  typealias ActorSystem = ActorCluster
  struct State: Codable { var count = 0, firedAt: Date? }
  static let readOnlyMethods: Set = ["read()"]
  static let concurrentMethodsMax: UInt8 = 1
  var state = State()

  distributed func read() -> State { state }
  distributed func set(_ count: Int??) {}
  distributed func fire() { state.firedAt = actorSystem.now }
  distributed func stall() async throws { try await Task.sleep(for: .seconds(3600)) }

  distributed func addLater() {
    Task {
      while !mayStray.load(ordering: .relaxed) { try await Task.sleep(for: .milliseconds(1)) }
      state.count += 1
      strayChanges.add(1, ordering: .relaxed)
    }
  }

  distributed func fire(at date: Date) async throws {
    try await schedule("date", at: date) { try await $0.fire() }
  }
}

/// Lets the task of one method change the state while a later method awaits.
private final class Interleaving: Sendable {
  let isAwaiting = Atomic(false), hasChanged = Atomic(false)

  func strayChange(_ change: () -> Void, isolation: isolated (any Actor)? = #isolation) async throws
  {
    try await waitUntil { self.isAwaiting.load(ordering: .relaxed) }
    change()
    hasChanged.store(true, ordering: .relaxed)
  }

  func awaitChange() async throws {
    isAwaiting.store(true, ordering: .relaxed)
    try await waitUntil { self.hasChanged.load(ordering: .relaxed) }
  }
}

distributed actor StrayValue: DurableActor {
  typealias ActorSystem = ActorCluster
  var state = 1000

  distributed func addLater() throws {
    let steps = try actorSystem.dependency(Interleaving.self)
    Task { try await steps.strayChange { state += 7 } }
  }

  distributed func add(awaiting: Bool) async throws -> Int {
    if awaiting { try await actorSystem.dependency(Interleaving.self).awaitChange() }
    state += 1
    return state
  }
}

distributed actor StrayObject: DurableActor {
  typealias ActorSystem = ActorCluster
  var state = Fare()

  distributed func addLater() throws {
    let steps = try actorSystem.dependency(Interleaving.self)
    Task { try await steps.strayChange { state.cents += 7 } }
  }

  distributed func add(awaiting: Bool) async throws -> Int {
    if awaiting { try await actorSystem.dependency(Interleaving.self).awaitChange() }
    state.cents += 1
    return state.cents
  }
}

distributed actor Tariff: DurableActor {
  typealias ActorSystem = ActorCluster
  struct State: Codable { var plain: [Fare] = [], durable = DurableArray<Fare>() }
  var state = State()

  distributed func add(isReduced: Bool, isDurable: Bool) {
    let fare = isReduced ? ReducedFare() : Fare()
    if isDurable { state.durable.append(fare) } else { state.plain.append(fare) }
  }
}

distributed actor Revised: DurableActor {
  typealias ActorSystem = ActorCluster
  var state = [0] { didSet { state[0] += 1 } }
  distributed func touch() {}
}

private distributed actor MistypedIndexes: DurableActor {
  typealias ActorSystem = ActorCluster
  static let indexes = ["email"]
  var state = 0
  distributed func touch() {}
}

private distributed actor MistypedReads: DurableActor {
  typealias ActorSystem = ActorCluster
  static let readOnlyMethods = "touch()"
  var state = 0
  distributed func touch() {}
}

private distributed actor MistypedLimit: DurableActor {
  typealias ActorSystem = ActorCluster
  static let concurrentMethodsMax = 2.5
  var state = 0
  distributed func touch() {}
}

/// Code that once compiled and did something else than it says.
@Suite struct ActorTrapTests {
  @Test func aDeclarationOfAnotherTypeIsRefused() async {
    let types: [String: any DurableActor.Type] = [
      "`indexes`": MistypedIndexes.self, "`readOnlyMethods`": MistypedReads.self,
      "`concurrentMethodsMax`": MistypedLimit.self,
    ]
    for (name, type) in types {
      let error = await #expect(throws: ReplicationError.self) { try await InMemoryActors([type]) }
      #expect(error?.description.contains(name) == true)
    }
  }

  @Test func anObserverThatChangesTheStateIsRefused() async throws {
    let cluster = try await InMemoryActors([Revised.self]).cluster
    await expectFailure(.misuse) { try await cluster.actor(Revised.self, "a").touch() }
    await cluster.stop()
  }

  @Test func aChangeAfterItsMethodIsUndone() async throws {
    let cluster = try await InMemoryActors([Ticket.self]).cluster
    let ticket = cluster.actor(Ticket.self, "a")
    try await ticket.addLater()
    #expect(try await ticket.read().count == 0)
    mayStray.store(true, ordering: .relaxed)
    try await waitUntil { strayChanges.load(ordering: .relaxed) == 1 }
    let text = await expectFailure(.misuse) { try await ticket.read() }
    #expect(text.contains("Ticket(\"a\")") && text.contains("a task has changed"))
    #expect(try await ticket.read().count == 0)
    await cluster.stop()
  }

  @Test(arguments: [false, true])
  func aStrayChangeIsNotPartOfTheMethodThatAwaits(isObject: Bool) async throws {
    var options = ActorOptions()
    options.dependencies[Interleaving.self] = Interleaving()
    let types: [any DurableActor.Type] = [StrayValue.self, StrayObject.self]
    let cluster = try await InMemoryActors(types, options: options).cluster
    let (value, object) = (
      cluster.actor(StrayValue.self, "a"), cluster.actor(StrayObject.self, "a")
    )
    func add(awaiting: Bool) async throws -> Int {
      try await isObject ? object.add(awaiting: awaiting) : value.add(awaiting: awaiting)
    }
    try await isObject ? object.addLater() : value.addLater()
    #expect(try await add(awaiting: true) == 1001)
    await expectFailure(.misuse) { _ = try await add(awaiting: false) }
    #expect(try await add(awaiting: false) == 1002)
    await cluster.stop()
  }

  @Test(arguments: [false, true]) func aSubclassIsRefused(isDurable: Bool) async throws {
    let cluster = try await InMemoryActors([Tariff.self]).cluster
    let tariff = cluster.actor(Tariff.self, "a")
    try await tariff.add(isReduced: false, isDurable: isDurable)
    let text = await expectFailure(.coding) {
      try await tariff.add(isReduced: true, isDurable: isDurable)
    }
    #expect(text.contains("ReducedFare"))
    await cluster.stop()
  }

  @Test func aNestedNilInAnArgumentIsRefused() async throws {
    let cluster = try await InMemoryActors([Ticket.self]).cluster
    try await cluster.actor(Ticket.self, "a").set(nil)
    await expectFailure(.coding) { try await cluster.actor(Ticket.self, "a").set(.some(nil)) }
    await cluster.stop()
  }

  @Test func aTimerFiresAtItsDate() async throws {
    let memory = try await InMemoryActors([Ticket.self])
    let start = memory.cluster.now
    let (later, past) = (
      memory.cluster.actor(Ticket.self, "a"), memory.cluster.actor(Ticket.self, "b")
    )
    await memory.advanceTime(by: .seconds(10))
    try await later.fire(at: start + 60)
    try await past.fire(at: .distantPast)
    await expectFailure(.misuse) { try await past.fire(at: start + .infinity) }
    await memory.advanceTime(by: .seconds(100))
    let times = try await [later.read(), past.read()].map {
      $0.firedAt?.timeIntervalSince(start).rounded()
    }
    #expect(times == [60, 10])
    await memory.cluster.stop()
  }

  @Test func aDeletionNeedsNoPermit() async throws {
    let cluster = try await InMemoryActors([Ticket.self]).cluster
    try await cluster.actor(Ticket.self, "b").fire()
    let stalled = Task { try await cluster.actor(Ticket.self, "a").stall() }
    try await Task.sleep(for: .milliseconds(100))
    try await cluster.delete(Ticket.self, "b")
    #expect(try await cluster.status().actors?.countByType["Ticket"] == nil)
    await cluster.stop()
    await #expect(throws: ActorError.self) { try await stalled.value }
  }

  @Test(arguments: [200, 1 << 20]) func aDeletionErasesKeptResults(sealBytes: Int) async throws {
    let nodes = try LoopbackNodes()
    nodes.options.shards = 1
    nodes.options.sealBytes = sealBytes
    func read(_ key: String, _ cluster: ActorCluster) async throws -> [String] {
      try await cluster.withIdempotencyKey(key) { try await cluster.till().receipts() }
    }
    func sell(_ cluster: ActorCluster) async throws {
      try await cluster.withIdempotencyKey("sale") { try await cluster.till().sell("a secret") }
    }
    func backUp(_ cluster: ActorCluster, _ name: String) async throws -> Bool {
      let folder = nodes.folder + "/" + name
      try await cluster.backUp(to: folder)
      return try FileManager.default.contentsOfDirectory(atPath: folder).contains {
        try Data(contentsOf: URL(filePath: folder + "/" + $0)).range(of: Data("a secret".utf8))
          != nil
      }
    }
    var cluster = try await nodes.start(1, founders: 1, [Till.self])
    try await sell(cluster)
    for key in 0..<20 { #expect(try await read("\(key)", cluster) == ["a secret"]) }
    #expect(try await backUp(cluster, "before"))
    try await cluster.delete(Till.self, "a")
    #expect(try await read("later", cluster) == [])
    for name in ["at once", "after a restart"] {
      #expect(try await !backUp(cluster, name))
      await expectFailure(.erased, .done) { try await sell(cluster) }
      for key in 0..<20 {
        await expectFailure(.erased, .done) { try await read("\(key)", cluster) }
      }
      #expect(try await read("later", cluster) == [])
      try await Task.sleep(for: .milliseconds(300))
      await cluster.stop()
      cluster = try await nodes.start(1, founders: 1, [Till.self])
    }
    #expect(try await cluster.tillKeys() == [])
    await cluster.stop()
  }
}
