import CycladesOperations
import Foundation
import Testing

@testable import CycladesActors
@testable import CycladesActorsTests

@Suite struct ArchiveTests {
  private func message(of body: () async throws -> Void) async -> String {
    await #expect(throws: ReplicationError.self) { try await body() }?.message ?? ""
  }

  @Test func anArchiveRestoresATimeAndRefusesWhatItCannot() async throws {
    let nodes = try LoopbackNodes()
    nodes.options.sealBytes = 300
    var clusters: [ActorCluster] = []
    for node: UInt32 in 1...3 { clusters.append(try await nodes.start(node, [Saver.self])) }
    let client = try await nodes.connect([Saver.self])
    let archive = nodes.folder + "/archive"
    func deposit(_ amount: Int) async throws {
      for key in 0..<20 { try await client.actor(Saver.self, "\(key)").deposit(amount) }
    }
    func awaitMark() async throws -> Date {
      let now = Date()
      try await waitUntil {
        (try? await ActorCluster.checkArchive(archive))?.last?.upperBound ?? now > now + 1
      }
      let ranges = try await ActorCluster.checkArchive(archive)
      return ranges.last!.upperBound
    }
    func backUp(at time: Date?) async throws -> String {
      let folder = "\(nodes.folder)/\(UUID())"
      try await ActorCluster.makeBackup(from: archive, at: time, to: folder)
      return folder
    }
    try await deposit(1)
    let archiver = Task { try await client.archive(to: archive) }
    let first = try await awaitMark()
    #expect(
      await message { try await clusters[1].archive(to: archive + "2") }.contains(
        "another archiver"))
    try await deposit(10)
    await clusters[0].stop()
    try await deposit(100)
    let second = try await awaitMark()
    #expect(try await client.status().actors?.archiveAgeMilliseconds != nil)
    try await deposit(1000)
    archiver.cancel()
    try await archiver.value

    #expect(try await Savings(in: backUp(at: first)).total == 20)
    #expect(try await Savings(in: backUp(at: nil)).total == 20 * 1111)
    try await client.restore(Saver.self, "3", from: backUp(at: second))
    #expect(try await client.keys(where: Saver.balance, is: 111).all == ["3"])
    #expect(await message { _ = try await backUp(at: first - 60) }.contains("begins"))
    #expect(await message { _ = try await backUp(at: .now + 60) }.contains("ends"))
    #expect(
      await message { try await clusters[1].archive(to: nodes.folder) }.contains("neither empty"))
    for cluster in [client] + clusters { await cluster.stop() }

    let files = FileManager.default
    let chain =
      try archive + "/" + files.contentsOfDirectory(atPath: archive).filter {
        $0.hasPrefix("chain")
      }.max()!
    let newest = try files.contentsOfDirectory(atPath: chain).filter { $0.hasPrefix("log") }.max()
    for name in try files.contentsOfDirectory(atPath: chain) where name != "complete" {
      let file = URL(filePath: "\(chain)/\(name)")
      let whole = try Data(contentsOf: file)
      var damaged = whole
      damaged[whole.count / 2] ^= 1
      try damaged.write(to: file)
      let verdict = await message { _ = try await ActorCluster.checkArchive(archive) }
      #expect(verdict.contains(name))
      if name == newest {
        #expect(verdict.contains("can still be restored"))
        #expect(try await Savings(in: backUp(at: nil)).total >= 20 * 111)
      } else {
        #expect(await message { _ = try await backUp(at: nil) }.contains("\(name) is corrupt"))
      }
      try whole.write(to: file)
    }
    let segment = try files.contentsOfDirectory(atPath: chain).sorted().first {
      $0.hasPrefix("log")
    }!
    try files.removeItem(atPath: "\(chain)/\(segment)")
    #expect(await message { _ = try await backUp(at: nil) }.contains("missing"))
    try files.removeItem(atPath: "\(chain)/base")
    #expect(
      await message { _ = try await ActorCluster.checkArchive(archive) }.contains("base is missing")
    )
  }

  @Test func aRestartedArchiverContinuesItsChainThroughABurst() async throws {
    let nodes = try LoopbackNodes()
    nodes.options.shards = 32
    nodes.options.memoryBytesMax = 16 << 20
    let node = try await nodes.start(1, founders: 1, [Sheet.self])
    let (archive, text) = (nodes.folder + "/archive", String(repeating: "x", count: 900_000))
    for round in 0..<3 {
      let (archiver, start) = (Task { try await node.archive(to: archive) }, Date())
      try await waitUntil {
        (try? await ActorCluster.checkArchive(archive))?.last?.upperBound ?? start > start
      }
      archiver.cancel()
      try await archiver.value
      for version in 0..<10 where round < 2 {
        try await node.actor(Sheet.self, "a").save(text, version: 10 * round + version)
      }
    }
    await node.stop()
    #expect(
      try FileManager.default.contentsOfDirectory(atPath: archive).count { $0.hasPrefix("chain") }
        == 1)
    let copy = try LoopbackNodes()
    try await ActorCluster.makeBackup(from: archive, at: nil, to: nodes.folder + "/backup")
    let restored = try await copy.start(
      1, founders: 1, [Sheet.self], restoringFrom: nodes.folder + "/backup")
    #expect(try await restored.actor(Sheet.self, "a").version() == 19)
    await restored.stop()
  }

  @Test(arguments: [2, 3]) func aClusterThatReplacesAnotherEndsItsArchive(shards: Int) async throws
  {
    let nodes = try LoopbackNodes()
    nodes.options.shards = 2
    nodes.options.callTimeout = .seconds(2)
    var node = try await nodes.start(1, founders: 1, [Saver.self])
    let client = try await nodes.connect([Saver.self])
    let archive = nodes.folder + "/archive"
    try await waitUntil { (try? await client.actor(Saver.self, "a").read()) == 0 }
    let archiver = Task { try await client.archive(to: archive) }
    var balances = client.watch(Saver.self, "a") { try await $0.read() }.makeAsyncIterator()
    #expect(try await balances.next() == 0)
    try await waitUntil { (try? await ActorCluster.checkArchive(archive)) != nil }
    await node.stop()
    try FileManager.default.removeItem(atPath: nodes.folder + "/1")
    nodes.options.shards = shards
    node = try await nodes.start(1, founders: 1, [Saver.self])
    #expect(
      await message { try await archiver.value }.contains(
        shards == 2 ? "an earlier cluster" : "Connect a new client"))
    if shards == 3 {
      let error = await #expect(throws: ActorError.self) { try await balances.next() }
      #expect(error?.message.contains("connect a new client") == true)
    }
    for cluster in [client, node] { await cluster.stop() }
  }

  @Test func aTimeInAGapIsRefused() throws {
    try withScratchFolder { folder in
      let files = [
        "cyclades-archive", "chain-0000000010000/base",
        "chain-0000000010000/log-000000000-0000000010000",
        "chain-0000000010000/log-000000001-0000000000000",
        "chain-0000000010000/log-000000002-0000000012000",
        "chain-0000000020000/log-000000000-0000000020000", "chain-0000000030000/base",
        "chain-0000000030000/log-000000000-0000000030000",
      ]
      for file in files.map({ URL(filePath: "\(folder)/\($0)") }) {
        try FileManager.default.createDirectory(
          at: file.deletingLastPathComponent(), withIntermediateDirectories: true)
        try Data().write(to: file)
      }
      let listing = try ArchiveListing(ArchiveFolder(path: folder))
      #expect(listing.ranges == [10_000...12_000, 30_000...30_000])
      #expect(try listing.chain(for: 11_999).segments.count == 1)
      #expect(try listing.chain(for: 17_000).segments.count == 3)
      let error = #expect(throws: ReplicationError.self) { try listing.chain(for: 20_000) }
      #expect(
        error?.message.contains("from 1970-01-01T00:00:12.000Z to 1970-01-01T00:00:30.000Z") == true
      )
    }
  }
}
