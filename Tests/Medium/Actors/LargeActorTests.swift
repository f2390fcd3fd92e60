import CycladesPaxos
import CycladesState
import Foundation
import Synchronization
import Testing

@testable import CycladesActors
@testable import CycladesActorsTests

/// Counts how often it is decoded, and refuses to be once its number is `refused`.
struct Remark: Codable, Equatable {
  static let decodings = Atomic(0)
  static let refused = Atomic(-1)
  var number: Int

  init(_ number: Int) { self.number = number }

  init(from decoder: any Decoder) throws {
    number = try decoder.container(keyedBy: CodingKeys.self).decode(Int.self, forKey: .number)
    Self.decodings.add(1, ordering: .relaxed)
    if number == Self.refused.load(ordering: .relaxed) { throw Abandoned() }
  }
}

distributed actor Forum: DurableActor {
  typealias ActorSystem = ActorCluster
  struct State: Codable {
    var list = DurableArray<Remark>()
    var byName = DurableDictionary<String, Remark>()
  }
  var state = State()

  distributed func fill(_ count: Int) {
    for number in 0..<count {
      state.list.append(Remark(number))
      state.byName["r\(number)"] = Remark(number)
    }
  }

  distributed func find(_ index: Int) -> [Int] {
    [state.list[index].number, state.byName["r\(index)"]?.number ?? -1]
  }

  distributed func raise(_ index: Int) {
    state.list[index].number += 1_000_000
    state.byName["r\(index)"]?.number += 1_000_000
  }

  distributed func remove(at index: Int) { state.list.remove(at: index) }

  /// Copies an entry to this forum and to "other", by a task that has no turn.
  distributed func repostDetached(_ index: Int) async {
    let (list, other) = (state.list, actorSystem.actor(Forum.self, "other"))
    let task = Task.detached {
      let remark = list[index]
      try? await other.fill(remark.number + 1)
      return remark
    }
    await state.list.append(task.value)
  }

  distributed func count() -> Int { state.list.count }
}

distributed actor Diary: DurableActor {
  typealias ActorSystem = ActorCluster
  var state = DurableArray<String>()

  distributed func fill() { state += repeatElement(String(repeating: "x", count: 100), count: 200) }
}

distributed actor IndexedDiary: DurableActor {
  typealias ActorSystem = ActorCluster
  struct State: Codable { var byID = DurableDictionary<Int, String>() }
  static let typeName = "Diary"
  static let stateCodec = StateCodec<State>.codable().migrating(from: DurableArray<String>.self) {
    var state = State()
    for (id, line) in $0.enumerated() { state.byID[id] = line }
    return state
  }
  var state = State()

  distributed func post() -> Int {
    state.byID[state.byID.count] = "new"
    return state.byID.count
  }
}

@Suite(.serialized) struct LargeActorTests {
  @Test func anActivationDecodesOnlyWhatIsUsed() async throws {
    let memory = try await InMemoryActors([Forum.self])
    let forum = memory.cluster.actor(Forum.self, "a")
    try await forum.fill(3000)
    await memory.evictAll()
    let before = Remark.decodings.load(ordering: .relaxed)
    #expect(try await forum.find(1234) == [1234, 1234])
    try await forum.raise(77)
    try await forum.remove(at: 1000)
    #expect(Remark.decodings.load(ordering: .relaxed) - before < 100)
    await memory.evictAll()
    #expect(try await forum.find(77) == [1_000_077, 1_000_077])
    #expect(try await forum.find(1000) == [1001, 1000])
    await memory.cluster.stop()
  }

  @Test func anEntryThatFailsLateUndoesItsCall() async throws {
    let memory = try await InMemoryActors([Forum.self])
    let forum = memory.cluster.actor(Forum.self, "a")
    try await forum.fill(1000)
    await memory.evictAll()
    Remark.refused.store(501, ordering: .relaxed)
    for _ in 0..<2 {
      let error = await #expect(throws: ActorError.self) { try await forum.raise(501) }
      #expect(error?.code == .coding && error?.outcome == .notDone)
    }
    Remark.refused.store(-1, ordering: .relaxed)
    #expect(try await forum.find(501) == [501, 501])
    await memory.cluster.stop()
  }

  @Test func anEntryThatFailsInADetachedTaskChangesNoActor() async throws {
    let memory = try await InMemoryActors([Forum.self])
    let (forum, other) = (
      memory.cluster.actor(Forum.self, "a"), memory.cluster.actor(Forum.self, "other")
    )
    try await forum.fill(1000)
    await memory.evictAll()
    Remark.refused.store(501, ordering: .relaxed)
    let error = await #expect(throws: ActorError.self) { try await forum.repostDetached(501) }
    #expect(error?.code == .coding && error?.outcome == .notDone)
    Remark.refused.store(-1, ordering: .relaxed)
    #expect(try await [forum.count(), other.count()] == [1000, 0])
    try await forum.repostDetached(501)
    #expect(try await [forum.count(), other.count()] == [1001, 502])
    await memory.cluster.stop()
  }

  @Test func aRemovalInTheMiddleFitsASmallCommand() async throws {
    let node = SingleNode()
    try await node.run(Forum.self) { try await $0.fill(20_000) }
    node.commandBytesMax = 64 << 10
    try await node.run(Forum.self) { try await $0.remove(at: 10_000) }
    try await node.run(Forum.self) {
      let found = try await $0.find(10_000)
      #expect(found == [10_001, 10_000])
    }
  }

  @Test func aMigrationMayExceedACommand() async throws {
    let node = SingleNode()
    node.commandBytesMax = 64 << 10
    try await node.run(Diary.self) { for _ in 0..<20 { try await $0.fill() } }
    try await node.run(IndexedDiary.self) {
      let found = try await $0.post()
      #expect(found == 4001)
    }
    try await node.run(IndexedDiary.self) {
      let found = try await $0.post()
      #expect(found == 4002)
    }
  }

  @Test("an array with gaps equals an Array", arguments: UInt64(1)...4)
  func gaps(seed: UInt64) {
    var random = SplitMix(seed: seed)
    var (array, model) = (DurableArray<Int>(), [Int]())
    for step in 0..<1500 {
      let start = Int.random(in: 0...model.count, using: &random)
      let range = start..<min(model.count, start + .random(in: 0..<4, using: &random))
      let elements = (0..<Int.random(in: 0..<5, using: &random)).map { 10 * step + $0 }
      array.replaceSubrange(range, with: elements)
      model.replaceSubrange(range, with: elements)
      if step % 97 == 0 {
        array.removeAll { $0 % 7 == 0 }
        model.removeAll { $0 % 7 == 0 }
        array.append(step)
        model.append(step)
      }
      if step % 10 == 0 { #expect(Array(array) == model) }
    }
    #expect(Array(array) == model)
  }
}
