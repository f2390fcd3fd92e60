import CycladesActorTesting
import CycladesReplication
import CycladesState
import CycladesTransport
import Foundation
import Testing

@testable import CycladesActors
@testable import CycladesActorsTests

distributed actor Folder: DurableActor {
  typealias ActorSystem = ActorCluster
  struct State: Codable {
    var text = ""
    var visits = 0
  }
  var state = State()

  distributed func write(_ count: Int) { state.text = String(repeating: "x", count: count) + key }

  distributed func visit() -> Int {
    state.visits += 1
    return state.visits
  }

  distributed func text() -> String { state.text }
}

extension ActorCluster {
  func storage() async throws -> AppStatus.Storage { try #require(await status().actors?.storage) }

  func forEachFolder(below count: Int, _ body: @escaping @Sendable (Folder) async throws -> Void)
    async throws
  {
    try await withThrowingDiscardingTaskGroup { group in
      for first in 0..<50 {
        group.addTask {
          for key in stride(from: first, to: count, by: 50) {
            try await body(self.actor(Folder.self, "\(key)"))
          }
        }
      }
    }
  }

  func fillFolders(_ count: Int) async throws {
    try await forEachFolder(below: count) { try await $0.write(1000) }
    try await waitUntil { try await storage().bufferBytes < 100 * count }
  }

  func expectFolders(_ count: Int) async throws {
    var listed: [Int] = []
    for try await key in keys(of: Folder.self) { listed.append(Int(key) ?? -1) }
    #expect(listed.sorted() == Array(0..<count))
    #expect(try await status().actors?.countByType["Folder"] == count)
    try await forEachFolder(below: count) { folder in
      let text = try await folder.text()
      #expect(text == String(repeating: "x", count: 1000) + folder.key)
    }
  }
}

@Suite struct ColdStateTests {
  private let nodes: LoopbackNodes

  init() throws {
    nodes = try LoopbackNodes()
    nodes.options.shards = 2
    nodes.options.memoryBytesMax = 256 << 10
  }

  private func withNode(_ body: (ActorCluster) async throws -> Void) async throws {
    let cluster = try await nodes.start(1, founders: 1, [Folder.self])
    do { try await body(cluster) } catch { Issue.record(error) }
    await cluster.stop()
  }

  private func files(_ prefix: String, of node: Int = 1) throws -> [URL] {
    try FileManager.default.contentsOfDirectory(
      at: URL(filePath: "\(nodes.folder)/\(node)"), includingPropertiesForKeys: nil
    ).filter { $0.lastPathComponent.hasPrefix(prefix) && $0.pathExtension.isEmpty }
  }

  private func byteCount(_ prefix: String) throws -> Int {
    try files(prefix).reduce(0) { $0 + ((try? Data(contentsOf: $1).count) ?? 0) }
  }

  @Test func statesLeaveTheMemoryAndSurviveARestart() async throws {
    let count = 4000
    try await withNode { cluster in
      try await cluster.fillFolders(count)
      try await waitUntil { try await cluster.storage().activeBytes <= 128 << 10 }
    }
    #expect(try byteCount("snapshot") < 200 << 10)
    try await withNode { cluster in
      try await cluster.expectFolders(count)
      let storage = try await cluster.storage()
      #expect((count * 9 / 10...count * 12 / 10).contains(storage.coldReads))
      #expect(storage.indexBytes < 16 * count)
      #expect(storage.diskBytes > 900 * count)
    }
  }

  @Test func deletionFreesTheDisk() async throws {
    try await withNode { cluster in
      try await cluster.fillFolders(1000)
      try await cluster.forEachFolder(below: 1000) { try await cluster.delete(Folder.self, $0.key) }
      let storedBytes = try await cluster.status().actors?.storedBytes
      #expect(storedBytes == 0)
      try await waitUntil { try byteCount("run") < 150_000 }
      let text = try await cluster.actor(Folder.self, "7").text()
      #expect(text == "")
    }
  }

  @Test func sealedIdempotencyKeysAnswerRepeatsAndExpire() async throws {
    func visitAll(_ cluster: ActorCluster, as name: String, _ lifetime: Duration) async throws {
      try await cluster.forEachFolder(below: 400) { folder in
        let visits = try await cluster.withIdempotencyKey(name, lifetime: lifetime) {
          try await folder.visit()
        }
        #expect(visits == (name == "first" ? 1 : 2))
      }
    }
    try await withNode { cluster in
      try await visitAll(cluster, as: "first", .seconds(3600))
      try await cluster.fillFolders(400)
    }
    try await withNode { cluster in
      try await visitAll(cluster, as: "first", .seconds(3600))
      let before = try #require(await cluster.status().actors?.storedBytes)
      try await visitAll(cluster, as: "second", .seconds(1))
      try await cluster.fillFolders(400)
      // What is still buffered expires with the next entry.
      try await waitUntil {
        try await cluster.forEachFolder(below: 8) { _ = try await $0.visit() }
        return try await cluster.status().actors?.storedBytes ?? .max < before + 100
      }
    }
  }

  @Test func theParityRepairsARun() async throws {
    try await withNode { try await $0.fillFolders(600) }
    for file in try files("run") {
      var content = try Data(contentsOf: file)
      content[500] ^= 1
      try content.write(to: file)
    }
    try await withNode { cluster in
      try await cluster.expectFolders(600)
      let storage = try await cluster.storage()
      #expect(storage.damagedRuns == 0)
    }
  }

  @Test func aMissingRunIsAnErrorAndNeverANewActor() async throws {
    try await withNode { try await $0.fillFolders(600) }
    for file in try files("run") { try FileManager.default.removeItem(at: file) }
    try await withNode { cluster in
      let error = await #expect(throws: ActorError.self) {
        try await cluster.actor(Folder.self, "0").visit()
      }
      #expect(error?.code == .damaged && error?.outcome == .notDone)
      #expect(error?.message.contains("/run-") == true)
      let problems = try await cluster.status().problems
      #expect(problems.contains { $0.text.contains("damaged") })
      await #expect(throws: (any Error).self) { try await cluster.backUp(to: nodes.folder + "/b") }
    }
  }

  @Test func runsReachAJoiningNodeARepairedOneAndARestoredCluster() async throws {
    var all: [ActorCluster] = []
    for id in UInt32(1)...3 { all.append(try await nodes.start(id, [Folder.self])) }
    try await all[0].fillFolders(1500)
    await all[2].stop()
    for file in try files("run", of: 3) { try FileManager.default.removeItem(at: file) }
    all[2] = try await nodes.start(3, [Folder.self])
    try await waitUntil { try await all[2].storage().damagedRuns == 0 }
    #expect(try !files("run", of: 3).isEmpty)

    all.append(try await nodes.start(4, [Folder.self]))
    try await all[0].leave()
    try await all[3].expectFolders(1500)
    try await all[3].backUp(to: nodes.folder + "/backup")
    for node in all.suffix(3) { await node.stop() }

    var configuration = ReplicatedConfiguration(
      cluster: "restored", node: 1, peers: [1: "127.0.0.1:0"], directory: nodes.folder + "/5")
    configuration.logger.logLevel = .critical
    var options = nodes.options
    options.shards = 3
    options.sealBytes = 12_000
    let restored = try await ActorCluster.start(
      configuration, actors: [Folder.self], options: options,
      restoringFrom: nodes.folder + "/backup")
    #expect(try files("run", of: 5).count == 3)
    try await restored.expectFolders(1500)
    await restored.stop()
  }

  @Test("the scrubber repairs runs that no call reads")
  func scrubbing() throws {
    // Some seeds damage the runs of one node until the faults end.
    let seed = try #require(
      try stride(from: UInt64(1), to: 100, by: 8).first {
        try !canReadAllRuns(seed: $0, isDue: false)
      })
    #expect(try canReadAllRuns(seed: seed, isDue: true))
  }

  private func canReadAllRuns(seed: UInt64, isDue: Bool) throws -> Bool {
    let result = Lock(false)
    var (knobs, options) = (Knobs(), ActorOptions())
    if isDue { knobs.runScrubSeconds = 4 }
    options.shards = 2
    options.sealBytes = 1000
    try Knobs.$current.withValue(knobs) {
      try ActorSimulation.run([Folder.self], seed: seed, options: options) { simulation in
        for key in 0..<20 {
          try? await simulation.cluster.actor(Folder.self, "\(key)").write(500)
          await simulation.sleep(for: .milliseconds(30))
        }
        await simulation.sleep(for: .seconds(6))
        await simulation.endFaults()
        await simulation.sleep(for: .seconds(10))
        result.withLock { [canRead = simulation.canReadAllRuns] in $0 = canRead }
      }
    }
    return result.withLock { $0 }
  }

  @Test("a row that differs changes the replies that replicas compare", arguments: [true, false])
  func rowsAreCompared(isSealed: Bool) {
    let digests = ["a", "a", "b"].map { text in
      let machine = TypedMachine(ActorShard())
      var digest: UInt64 = 0
      machine.amend { shard in
        shard.restore(
          StoredState(bytes: SmallBytes(Array(text.utf8))), of: ActorAddress(type: "T", key: "k"))
        digest = isSealed ? shard.seal(compacts: false, at: 1) : shard.auditDigest(at: 1)
      }
      return digest
    }
    #expect(digests[0] == digests[1] && digests[1] != digests[2])
  }

  @Test func aSlowDiskHoldsWritersBackAndAHangingOneDoesNot() {
    var budget = StorageBudget(
      ActorOptions(), nodeBytes: 8 << 20, reactorCount: 1, alarms: .init(), hasDisk: true)
    var status = RunStatus()
    status.unwrittenBytes = 3 << 20
    status.isProgressing = true
    #expect(
      budget.tick(status, reactor: 0, of: 1, nodeCount: { 3 }, at: .init(nanoseconds: 1)).count == 1
    )
    #expect(budget.isDiskSlow && !budget.isDiskFull)
    status.isProgressing = false
    budget.alarms.note(.fullDisk, of: 2, isRaised: true, at: .init(nanoseconds: 2))
    _ = budget.tick(status, reactor: 0, of: 1, nodeCount: { 3 }, at: .init(nanoseconds: 3))
    #expect(!budget.isDiskSlow && budget.isDiskFull)
  }
}
