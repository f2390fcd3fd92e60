import CycladesActorJobs
import Foundation
import Logging
import Testing

@testable import CycladesActors
@testable import CycladesActorsTests

distributed actor FirstLedger: DurableActor {
  typealias ActorSystem = ActorCluster
  struct Line: Codable { var amount: Int }
  struct State: Codable { var total = 0, lines = DurableArray<Line>() }
  static let typeName = "Ledger"
  var state = State()

  distributed func post(_ count: Int) {
    state.total += count
    state.lines.append(contentsOf: repeatElement(Line(amount: 1), count: count))
  }
}

/// A renamed field in the state, and a new one with a default in it and in its entries.
distributed actor SecondLedger: DurableActor {
  typealias ActorSystem = ActorCluster
  struct Line: Codable, HasDefaultValues { var amount = 0, rate = 7 }
  struct State: Codable { var cents = 0, lines = DurableArray<Line>() }
  struct Earlier: Codable { var total: Int, lines: DurableArray<Line> }
  static let typeName = "Ledger"
  static let stateCodec = StateCodec<State>.codable().migrating(from: Earlier.self) {
    State(cents: $0.total, lines: $0.lines)
  }
  var state = State()

  distributed func post(_ count: Int) {
    state.cents += count
    state.lines.append(contentsOf: repeatElement(Line(amount: 1), count: count))
  }
}

/// It has neither the migration nor the default.
distributed actor ThirdLedger: DurableActor {
  typealias ActorSystem = ActorCluster
  struct Line: Codable { var amount: Int, rate: Int }
  struct State: Codable { var cents = 0, lines = DurableArray<Line>() }
  static let typeName = "Ledger"
  var state = State()

  distributed func cents() -> Int { state.cents }
}

/// Its encoding differs each time, though nothing needs a migration.
distributed actor SaltedNote: DurableActor {
  typealias ActorSystem = ActorCluster
  static let stateCodec = StateCodec<UInt8> { value, bytes in
    bytes.append(contentsOf: (0..<8).map { _ in UInt8.random(in: 0 ... .max) } + [value])
  } decode: {
    [UInt8](copying: $0).last ?? 0
  }
  var state: UInt8 = 0

  distributed func set(_ value: UInt8) { state = value }
}

struct LedgerSum: CombiningTypedJob {
  struct Negative: Error {}
  static let name = "sum"

  init(arguments: [String]) {}

  func map(_ cents: Int, emit: (String, Int) throws -> Void) throws {
    if cents < 0 { throw Negative() }
    try emit("sum", cents)
  }

  static func combine(_ total: inout Int, _ value: Int) { total += value }
}

struct LedgerTotals: MapJob {
  struct Total: Codable { var cents: Int }
  static let name = "totals"

  init(arguments: [String]) {}

  func map(_ ledger: SecondLedger.State, emit: (Total) throws -> Void) throws {
    try emit(Total(cents: ledger.cents))
  }
}

struct WaitingPostings: JoinJob {
  struct Owner: Codable { var key: String, plan: Tenant.Plan }
  struct Line: Codable, Equatable { var plan: Tenant.Plan, amount: Int, isSetAside: Bool }
  static let name = "waiting"

  init(arguments: [String]) {}

  func key(_ owner: Owner) -> String? { owner.key }
  func key(second message: ActorMessage) -> String? { message.key }

  func join(_ owner: Owner, _ message: ActorMessage, emit: (Line) throws -> Void) throws {
    try emit(
      Line(
        plan: owner.plan, amount: message.argument(at: 0, as: [Int].self)[0],
        isSetAside: message.isSetAside))
  }
}

@Suite struct ActorReadTests {
  private let nodes: LoopbackNodes
  /// The first is far larger than a page.
  private let counts = [3000] + (1..<120).map { $0 % 4 }

  init() throws {
    nodes = try LoopbackNodes()
    nodes.options.sealBytes = 4096
  }

  private func start(_ actors: [any DurableActor.Type], count: UInt32 = 1) async throws
    -> [ActorCluster]
  {
    var clusters: [ActorCluster] = []
    for node in 1...count { clusters.append(try await nodes.start(node, founders: count, actors)) }
    return clusters
  }

  private func storeFirstRelease(nodeCount: UInt32 = 1) async throws {
    let clusters = try await start([FirstLedger.self], count: nodeCount)
    for (key, count) in counts.enumerated() {
      try await clusters[0].actor(FirstLedger.self, "\(key)").post(count)
    }
    for cluster in clusters { await cluster.stop() }
    nodes.options.appVersion = 2
  }

  private func cents(_ scan: ActorScan<SecondLedger>) async throws -> [String: Int] {
    try await scan.reduce(into: [:]) { all, found in
      #expect(found.state.lines.reduce(0) { $0 + $1.rate } == 7 * found.state.cents)
      #expect(all.updateValue(found.state.cents, forKey: found.key) == nil)
    }
  }

  private func outdatedCount(_ cluster: ActorCluster) async throws -> Int? {
    let check = try await cluster.status().actors?.releaseCheck
    return check?.uncheckedShards == 0 ? check?.outdatedByType?["Ledger"] ?? 0 : nil
  }

  @Test func statesComeMigratedFromEverySource() async throws {
    try await storeFirstRelease(nodeCount: 3)
    let clusters = try await start([SecondLedger.self, Tenant.self], count: 3)
    let client = try await nodes.connect([SecondLedger.self])
    try await clusters[0].backUp(to: nodes.folder + "/backup")
    let backup = try await ActorBackup(nodes.folder + "/backup", actors: [SecondLedger.self])
    let expected = Dictionary(uniqueKeysWithValues: counts.enumerated().map { ("\($0)", $1) })
    #expect(try await cents(clusters[1].states(of: SecondLedger.self)) == expected)
    #expect(try await cents(client.states(of: SecondLedger.self)) == expected)
    #expect(try await cents(backup.states(of: SecondLedger.self)) == expected)
    for scan in [
      client.states(of: SecondLedger.self, keyPrefix: "11"),
      backup.states(of: SecondLedger.self, keyPrefix: "11"),
    ] {
      #expect(try await cents(scan) == expected.filter { $0.key.hasPrefix("11") })
      let totals = try await MapReduce.run(LedgerTotals.self, on: scan)
      #expect(
        totals.rows.map(\.cents).sorted()
          == expected.filter { $0.key.hasPrefix("11") }.values.sorted())
    }
    let rates = ActorRows<Int>.rows(of: SecondLedger.self) { _, state in state.lines.map(\.rate) }
    for source in [clusters[2], client, backup] as [any ActorSource] {
      #expect(
        try await MapReduce.run(LedgerSum.self, on: source, reading: rates)["sum"] == [
          7 * counts.reduce(0, +)
        ])
    }
    #expect(try await clusters[0].status().actors?.storage?.activeBytes == 0)
    await expectError(.unknownActor) {
      try await client.states(of: Tenant.self).contains { _ in true }
    }

    let seen = try await client.inspect(SecondLedger.self, "0")
    try await client.edit(SecondLedger.self, "0", ifUnchangedSince: seen) {
      $0.lines.removeLast(); $0.cents -= 1
    }
    #expect(try await cents(client.states(of: SecondLedger.self, keyPrefix: "0")) == ["0": 2999])

    // A restore of a snapshot would lose the other types.
    let snapshot = try await client.snapshot(of: [SecondLedger.self])
    let error = await #expect(throws: ReplicationError.self) {
      try await clusters[0].restore(SecondLedger.self, "1", from: snapshot.folder)
    }
    #expect(error?.message.contains("can only be read") == true)
    #expect(throws: ReplicationError.self) { try snapshot.snapshot(of: [Tenant.self]) }
    for cluster in [client] + clusters { await cluster.stop() }
  }

  @Test func aFinishedMigrationLetsItsCodeGo() async throws {
    try await storeFirstRelease()
    var cluster = try await start([SecondLedger.self, SaltedNote.self])[0]
    try await cluster.actor(SaltedNote.self, "a").set(1)
    try await waitUntil { try await outdatedCount(cluster) == counts.count }
    try await cluster.backUp(to: nodes.folder + "/before")
    await cluster.stop()

    // The count outlasts a restart, after which a release reads no runs if it knows them to be current.
    cluster = try await start([SecondLedger.self, SaltedNote.self])[0]
    try await waitUntil { try await outdatedCount(cluster) == counts.count }
    try await cluster.actor(SecondLedger.self, "1").post(1)
    #expect(try await cluster.finishMigration(of: SecondLedger.self) == counts.count - 1)
    #expect(try await cluster.status().actors?.releaseCheck?.outdatedByType == nil)
    #expect(try await cluster.finishMigration(of: SaltedNote.self) == 0)
    try await cluster.backUp(to: nodes.folder + "/after")
    try await cluster.restore(SecondLedger.self, "2", from: nodes.folder + "/before")
    try await waitUntil { try await outdatedCount(cluster) == 1 }
    await cluster.stop()

    let after = try await ActorBackup(nodes.folder + "/after", actors: [ThirdLedger.self])
    #expect(
      try await after.states(of: ThirdLedger.self).reduce(0) { $0 + $1.state.lines.count }
        == counts.reduce(1, +))
    let before = try await ActorBackup(nodes.folder + "/before", actors: [ThirdLedger.self])
    await expectError(.coding, naming: #"Ledger("119")"#) {
      try await before.states(of: ThirdLedger.self, keyPrefix: "119").contains { _ in true }
    }
    let error = await #expect(throws: MapReduceError.self) {
      try await MapReduce.run(
        LedgerSum.self, on: before,
        reading: .rows(of: ThirdLedger.self, keyPrefix: "119") { [$1.cents] })
    }
    #expect(error?.description.contains(#"Ledger("119")"#) == true)
  }

  @Test func aMigrationWaitsForTheAppVersion() async throws {
    try await storeFirstRelease(nodeCount: 2)
    nodes.options.callTimeout = .seconds(3)
    let new = try await nodes.start(1, founders: 2, [SecondLedger.self])
    nodes.options.appVersion = 1
    let old = try await nodes.start(2, founders: 2, [FirstLedger.self])
    try await waitUntil { new.isReady && old.isReady }
    await expectError(.timeout, naming: "Finish the rollout") {
      try await new.finishMigration(of: SecondLedger.self)
    }
    #expect(
      try await old.states(of: FirstLedger.self).reduce(0) { $0 + $1.state.total }
        == counts.reduce(0, +))
    await old.stop()
    await expectError(.timeout, naming: "shard ") {
      try await new.states(of: SecondLedger.self).contains { _ in true }
    }
    await expectError(.timeout, naming: "shard ") {
      try await new.snapshot(of: [SecondLedger.self])
    }
    await new.stop()
  }

  @Test func aClientOfALaterReleaseFinishesNoMigration() async throws {
    try await storeFirstRelease()
    nodes.options.appVersion = 1
    let cluster = try await start([FirstLedger.self])[0]
    try await waitUntil { cluster.isReady }
    nodes.options.callTimeout = .seconds(3)
    let client = try await nodes.connect([SecondLedger.self])
    await expectError(.timeout, naming: "another release") {
      try await client.finishMigration(of: SecondLedger.self)
    }
    for cluster in [client, cluster] { await cluster.stop() }
  }

  @Test func aSlowScanLosesItsCursorAndGoesOn() async throws {
    try await storeFirstRelease()
    let cluster = try await start([SecondLedger.self])[0]
    var scan = cluster.states(of: SecondLedger.self).makeAsyncIterator()
    var keys: [String] = []
    func holdsNothing() async -> Bool {
      await cluster.runtimes[0].call { $0.reads.isEmpty } == true
    }
    while await holdsNothing() { keys.append(try #require(try await scan.next()).key) }
    try await waitUntil(holdsNothing)
    while let (key, _) = try await scan.next() { keys.append(key) }
    #expect(keys.compactMap { Int($0) }.sorted() == Array(counts.indices))
    await cluster.stop()
  }

  @Test func aDamagedBackupIsNeverAPart() async throws {
    try await storeFirstRelease()
    let (cluster, folder) = (try await start([SecondLedger.self])[0], nodes.folder + "/backup")
    try await cluster.backUp(to: folder)
    await cluster.stop()
    let backup = try await ActorBackup(folder, actors: [SecondLedger.self])
    let refused = await #expect(throws: MapReduceError.self) {
      try await MapReduce.run(
        LedgerSum.self, on: backup,
        reading: .rows(of: SecondLedger.self) { key, _ in [key == "7" ? -1 : 1] })
    }
    #expect(refused?.description.contains(#"Ledger("7")"#) == true)

    try FileManager.default.copyItem(atPath: folder, toPath: folder + "-2")
    var jobs = JobRegistry()
    jobs.register(LedgerTotals.self, reading: .states(of: SecondLedger.self))
    for (inputs, cause) in [
      ([folder, folder + "-2"], "twice"), ([folder, folder], "twice"),
      ([folder + "/shard-00001"], "whole folder"),
    ] {
      let job = JobConfiguration(
        job: LedgerTotals.name, inputs: inputs, output: nodes.folder + "/output")
      let error = #expect(throws: MapReduceError.self) {
        try MapReduce.run(job, jobs: jobs, logger: Logger(label: "test"))
      }
      #expect(error?.description.contains(cause) == true)
    }

    let file = URL(filePath: folder + "/shard-00003")
    var bytes = try Data(contentsOf: file)
    bytes[bytes.count / 2] ^= 1
    try bytes.write(to: file)
    var scan = backup.states(of: SecondLedger.self).makeAsyncIterator()
    for _ in 0..<2 {
      let error = await #expect(throws: ReplicationError.self) {
        while try await scan.next() != nil {}
      }
      #expect(error?.message.contains("shard-00003 is corrupt") == true)
    }
    let error = await #expect(throws: MapReduceError.self) {
      try await MapReduce.run(LedgerTotals.self, on: backup.states(of: SecondLedger.self))
    }
    #expect(error?.description.contains("shard-00003 is corrupt") == true)
  }

  @Test func aJoinInMemorySeesWaitingAndSetAsideMessages() async throws {
    let memory = try await InMemoryActors([Tenant.self])
    let cluster = memory.cluster
    try await cluster.tenant("a").set(email: "a", plan: .team, isFrozen: true)
    for amount in [5, 6] { try await cluster.tenant("b").forward(amount, to: "a") }
    await memory.settle()
    try await cluster.setAsideFirstMessage(of: Tenant.self, "a")
    let lines = try await MapReduce.run(
      WaitingPostings.self, on: cluster,
      reading: .rows(of: Tenant.self) { [.init(key: $0, plan: $1.plan)] },
      second: .messages(to: Tenant.self))
    #expect(
      lines.rows.sorted { $0.amount < $1.amount } == [
        .init(plan: .team, amount: 5, isSetAside: true),
        .init(plan: .team, amount: 6, isSetAside: false),
      ])
    await cluster.stop()
  }
}
