import CycladesActors
import CycladesSupport
import Foundation
import Logging
import Testing

@testable import CycladesActorsTests

distributed actor Pinger: DurableActor {
  typealias ActorSystem = ActorCluster
  var state = 0

  distributed func bump() { state += 1 }
  distributed func count() -> Int { state }
  distributed func version() -> Int { appVersionInForce }

  distributed func ping(_ keys: [String]) async throws {
    for key in keys { try await send(to: Pinger.self, key) { try await $0.bump() } }
  }
}

private final class Site {
  var options = ActorOptions()
  let keys = (0..<12).map { "key \($0)" }
  private(set) var running: [NodeID: ActorCluster] = [:]
  private let folder = NSTemporaryDirectory() + "cyclades-recovery-\(UUID())"
  private let ports: [UInt16]
  private let founders: UInt32

  init(founders: UInt32) throws {
    self.founders = founders
    ports = try freePorts(5)
    options.shards = 4
  }

  deinit { try? FileManager.default.removeItem(atPath: folder) }

  subscript(node: NodeID) -> ReplicatedConfiguration {
    let peers = Set(Array(1...founders) + [node.rawValue]).map {
      (NodeID($0), "127.0.0.1:\(ports[Int($0) - 1])")
    }
    var configuration = ReplicatedConfiguration(
      cluster: "test", node: node, peers: .init(uniqueKeysWithValues: peers),
      directory: "\(folder)/\(node)")
    configuration.logger.logLevel = .critical
    configuration.requestTimeout = .seconds(60)
    configuration.isJoining = node.rawValue > founders
    configuration.reactors = node == 1 ? 2 : 1
    return configuration
  }

  func start(_ nodes: NodeID...) async throws {
    for node in nodes {
      running[node] = try await .start(self[node], actors: [Pinger.self], options: options)
    }
  }

  func stop(_ nodes: NodeID...) async {
    for node in nodes { await running.removeValue(forKey: node)?.stop() }
  }

  func wipe(_ nodes: NodeID...) throws {
    for node in nodes { try FileManager.default.removeItem(atPath: self[node].directory) }
  }

  func actor(_ key: String) -> Pinger { running[running.keys.min()!]!.actor(Pinger.self, key) }

  /// Has every actor send a message to every actor, and waits for all of them.
  func pingAll() async throws {
    let expected = try await counts().map { $0 + keys.count }
    for key in keys { try await actor(key).ping(keys) }
    try await waitUntil { try await counts() == expected }
  }

  func counts() async throws -> [Int] {
    var counts: [Int] = []
    for key in keys { counts.append(try await actor(key).count()) }
    return counts
  }
}

@Suite(.serialized, .timeLimit(.minutes(3))) struct ActorRecoveryTests {
  @Test func aSurvivorContinuesAndTwoNodesJoin() async throws {
    let site = try Site(founders: 3)
    try await site.start(1, 2, 3)
    try await site.pingAll()
    // Node 1 must now accept every commit.
    await site.stop(3)
    try await site.pingAll()
    await site.stop(1, 2)
    try site.wipe(2, 3)
    let report = try await ActorCluster.recover(site[1], actors: [Pinger.self], lost: [2, 3])
    #expect(report.recovered.map(\.shard) == [0, 1, 2, 3])
    try await site.start(1)
    #expect(try await Set(site.counts()) == [24])
    try await site.start(4, 5)
    #expect(try await site.running[5]?.nodes() == [1, 4, 5])
    await site.stop(1)
    try await site.pingAll()
    await site.stop(4, 5)
  }

  /// Each reactor has a log, so half of the shards forget messages that the others have received.
  @Test func messagesArriveAfterTheSenderHasLostPartOfItsLog() async throws {
    let site = try Site(founders: 1)
    let (files, folder) = (FileManager.default, site[1].directory)
    try await site.start(1)
    for key in site.keys { for _ in 0..<10 { try await site.actor(key).bump() } }
    for _ in 0..<3 { try await site.pingAll() }
    try copyRunningNode(folder, to: folder + ".killed")
    await site.stop(1)
    try site.wipe(1)
    try files.moveItem(atPath: folder + ".killed", toPath: folder)
    let second = folder + "/reactors-2/1/"
    let name = try #require(
      files.contentsOfDirectory(atPath: second).filter { $0.contains("log") }.min())
    let log = try FileHandle(forWritingTo: URL(filePath: second + name))
    try log.seek(toOffset: 128 << 10)
    try log.write(contentsOf: Data(count: 64 << 10))
    try log.close()

    let report = try await ActorCluster.recover(site[1], actors: [Pinger.self], lost: [])
    #expect(report.recovered.contains { $0.discardedEntries > 0 })
    try await site.start(1)
    // New recipients, which no message from before the recovery can reach.
    let fresh = site.keys.map { "new " + $0 }
    for key in site.keys { try await site.actor(key).ping(fresh) }
    for key in fresh { try await waitUntil { try await site.actor(key).count() == 12 } }
    await site.stop(1)
  }

  @Test func aReleaseIsRolledBackUntilTheVersionRises() async throws {
    let site = try Site(founders: 3)
    func restart(_ node: NodeID, version: Int) async throws {
      await site.stop(node)
      site.options.appVersion = version
      try await site.start(node)
    }
    try await site.start(1, 2, 3)
    try await site.pingAll()
    for node: NodeID in [1, 2] { try await restart(node, version: 2) }
    try await site.pingAll()
    for key in site.keys { #expect(try await site.actor(key).version() == 1) }
    try await restart(1, version: 1)
    try await site.pingAll()
    for node: NodeID in [3, 1] { try await restart(node, version: 2) }
    for key in site.keys { try await waitUntil { try await site.actor(key).version() == 2 } }
    await site.stop(3)
    try await site.pingAll()
    let error = await #expect(throws: ReplicationError.self) { try await restart(1, version: 1) }
    #expect(error?.message.contains("app version 2, but this node's `appVersion` is 1") == true)

    // Without options, a recovery takes the version that it finds.
    await site.stop(2)
    try await ActorCluster.recover(site[1], actors: [Pinger.self], lost: [2, 3])
    try await restart(1, version: 2)
    #expect(try await Set(site.counts()) == [48])
    await site.stop(1)
  }

  @Test func aNodeIsRemovedWhileAnotherIsDead() async throws {
    let site = try Site(founders: 5)
    try await site.start(1, 2, 3, 4, 5)
    try await site.pingAll()
    // The plan gives it shards of node 4.
    await site.stop(1)
    try await site.running[5]?.remove(4)
    await site.stop(4)
    #expect(try await site.running[5]?.nodes() == [1, 2, 3, 5])
    #expect(try await Set(site.counts()) == [12])
    await site.stop(2, 3, 5)
  }
}
