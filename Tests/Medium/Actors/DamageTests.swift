import CycladesReplication
import Foundation
import Testing

@testable import CycladesActors
@testable import CycladesActorsTests

distributed actor Journal: DurableActor {
  typealias ActorSystem = ActorCluster
  static let length = ActorIndex<Journal, Int>("length") { $0.count }
  static let indexes = [length]
  static let readOnlyMethods = ["lines()"]
  var state = DurableArray<String>()

  distributed func lines() -> [String] { Array(state) }

  distributed func add(_ line: String, keeping count: Int) {
    state.append(line)
    if state.count > count { state.removeFirst() }
  }
}

@Suite struct DamageTests {
  private let nodes: LoopbackNodes

  init() throws {
    nodes = try LoopbackNodes()
    nodes.options.shards = 1
    nodes.options.memoryBytesMax = 256 << 10
  }

  private func line(_ number: Int) -> String { String(repeating: "x", count: 1000) + "\(number)" }

  /// The largest is the last.
  private func runs(ofNode node: Int) throws -> [URL] {
    try FileManager.default.contentsOfDirectory(
      at: URL(filePath: "\(nodes.folder)/\(node)"), includingPropertiesForKeys: nil
    ).filter { $0.lastPathComponent.hasPrefix("run-") && $0.pathExtension.isEmpty }
      .sorted { try Data(contentsOf: $0).count < Data(contentsOf: $1).count }
  }

  private func spoil(_ run: URL) throws {
    let file = try FileHandle(forWritingTo: run)
    try file.seek(toOffset: file.seekToEnd() / 2)
    try file.write(contentsOf: Data(repeating: 0xAA, count: 12 << 10))
    try file.close()
  }

  private func spoilLargestRun(ofNode node: Int) throws { try spoil(runs(ofNode: node).last!) }

  @Test("a lost run keeps only its own shard from a new node")
  func aLostRunHoldsUpOnlyItsShard() async throws {
    nodes.options.shards = 4
    var cluster = try await nodes.start(1, founders: 1, [Journal.self])
    for key in 0..<400 {
      try await cluster.actor(Journal.self, "\(key)").add(line(key), keeping: 9)
    }
    try await waitUntil { try await cluster.storage().bufferBytes < 40_000 }
    await cluster.stop()
    await (try nodes.start(1, founders: 1, [Journal.self])).stop()
    for run in try runs(ofNode: 1) where run.lastPathComponent.hasPrefix("run-2-") {
      try FileManager.default.removeItem(at: run)
    }

    cluster = try await nodes.start(1, founders: 1, [Journal.self])
    var configuration = nodes.configuration(2, founders: 1)
    configuration.reactors = 1
    // It waits for all shards.
    let join = Task { [configuration, options = nodes.options] in
      try await ActorCluster.start(configuration, actors: [Journal.self], options: options)
    }
    var members: [[UInt32]] = []
    try await waitUntil {
      members = try await cluster.status().shards.map {
        Set($0.members).subtracting($0.learners).sorted()
      }
      return members.count { $0 == [1, 2] } >= 3
    }
    #expect(members == [[1, 2], [1, 2], [1], [1, 2]])
    join.cancel()
    await (try? join.value)?.stop()
    await cluster.stop()
  }

  @Test func damageThatNoReplicaRepairsCanBeGivenUp() async throws {
    let count = 400
    var cluster = try await nodes.start(1, founders: 1, [Journal.self])
    for key in 0..<count {
      try await cluster.actor(Journal.self, "\(key)").add(line(key), keeping: 9)
    }
    try await waitUntil { try await cluster.storage().bufferBytes < 40_000 }
    await cluster.stop()
    // The second start removes the runs that were merged.
    await (try nodes.start(1, founders: 1, [Journal.self])).stop()
    try spoilLargestRun(ofNode: 1)

    func recover(discardingDamage: Bool) async throws -> RecoveryReport {
      try await ActorCluster.recover(
        nodes.configuration(1, founders: 1), actors: [Journal.self], lost: [],
        discardingDamage: discardingDamage)
    }
    #expect(try await recover(discardingDamage: false).damage.isEmpty)
    let report = try await recover(discardingDamage: true)
    let damage = try #require(report.damage.first)
    #expect("\(report)".contains("the actors from \"Journal/"))
    #expect(try await recover(discardingDamage: true).damage.isEmpty)

    cluster = try await nodes.start(1, founders: 1, [Journal.self])
    var lost: [Int] = []
    for key in 0..<count {
      let lines = try await cluster.actor(Journal.self, "\(key)").lines()
      if lines.isEmpty { lost.append(key) } else { #expect(lines == [line(key)]) }
    }
    #expect(lost.count == damage.lostCount && (1..<40).contains(lost.count))
    #expect(Set(damage.suspects).isSuperset(of: lost.map { "Journal/\($0)" }))
    #expect(try await cluster.status().actors?.countByType["Journal"] == count - lost.count)
    try await waitUntil {
      (try? await cluster.keys(where: Journal.length, is: 1).all.count) == count - lost.count
    }
    try await cluster.actor(Journal.self, "\(lost[0])").add("new", keeping: 9)
    try await cluster.backUp(to: nodes.folder + "/backup")
    await cluster.stop()
  }

  @Test func oneDamagedRunHasTheOthersChecked() async throws {
    nodes.options.shards = 2
    var cluster = try await nodes.start(1, founders: 1, [Sheet.self])
    for key in 0..<800 { try await cluster.actor(Sheet.self, "\(key)").save(line(key), version: 1) }
    await cluster.stop()
    await (try nodes.start(1, founders: 1, [Sheet.self])).stop()
    let runs = try runs(ofNode: 1)
    try FileManager.default.removeItem(at: #require(runs.last { $0.path.contains("/run-0-") }))
    try spoil(#require(runs.last { $0.path.contains("/run-1-") }))
    cluster = try await nodes.start(1, founders: 1, [Sheet.self])
    try await waitUntil { try await cluster.storage().damagedRuns == 2 }
    await cluster.stop()
  }

  @Test func aBackupWaitsForARepair() async throws {
    var clusters: [ActorCluster] = []
    for node: UInt32 in 1...3 { clusters.append(try await nodes.start(node, [Folder.self])) }
    try await clusters[0].fillFolders(1000)
    let leader = try #require(await clusters[0].status().shards[0].leader)
    // Node 2 has a folder for each of its reactors.
    if leader == 2 { await clusters.remove(at: 1).stop() }
    try await waitUntil { try await clusters[0].status().shards[0].leader ?? 2 != 2 }
    try await spoilLargestRun(ofNode: Int(clusters[0].status().shards[0].leader!))
    try await clusters[0].backUp(to: nodes.folder + "/backup")
    for cluster in clusters { await cluster.stop() }
  }

  @Test func theDeltasOfAStateAboveOneCommandAreFolded() async throws {
    let node = SingleNode()
    node.options.sealBytes = 8 << 10
    node.commandBytesMax = 16 << 10
    try await node.run(Journal.self) { journal in
      for number in 0..<400 { try await journal.add(line(number), keeping: 30) }
      let cluster = journal.actorSystem
      let state = await cluster.runtimes[0].call { $0.access.machine(of: 0)?.state }
      let name = Reply.bytes(journal.id.append)
      guard case .runs(var lookup) = state??.locate(name.rawSpan) else { return }
      try lookup.finish()
      #expect(lookup.deltas.count < 50_000)
    }
    try await node.run(Journal.self) { journal throws in
      #expect(try await journal.lines() == (370..<400).map(line))
    }
  }
}
