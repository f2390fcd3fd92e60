import CycladesActors
import CycladesSupport
import Foundation
import Logging
import Testing

@testable import CycladesActorsTests

distributed actor Notebook: DurableActor {
  typealias ActorSystem = ActorCluster
  struct State: Codable {
    var isLocked = false
    var lines = DurableArray<String>()
    var chapters = DurableDictionary<String, DurableArray<Int>>()
  }
  struct Locked: Error, Codable {}
  var state = State()

  distributed func lines() -> [String] { Array(state.lines) }
  distributed func pages(of chapter: String) -> [Int] { Array(state.chapters[chapter] ?? []) }
  distributed func setLock(_ isLocked: Bool) { state.isLocked = isLocked }

  distributed func add(_ pages: Range<Int>, to chapter: String) {
    state.chapters[chapter, default: []].append(contentsOf: pages)
  }

  @discardableResult distributed func write(_ line: String) throws -> Int {
    if state.isLocked { throw Locked() }
    state.lines.append(line)
    return state.lines.count
  }

  distributed func post(_ line: String, to other: String) async throws {
    try await send(to: Notebook.self, other) { try await $0.write(line) }
  }

  distributed func remind(_ line: String, after delay: Duration) async throws {
    try await schedule(line, after: delay) { try await $0.write(line) }
  }
}

distributed actor Stranger: DurableActor {
  typealias ActorSystem = ActorCluster
  var state = 0

  distributed func read() -> Int { state }
}

@Suite(.timeLimit(.minutes(5))) final class ActorBackupTests: Sendable {
  private let folder = NSTemporaryDirectory() + "cyclades-backup-\(UUID())"
  private let ports: [UInt16]

  /// What `takeBackup` wrote when format 1 was new.
  private static let fixture =
    URL(filePath: #filePath).appending(path: "../../../Fixtures/Backups/actors-1").standardized.path

  init() throws { ports = try freePorts(3) }
  deinit { try? FileManager.default.removeItem(atPath: folder) }

  private func start(
    _ name: String, node: Int = 1, of count: Int = 1, from backup: String? = nil,
    actors: [any DurableActor.Type] = [Notebook.self], foundingWait: Duration? = nil,
    _ adjust: (inout ActorOptions) -> Void = { _ in }
  ) async throws -> ActorCluster {
    let peers = (1...count).map { (NodeID(UInt32($0)), "127.0.0.1:\(ports[$0 - 1])") }
    var configuration = ReplicatedConfiguration(
      cluster: name, node: NodeID(UInt32(node)), peers: .init(uniqueKeysWithValues: peers),
      directory: "\(folder)/\(name)/\(node)")
    configuration.logger.logLevel = .critical
    configuration.reactors = node == 2 ? 2 : 1
    configuration.commandBytesMax = 16 << 10
    configuration.foundingWait = foundingWait
    var options = ActorOptions()
    options.shards = 2
    options.appVersion = 2
    adjust(&options)
    return try await .start(configuration, actors: actors, options: options, restoringFrom: backup)
  }

  private func refusal(_ body: () async throws -> Void) async -> String {
    do { try await body() } catch { return "\(error)" }
    return "no error"
  }

  private func lines(of key: String, in cluster: ActorCluster, atLeast count: Int) async throws
    -> [String]
  {
    while true {
      let lines = try await cluster.actor(Notebook.self, key).lines()
      if lines.count >= count { return lines }
      try await Task.sleep(for: .milliseconds(20))
    }
  }

  private func writeOnce(_ cluster: ActorCluster) async throws -> Int {
    try await cluster.withIdempotencyKey("once", lifetime: .seconds(3_000_000_000)) {
      try await cluster.actor(Notebook.self, "a").write("first")
    }
  }

  /// A backup with a record of every kind.
  private func takeBackup() async throws -> String {
    var cluster = try await start("old") { $0.messageAttemptsMax = 1 }
    try await cluster.actor(Notebook.self, "locked").setLock(true)
    try await cluster.actor(Notebook.self, "a").post("set aside", to: "locked")
    while try await cluster.setAsideMessages().isEmpty {
      try await Task.sleep(for: .milliseconds(20))
    }
    await cluster.stop()
    cluster = try await start("old")
    let notebook = cluster.actor(Notebook.self, "a")
    _ = try await writeOnce(cluster)
    try await notebook.add(0..<3, to: "one")
    try await notebook.remind("timer", after: .seconds(1))
    for line in ["1", "2", "3"] { try await notebook.post(line, to: "locked") }
    try await cluster.backUp(to: folder + "/backup")
    try await notebook.write("too late")
    await cluster.stop()
    return folder + "/backup"
  }

  @Test(arguments: [false, true])
  func everythingRestoresIntoAnotherShape(isStored: Bool) async throws {
    let backup = isStored ? Self.fixture : try await takeBackup()
    var nodes: [ActorCluster] = []
    for node in 1...2 {
      nodes.append(try await start("new", node: node, of: 2, from: backup) { $0.shards = 5 })
    }
    let cluster = nodes[1]
    #expect(try await writeOnce(cluster) == 1)
    #expect(try await lines(of: "a", in: cluster, atLeast: 2) == ["first", "timer"])
    #expect(try await cluster.actor(Notebook.self, "a").pages(of: "one") == [0, 1, 2])
    try await cluster.actor(Notebook.self, "locked").setLock(false)
    for message in try await cluster.setAsideMessages() {
      try await cluster.retryMessage(message.id)
    }
    #expect(try await lines(of: "locked", in: cluster, atLeast: 4) == ["1", "2", "3", "set aside"])
    for node in nodes { await node.stop() }
  }

  @Test func oneActorIsRestoredAlone() async throws {
    var cluster = try await start("one")
    var notebook: Notebook { cluster.actor(Notebook.self, "a") }
    for first in stride(from: 0, to: 6000, by: 500) {
      try await notebook.add(first..<first + 500, to: "long")
    }
    try await notebook.remind("kept", after: .seconds(1))
    try await cluster.backUp(to: folder + "/backup")
    try await cluster.delete(Notebook.self, "a")
    try await notebook.write("undone")
    try await cluster.actor(Notebook.self, "b").write("stays")
    try await cluster.restore(Notebook.self, "a", from: folder + "/backup")
    try await notebook.add(6000..<6001, to: "long")
    let error = await refusal { try await cluster.restore(Notebook.self, "b", from: Self.fixture) }
    #expect(error.contains("does not have this actor"))
    await cluster.stop()
    cluster = try await start("one")
    #expect(try await notebook.pages(of: "long") == Array(0...6000))
    #expect(try await lines(of: "a", in: cluster, atLeast: 1) == ["kept"])
    #expect(try await lines(of: "b", in: cluster, atLeast: 0) == ["stays"])

    let client = try await ActorCluster.connect(
      cluster: "one", to: ["127.0.0.1:\(ports[0])"], actors: [Notebook.self])
    try await client.backUp(to: folder + "/second")
    try await client.delete(Notebook.self, "b")
    try await client.restore(Notebook.self, "b", from: folder + "/second")
    #expect(try await lines(of: "b", in: cluster, atLeast: 0) == ["stays"])
    #expect(await refusal { try await client.backUp(to: folder + "/second") }.contains("not empty"))
    await client.stop()
    await cluster.stop()
  }

  @Test func aBadBackupLeavesTheFolderWithoutData() async throws {
    let copy = folder + "/copy"
    func check(_ cause: String, _ body: () async throws -> ActorCluster) async {
      #expect(await refusal { try await body().stop() }.contains(cause))
      let left = try? FileManager.default.contentsOfDirectory(atPath: folder + "/new/1")
      #expect(left ?? ["lock"] == ["lock"])
    }
    await check("No such file") { try await start("new", from: copy) }
    await check("cyclades restore --input") { try await start("new", from: "s3://bucket/backup") }
    try FileManager.default.createDirectory(atPath: folder, withIntermediateDirectories: true)
    try FileManager.default.copyItem(atPath: Self.fixture, toPath: copy)
    await check("none of which") { try await start("new", from: copy, actors: [Stranger.self]) }
    await check("app version 2") { try await start("new", from: copy) { $0.appVersion = 1 } }
    for name in try FileManager.default.contentsOfDirectory(atPath: copy) {
      let file = URL(filePath: "\(copy)/\(name)")
      let intact = try Data(contentsOf: file)
      for position in stride(from: 0, to: intact.count, by: 37) {
        var flipped = intact
        flipped[position] ^= 1
        for damaged in [flipped, intact.prefix(position)] {
          try damaged.write(to: file)
          await check(name) { try await start("new", from: copy) }
        }
      }
      try FileManager.default.removeItem(at: file)
      await check(name) { try await start("new", from: copy) }
      try intact.write(to: file)
    }
    try await start("new", from: copy).stop()
  }

  @Test func aRestoreThatACrashInterruptedStartsOver() async throws {
    try FileManager.default.createDirectory(
      atPath: folder + "/new/1/restoring", withIntermediateDirectories: true)
    for name in ["restoring/superblock", "snapshot-00000-00000009000000000000"] {
      try Data([1]).write(to: URL(filePath: "\(folder)/new/1/\(name)"))
    }
    #expect(await refusal { try await start("new").stop() }.contains("was interrupted"))
    let cluster = try await start("new", from: Self.fixture)
    #expect(try await lines(of: "a", in: cluster, atLeast: 2) == ["first", "timer"])
    await cluster.stop()
  }

  @Test func foundersMustAgreeAndOtherNodesIgnoreTheBackup() async throws {
    let empty = try await start("empty")
    try await empty.backUp(to: folder + "/other")
    await empty.stop()
    let first = try await start("new", of: 3, from: Self.fixture)
    for backup in [nil, folder + "/other"] {
      let error = await refusal { try await start("new", node: 2, of: 3, from: backup).stop() }
      #expect(error.contains("the same backup"))
    }
    var second = try await start("new", node: 2, of: 3, from: Self.fixture)
    let third = try await start("new", node: 3, of: 3, from: Self.fixture)
    try await first.actor(Notebook.self, "b").write("after the restore")
    for isWiped in [false, true] {
      await second.stop()
      if isWiped { try FileManager.default.removeItem(atPath: folder + "/new/2") }
      second = try await start("new", node: 2, of: 3, from: folder + "/gone")
      #expect(try await lines(of: "b", in: second, atLeast: 0) == ["after the restore"])
    }
    for node in [first, second, third] { await node.stop() }
  }

  @Test func aFounderThatHasNotMetItsPeersGivesWay() async throws {
    try await start("new", of: 3, from: Self.fixture).stop()
    let others = [
      try await start("new", node: 2, of: 3, foundingWait: .zero),
      try await start("new", node: 3, of: 3, foundingWait: .zero),
    ]
    try await others[0].actor(Notebook.self, "a").write("founded empty")
    let error = await refusal { try await start("new", of: 3, from: Self.fixture).run() }
    #expect(error.contains("the same backup"))
    #expect(try await lines(of: "a", in: others[1], atLeast: 0) == ["founded empty"])
    for node in others { await node.stop() }
  }
}
