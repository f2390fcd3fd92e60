import CycladesActors
import Foundation
import Synchronization
import Testing

@Suite struct ActorReleaseTests {
  private let nodes: LoopbackNodes

  /// One node on which `FirstShopper` has stored ten actors.
  init() async throws {
    nodes = try LoopbackNodes()
    nodes.options.shards = 2
    try await run(FirstShopper.self) { cluster in
      for key in 0..<10 { try await cluster.actor(FirstShopper.self, "\(key)").add("tea") }
    }
  }

  private func run(_ type: any DurableActor.Type, _ body: (ActorCluster) async throws -> Void)
    async throws
  {
    let cluster = try await nodes.start(1, founders: 1, [type])
    do { try await body(cluster) } catch { Issue.record(error) }
    await cluster.stop()
  }

  private func refusal(of type: any DurableActor.Type) async -> String {
    let error = await #expect(throws: ReplicationError.self) { try await run(type) { _ in } }
    #expect(error?.code == .incompatibleVersion)
    return error?.description ?? ""
  }

  private func expectFirstReleaseReadsAll() async throws {
    try await run(FirstShopper.self) { cluster in
      for key in 0..<10 {
        let count = try await cluster.actor(FirstShopper.self, "\(key)").count(of: "tea")
        #expect(count == 1)
      }
    }
  }

  /// Records that a release has run here. That stands in for a state that the sample has missed.
  private func skipTheSample(of type: any DurableActor.Type) async throws {
    let empty = try LoopbackNodes()
    empty.options = nodes.options
    await (try empty.start(1, founders: 1, [type])).stop()
    try FileManager.default.removeItem(atPath: nodes.folder + "/1/releases")
    try FileManager.default.copyItem(
      atPath: empty.folder + "/1/releases", toPath: nodes.folder + "/1/releases")
  }

  @Test func anUnreadableReleaseIsRefused() async throws {
    nodes.options.appVersion = 2
    let text = await refusal(of: CarelessShopper.self)
    #expect(
      text.contains("Shopper(\"") && text.contains("cents") && text.contains("HasDefaultValues"))
    #expect(await refusal(of: Till.self).contains("\"Shopper\" are stored"))
    nodes.options.appVersion = 1
    try await expectFirstReleaseReadsAll()
  }

  @Test func theStartReadsOnlyASample() async throws {
    try await run(FirstShopper.self) { cluster in
      try await withThrowingDiscardingTaskGroup { calls in
        for key in 10..<1000 {
          calls.addTask { try await cluster.actor(FirstShopper.self, "\(key)").add("tea") }
        }
      }
    }
    try await CountingShopper.$isCounting.withValue(true) {
      try await run(CountingShopper.self) { _ in }
    }
    let count = CountingShopper.decodedCount.load(ordering: .relaxed)
    #expect((2...100).contains(count))
  }

  @Test func aRetiredTypeIsKeptUntilItIsDeleted() async throws {
    nodes.options.retiredTypes = ["Shopper"]
    try await run(Till.self) { cluster in
      try await waitUntil { try await cluster.status().actors?.releaseCheck?.uncheckedShards == 0 }
      let status = try await cluster.status()
      #expect(
        status.actors?.releaseCheck?.unknownTypes == []
          && status.actors?.countByType == ["Shopper": 10])
      let count = try await cluster.deleteActors(ofRetiredType: "Shopper")
      #expect(count == 10)
    }
    nodes.options.retiredTypes = []
    try await run(Till.self) { _ in }
  }

  @Test func aFolderOfAnEarlierCycladesStartsAndReports() async throws {
    try FileManager.default.removeItem(atPath: nodes.folder + "/1/releases")
    try await run(Till.self) { cluster in
      try await waitUntil {
        try await cluster.status().problems.contains { $0.text.contains("[\"Shopper\"]") }
      }
    }
  }

  @Test func aStopWaitsForTheBackgroundCheck() async throws {
    try await skipTheSample(of: SlowShopper.self)
    try await run(SlowShopper.self) { _ in
      try await waitUntil { SlowShopper.isDecoding.load(ordering: .relaxed) }
    }
    let isDecoding = SlowShopper.isDecoding.load(ordering: .relaxed)
    #expect(!isDecoding)
  }

  @Test func theVersionWaitsUntilEveryStateIsReadable() async throws {
    try await run(FirstShopper.self) { cluster in
      for key in 1..<10 { try await cluster.delete(FirstShopper.self, "\(key)") }
    }
    nodes.options.appVersion = 2
    try await skipTheSample(of: CarelessShopper.self)
    try await run(CarelessShopper.self) { cluster in
      try await waitUntil { try await cluster.status().actors?.releaseCheck?.unreadableCount == 1 }
      _ = try await cluster.actor(CarelessShopper.self, "other").count()
      try await Task.sleep(for: .seconds(1))
      let status = try await cluster.status()
      #expect(
        status.appVersion == 1 && status.problems.first?.text.contains("Shopper(\"0\")") == true)
      try await cluster.delete(CarelessShopper.self, "0")
      try await waitUntil { try await cluster.status().appVersion == 2 }
    }
  }

  /// A copy of a running node's folder is what a crash leaves.
  private func crashAfterTheOnlyWrite() async throws {
    let (folder, copy) = (nodes.folder + "/1", nodes.folder + "/copy")
    try await run(FirstShopper.self) { cluster in
      for key in 0..<10 { try await cluster.delete(FirstShopper.self, "\(key)") }
    }
    try await run(FirstShopper.self) { cluster in
      try await cluster.actor(FirstShopper.self, "last").add("tea")
      try copyRunningNode(folder, to: copy)
    }
    try FileManager.default.removeItem(atPath: folder)
    try FileManager.default.moveItem(atPath: copy, toPath: folder)
    nodes.options.appVersion = 2
  }

  @Test func theStartSeesTheLastWriteBeforeACrash() async throws {
    try await crashAfterTheOnlyWrite()
    #expect(await refusal(of: CarelessShopper.self).contains("Shopper(\"last\")"))
  }

  @Test func theBackgroundCheckSeesTheLastWriteBeforeACrash() async throws {
    try await crashAfterTheOnlyWrite()
    try await skipTheSample(of: CarelessShopper.self)
    try await run(CarelessShopper.self) { cluster in
      try await waitUntil { try await cluster.status().actors?.releaseCheck?.unreadableCount == 1 }
      let status = try await cluster.status()
      #expect(status.appVersion == 1)
    }
  }

  @Test func newFieldsGetTheirDefaultsAndReadsStoreNothing() async throws {
    try await run(SecondShopper.self) { cluster in
      let shopper = cluster.actor(SecondShopper.self, "0")
      let state = try await shopper.read(for: "me")
      #expect(state.points == 7 && state.address.country == "NL")
      #expect(
        state.items.map(\.count) == Array(repeating: 1, count: 40)
          && state.history.map(\.count) == [1])
      #expect(state.coupons.isEmpty && state.note == nil)
      try await shopper.reassign(2)
    }
    try await expectFirstReleaseReadsAll()
  }

  @Test func aReleaseRestartsWhateverTheNextHasStored() async throws {
    try await run(SecondShopper.self) { try await $0.actor(SecondShopper.self, "new").remind() }
    try await expectFirstReleaseReadsAll()
  }

  @Test func aStateMigratesToAnotherType() async throws {
    for expected in [["tea", "jam"], ["tea", "jam", "jam"]] {
      try await run(MigratedShopper.self) { cluster in
        let names = try await cluster.actor(MigratedShopper.self, "0").append("jam")
        #expect(names == expected)
      }
    }
  }

  @Test func aReleaseIsCheckedAgainstABackup() async throws {
    let backup = nodes.folder + "/backup"
    try await run(FirstShopper.self) { try await $0.backUp(to: backup) }
    try await ActorCluster.checkRelease(actors: [SecondShopper.self], against: backup)
    for (type, text) in [(CarelessShopper.self, "10 problems"), (Till.self, "1 problem")]
      as [(any DurableActor.Type, String)]
    {
      let error = await #expect(throws: ReplicationError.self) {
        try await ActorCluster.checkRelease(actors: [type], against: backup)
      }
      #expect(error?.description.contains(text) == true)
    }
  }

  @Test func aKeySurvivesASecondRename() async throws {
    nodes.options.retiredTypes = ["Shopper"]
    try await run(OldPurse.self) { cluster in
      _ = try await cluster.withIdempotencyKey("k") {
        try await cluster.actor(OldPurse.self, "a").charge(5)
      }
    }
    try await run(NewPurse.self) { cluster in
      let total = try await cluster.withIdempotencyKey("k") {
        try await cluster.actor(NewPurse.self, "a").charge(5, note: nil)
      }
      #expect(total == 5)
    }
  }

  @Test func aKeySurvivesTheRemovalOfItsRename() async throws {
    nodes.options.retiredTypes = ["Shopper"]
    try await run(OldPurse.self) { cluster in
      _ = try await cluster.withIdempotencyKey("k") {
        try await cluster.actor(OldPurse.self, "a").charge(5)
      }
    }
    try await run(TidyPurse.self) { cluster in
      let total = try await cluster.withIdempotencyKey("k") {
        try await cluster.actor(TidyPurse.self, "a").charge(5)
      }
      #expect(total == 5)
    }
  }

  @Test func anOldNodeRunsACallWhoseNewArgumentIsNil() async throws {
    let old = try await nodes.start(1, founders: 1, [FirstShopper.self])
    let client = try await ActorCluster.connect(
      cluster: "test", to: ["127.0.0.1:\(nodes.ports[0])"], actors: [SecondShopper.self])
    let shopper = client.actor(SecondShopper.self, "0")
    try await shopper.add("jam", count: nil)
    _ = await expectFailure(.unknownMethod) { try await shopper.add("jam", count: 2) }
    #expect(try await old.actor(FirstShopper.self, "0").count(of: "jam") == 1)
    await client.stop()
    await old.stop()
  }
}
