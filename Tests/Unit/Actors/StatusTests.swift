import CycladesActors
import Testing

distributed actor Clogged: DurableActor {
  typealias ActorSystem = ActorCluster
  var state = 0

  distributed func fill(_ count: Int) async throws {
    state += 1
    for _ in 0..<count { try await send(to: Clogged.self, id.key) { try await $0.refuse() } }
  }

  distributed func refuse() throws { throw Abandoned() }
}

@Suite(.timeLimit(.minutes(5)))
struct StatusTests {
  @Test func ranksMailboxesByDepthAndByAge() async throws {
    let memory = try await InMemoryActors([Clogged.self])
    for depth in 1...12 {
      try await memory.cluster.actor(Clogged.self, "\(depth)").fill(depth)
      await memory.advanceTime(by: .seconds(10))
    }
    await memory.evictAll()
    let status = try await memory.cluster.status()
    let actors = try #require(status.actors)
    #expect(actors.countByType == ["Clogged": 12] && actors.storedBytes > 0)
    #expect(actors.mailboxCount == 12 && actors.waitingMessages == 78)
    #expect(actors.deepestMailboxes.map(\.depth) == (3...12).reversed())
    #expect(actors.oldestMailboxes.map(\.key) == (1...10).map { "\($0)" })
    #expect(actors.oldestMailboxes[0].ageMilliseconds == 120_000)
    #expect(actors.oldestMailboxes.allSatisfy { $0.isFailing && $0.method == "refuse()" })
    #expect(status.problems.count == 2 && memory.cluster.isReady)
    #expect(status.problems.first?.text.contains("refuse() of Clogged(\"1\")") == true)
    await memory.cluster.stop()
    #expect(!memory.cluster.isReady)
  }
}
