import CycladesActors
import Foundation
import Testing

/// Has changed the closure under its old name.
distributed actor LowercasedMember: DurableActor {
  typealias ActorSystem = ActorCluster
  static let typeName = "Member"
  static let email = ActorIndex<LowercasedMember, String>("email", unique: true) {
    $0.email?.lowercased()
  }
  static let indexes = [email]
  var state = OldMember.State()
  distributed func touch() {}
}

/// Has renamed the index, and dropped the old one.
distributed actor RenamedMember: DurableActor {
  typealias ActorSystem = ActorCluster
  static let typeName = "Member"
  static let email = ActorIndex<RenamedMember, String>("email-2", unique: true) { $0.email }
  static let indexes = [email]
  var state = OldMember.State()
  distributed func touch() {}
}

/// Adds a default that differs each time, and indexes that can, cannot and may not yet be filled.
distributed actor DatedMember: DurableActor {
  typealias ActorSystem = ActorCluster
  static let typeName = "Member"
  struct State: Codable { var email: String?, tips = 0, token = UUID() }
  static let email = ActorIndex<DatedMember, String>("email", unique: true) { $0.email }
  static let length = ActorIndex<DatedMember, Int>("length") { $0.email?.count }
  static let tips = ActorIndex<DatedMember, Int>("tips", unique: true) { $0.tips }
  static let token = ActorIndex<DatedMember, UUID>("token", unique: true) { $0.token }
  static let indexes: [any AnyActorIndex] = [email, length, tips, token]
  var state = State()
  distributed func touch() {}
}

@Suite struct IndexReleaseTests {
  private let nodes: LoopbackNodes

  init() async throws {
    nodes = try LoopbackNodes()
    nodes.options.shards = 2
    nodes.options.callTimeout = .seconds(20)
    try await run(OldMember.self) { cluster in
      for key in ["A", "B"] { try await cluster.actor(OldMember.self, key).setEmail(key + "@x") }
      try await waitUntil { try await cluster.keys(orderedBy: OldMember.email).all.count == 2 }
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

  @Test func aChangedClosureIsRefusedOrCorrected() async throws {
    #expect(await refusal(of: LowercasedMember.self).contains("the index \"email\" gives Member("))
    nodes.options.checksRelease = false
    try await run(LowercasedMember.self) { cluster in
      try await waitUntil {
        try await cluster.keys(orderedBy: LowercasedMember.email).page(limit: 5).entries
          .map(\.value) == ["a@x", "b@x"]
      }
    }
  }

  @Test func aUniqueIndexIsReplacedAndNotDropped() async throws {
    #expect(await refusal(of: RenamedMember.self).contains("`replacing`"))
    try await run(NewMember.self) { cluster in
      await expectFailure(.duplicateValue) {
        try await cluster.actor(NewMember.self, "C").setEmail("A@x")
      }
      try await waitUntil { try await cluster.keys(where: NewMember.email, is: "a@x").all == ["A"] }
    }
  }

  @Test func theReplacedIndexAnswersWhileTheNewOneIsStuck() async throws {
    try await run(OldMember.self) { try await $0.actor(OldMember.self, "a").setEmail("a@x") }
    try await run(NewMember.self) { cluster in
      try await waitUntil { try await cluster.status().actors?.indexFills?.first?.problem != nil }
      let all = cluster.keys(orderedBy: NewMember.email)
      let first = try await all.page(limit: 2)
      #expect(first.entries.map(\.value) == ["A@x", "B@x"])
      #expect(try await all.page(limit: 2, after: first.next).entries.map(\.value) == ["a@x"])
    }
  }

  @Test func aMigrationWritesTheOldTypeUntilTheVersionRises() async throws {
    try await run(NewMember.self) { cluster in
      try await cluster.actor(NewMember.self, "A").receiveTip()
      let text = await expectFailure(.coding) {
        try await cluster.actor(NewMember.self, "A").setNickname("a")
      }
      #expect(text.contains("app version 2"))
    }
    try await run(OldMember.self) { cluster in
      let tips = try await cluster.actor(OldMember.self, "A").tips()
      #expect(tips == 1)
    }
    nodes.options.appVersion = 2
    try await run(NewMember.self) { cluster in
      let member = cluster.actor(NewMember.self, "A")
      try await waitUntil { (try? await member.setNickname("a")) != nil }
    }
  }

  @Test func aStuckIndexDelaysNoOtherAndAFillKeepsTheWayBack() async throws {
    try await run(DatedMember.self) { cluster in
      try await waitUntil {
        (try? await cluster.keys(where: DatedMember.length, is: 3).all) == ["A", "B"]
      }
      let stuck = try await cluster.status().actors?.indexFills?.flatMap(\.indexes)
      #expect(stuck?.contains("token") == true && stuck?.contains("length") == false)
    }
    try await run(OldMember.self) { cluster in
      for key in ["A", "B"] {
        let address = try await cluster.actor(OldMember.self, key).address()
        #expect(address == key + "@x")
      }
    }
    nodes.options.appVersion = 2
    try await run(DatedMember.self) { cluster in
      try await waitUntil { (try? await cluster.keys(orderedBy: DatedMember.token).all.count) == 2 }
    }
  }

  @Test func aClaimAlsoAsksTheReplacedIndex() async throws {
    try await run(NewMember.self) { cluster in
      let isFree = try await cluster.actor(NewMember.self, "C").setIfFree("A@x")
      #expect(!isFree)
    }
  }

  @Test func aRestoreKeepsTheIndexesAndRefusesTheirChange() async throws {
    let backup = nodes.folder + "/backup"
    try await run(OldMember.self) { try await $0.backUp(to: backup) }
    let copy = try LoopbackNodes()
    copy.options.shards = 3
    for type: any DurableActor.Type in [LowercasedMember.self, RenamedMember.self] {
      let unchecked = await #expect(throws: ReplicationError.self) {
        try await ActorCluster.checkRelease(actors: [type], against: backup)
      }
      let unstarted = await #expect(throws: ReplicationError.self) {
        await (try copy.start(1, founders: 1, [type], restoringFrom: backup)).stop()
      }
      #expect([unchecked, unstarted].allSatisfy { $0?.message.contains("`replacing`") == true })
    }
    let cluster = try await copy.start(1, founders: 1, [OldMember.self], restoringFrom: backup)
    #expect(try await cluster.keys(orderedBy: OldMember.email).all == ["A", "B"])
    await cluster.stop()
  }

  @Test func checkReleaseFindsDuplicates() async throws {
    let backup = nodes.folder + "/backup"
    try await run(OldMember.self) { try await $0.backUp(to: backup) }
    try await ActorCluster.checkRelease(actors: [NewMember.self], against: backup)
    let error = await #expect(throws: ReplicationError.self) {
      try await ActorCluster.checkRelease(actors: [DatedMember.self], against: backup)
    }
    let text = error?.description ?? ""
    #expect(text.contains("1 problem") && text.contains("unique index \"tips\""), "\(text)")
  }
}

@Suite struct ClaimTests {
  @Test func aMethodCatchesARefusalAndAFreedValueMovesOn() async throws {
    let memory = try await InMemoryActors([OldMember.self])
    let members = ["a", "b", "c"].map { memory.cluster.actor(OldMember.self, $0) }
    _ = try await memory.cluster.keys(orderedBy: OldMember.email).all
    #expect(try await members[0].setIfFree("x"))
    #expect(try await members[0].setIfFree("x"))
    #expect(try await !members[1].setIfFree("x"))
    try await members[0].hand(over: "c")
    try await waitUntil { try await members[2].address() == "x" }
    await memory.cluster.stop()
  }
}
