import CycladesReplicated
import Foundation
import Testing

@testable import CycladesReplicatedTests

private struct Tally: ReplicatedState, Codable {
  static let appVersion = 2
  var count = 0

  /// Counts only at version 2, so a replay that ignores the version shows.
  mutating func apply(_ padding: String, _ context: ApplyContext) -> Int {
    count += context.appVersion - 1
    context.emit(count)
    return count
  }
}

private struct Ticket: ReplicatedState, Codable {
  func apply(_ number: Int, _ context: ApplyContext) -> UInt64 {
    context.emit(number)
    return context.slot
  }
}

extension Nodes {
  fileprivate func start(
    _ ids: [NodeID], knowing last: NodeID = 9, isSharded: Bool, foundingWait: Duration? = nil
  ) async throws
    -> [AppNode<Tally>]
  {
    var started: [AppNode<Tally>] = []
    for id in ids {
      var configuration = self[id, knowing: last]
      configuration.foundingWait = foundingWait
      started.append(try await AppNode(Tally(), configuration, isSharded: isSharded))
    }
    return started
  }

  fileprivate func wipe(_ ids: [NodeID]) throws {
    for id in ids { try FileManager.default.removeItem(atPath: self[id].directory) }
  }

  fileprivate func files(of node: NodeID) throws -> [String: Data] {
    let folder = self[node].directory
    return try FileManager.default.contentsOfDirectory(atPath: folder).reduce(into: [:]) {
      $0[$1] = FileManager.default.contents(atPath: "\(folder)/\($1)")
    }
  }

  fileprivate func put(_ files: [String: Data], into node: NodeID) throws {
    let folder = URL(filePath: self[node].directory)
    try FileManager.default.createDirectory(at: folder, withIntermediateDirectories: true)
    for (name, content) in files { try content.write(to: folder.appending(path: name)) }
  }

  /// Stops a node, and leaves its folder as a kill would have: without the last snapshots.
  fileprivate func kill(_ running: AppNode<Tally>, _ node: NodeID) async throws {
    let image = try files(of: node)
    await running.stop()
    try wipe([node])
    try put(image, into: node)
  }

  /// With another initial state than the stored one, which must not matter.
  @discardableResult
  fileprivate func recover(_ node: NodeID, lost: Set<NodeID>, isSharded: Bool) async throws
    -> RecoveryReport
  {
    try await isSharded
      ? Sharded.recover(Tally(count: 1000), self[node], lost: lost)
      : Replicated.recover(Tally(count: 1000), self[node], lost: lost)
  }
}

@Suite(.serialized, .timeLimit(.minutes(3))) struct RecoveryTests {
  @Test(arguments: [false, true], [[2, 3], [4, 5]] as [[NodeID]])
  func aSurvivorContinuesAndTwoNodesJoin(isSharded: Bool, new: [NodeID]) async throws {
    let nodes = try Nodes(5)
    let old = try await nodes.start([1, 2, 3], knowing: 3, isSharded: isSharded)
    for _ in 0..<19 { try await old[1].propose("") }
    // A replica may apply a commit before its own disk has it, unless the quorum needs that disk.
    await old[2].stop()
    #expect(try await old[1].propose("") == 20)
    try await nodes.kill(old[0], 1)
    for node in old { await node.stop() }
    try nodes.wipe([2, 3])

    let report = try await nodes.recover(1, lost: [2, 3], isSharded: isSharded)
    #expect(report.recovered.map(\.discardedEntries) == (isSharded ? [0, 0] : [0]))
    #expect(nodes.log.has("writes that only nodes 2, 3 had are lost"))
    let repeated = try await nodes.recover(1, lost: [2, 3], isSharded: isSharded)
    #expect(repeated.recovered.isEmpty && repeated.description.contains("only nodes 2, 3 had"))
    let survivor = try await nodes.start([1], knowing: 3, isSharded: isSharded)[0]
    #expect(try await survivor.propose("") == 21)
    #expect(try await survivor.voters() == [1])

    var joined: [AppNode<Tally>] = []
    for id in new {
      // A node with a lost ID needs neither another configuration nor a call.
      var configuration = nodes[id, knowing: max(id, 3)]
      configuration.isJoining = id > 3
      joined.append(try await AppNode(Tally(), configuration, isSharded: isSharded))
      if id > 3 { try await survivor.add(id, at: nodes.peers[id]!) }
    }
    try await wait { try await survivor.voters() == [1] + new }
    await survivor.stop()
    #expect(try await joined[1].propose("") == 22)
    for node in joined { await node.stop() }
    #expect(!nodes.log.has("diverged"))
  }

  @Test(arguments: [false, true])
  func theOldHistoryIsFenced(isSharded: Bool) async throws {
    let nodes = try Nodes(3)
    var old = try await nodes.start([1, 2, 3], isSharded: isSharded)
    try await old[0].propose("")
    _ = try await old[0].state()
    for _ in 0..<3 {
      for node in old { await node.stop() }
      old = try await nodes.start([2, 3], isSharded: isSharded)
      try await old[0].propose("")
    }
    let position = try await old[0].lastEventPosition()
    let token = isSharded ? nil : await AppNode.token(among: old)
    for node in old { await node.stop() }
    try await nodes.recover(1, lost: [2, 3], isSharded: isSharded)
    let survivor = try await nodes.start([1], isSharded: isSharded)[0]
    #expect(try await survivor.propose("") == 2)
    #expect(try await survivor.lastEventPosition().index > position.index)
    if let token { #expect(await AppNode.token(among: [survivor]) > token) }

    // Also a node that has only heard of the recovery, before its restart, refuses the old folder.
    try nodes.wipe([2])
    let replacement = try await nodes.start([2], isSharded: isSharded)[0]
    try await wait { try await survivor.voters() == [1, 2] }
    for node in [survivor, replacement] { await node.stop() }
    let both = try await nodes.start([2, 3], isSharded: isSharded)
    #expect(await failure(of: both[1].run)?.message.contains("node 3 was declared lost") == true)
    await both[0].stop()
  }

  @Test func slotsAndPositionsRiseThroughARecoveryARestoreAndAReset() async throws {
    let nodes = try Nodes(2)
    let backup = nodes.folder + "/backup"
    let alone = nodes[1, knowing: 1]
    var highest: (slot: UInt64, index: UInt64) = (0, 0)
    func checkAndStop(_ node: Sharded<Ticket>, _ step: Comment) async throws {
      for number in 0..<20 {
        let slot = try await node.propose(number, shard: 1)
        let index = try await node.lastEventPosition(shard: 1).index
        #expect(slot > highest.slot, step)
        #expect(index > highest.index, step)
        highest = (slot, index)
      }
      await node.stop()
    }
    let first = try await Sharded.start(Ticket(), shards: 2, nodes[1])
    let second = try await Sharded.start(Ticket(), shards: 2, nodes[2])
    try await second.backUp(to: backup)
    try await checkAndStop(first, "founded")
    await second.stop()
    try await Sharded.recover(Ticket(), nodes[1], lost: [2])
    try await checkAndStop(.start(Ticket(), shards: 2, nodes[1]), "recovered")
    try nodes.wipe([1])
    try await checkAndStop(.start(Ticket(), shards: 2, alone, restoringFrom: backup), "restored")
    let snapshots = try nodes.files(of: 1).filter { $0.key.hasPrefix("snapshot-00001") }
    try nodes.put(snapshots.mapValues { Data(count: $0.count) }, into: 1)
    #expect(try await Sharded.recover(Ticket(), alone, lost: [], resetting: [1]).resetShards == [1])
    try await checkAndStop(.start(Ticket(), shards: 2, alone), "reset")
  }

  @Test(arguments: [false, true]) func refusalsChangeNothing(isSharded: Bool) async throws {
    let nodes = try Nodes(3)
    func refusal(_ lost: Set<NodeID>, isSharded: Bool = isSharded) async -> String {
      await failure { try await nodes.recover(1, lost: lost, isSharded: isSharded) }?.message ?? ""
    }
    #expect(await refusal([2, 3]).contains("has no data to recover"))
    var running = try await nodes.start([1, 2, 3], isSharded: isSharded)
    try await running[0].propose("")
    #expect(await refusal([]).contains("stop the node first"))
    for node in running.prefix(2) { await node.stop() }
    let before = try nodes.files(of: 1)
    #expect(await refusal([2, 3]).contains("node 3 is in `lost`, but still answers"))
    let isUnchanged = try nodes.files(of: 1) == before
    #expect(isUnchanged)
    await running[2].stop()
    #expect(await refusal([2]).contains("a quorum is left"))
    #expect(await refusal([1, 2]).contains("the node being recovered"))
    #expect(await refusal([2, 3, 7]).contains("`lost` has node 7"))
    let remedy = isSharded ? "`Sharded.recover`" : "`Replicated.recover`"
    #expect(await refusal([2, 3], isSharded: !isSharded).contains(remedy))
    running = try await nodes.start([1, 2], isSharded: isSharded)
    #expect(try await running[0].propose("") == 2)
    #expect(try await running[1].voters() == [1, 2, 3])
    for node in running { await node.stop() }
  }

  @Test(arguments: [false, true]) func aSoleNodeContinuesPastACorruptLog(isSharded: Bool)
    async throws
  {
    let nodes = try Nodes(1)
    var node = try await nodes.start([1], isSharded: isSharded)[0]
    for _ in 0..<100 { try await node.propose(String(repeating: "x", count: 3000)) }
    try await nodes.kill(node, 1)
    var (name, log) = try #require(
      nodes.files(of: 1).filter { $0.key.contains("log") }.min { $0.key < $1.key })
    log.resetBytes(in: 256 << 10..<320 << 10)
    try nodes.put([name: log], into: 1)
    try await nodes.start([1], isSharded: isSharded)[0].stop()
    #expect(nodes.log.has("\(isSharded ? "Sharded" : "Replicated").recover` with `lost: []`"))

    let report = try await nodes.recover(1, lost: [], isSharded: isSharded)
    node = try await nodes.start([1], isSharded: isSharded)[0]
    let kept = try await node.state().count
    #expect((5..<100).contains(kept) && report.recovered.last?.discardedEntries ?? 0 >= 100 - kept)
    #expect(try await node.propose("") == kept + 1)
    await node.stop()
  }

  /// The folder has the old log, and the new snapshots of only some groups.
  @Test(arguments: [1, 3]) func anInterruptedRecoveryIsRepeated(written: Int) async throws {
    let nodes = try Nodes(3)
    let old = try await nodes.start([1, 2], isSharded: true, foundingWait: .zero)
    try await old[0].propose("")
    try await nodes.kill(old[0], 1)
    await old[1].stop()
    let before = try nodes.files(of: 1)
    try await nodes.recover(1, lost: [2, 3], isSharded: true)
    let snapshots = try nodes.files(of: 1).keys.filter { before[$0] == nil }.sorted()
    #expect(snapshots.count == 3)
    try nodes.put(before, into: 1)
    for name in snapshots.dropFirst(written) {
      try FileManager.default.removeItem(atPath: "\(nodes[1].directory)/\(name)")
    }
    try await nodes.recover(1, lost: [2, 3], isSharded: true)
    let survivor = try await nodes.start([1], isSharded: true)[0]
    #expect(try await survivor.propose("") == 2)
    await survivor.stop()
  }

  @Test(arguments: [false, true]) func nodesWithOneEnvironmentRejoin(isSharded: Bool) async throws {
    let nodes = try Nodes(3)
    func start(_ id: NodeID) async throws -> AppNode<Tally> {
      var configuration = nodes[id]
      configuration.joinsAutomatically = true
      return try await AppNode(Tally(), configuration, isSharded: isSharded)
    }
    let old = try await nodes.start([1, 2], isSharded: isSharded, foundingWait: .zero)
    try await old[0].propose("")
    for node in old { await node.stop() }
    try nodes.wipe([2])
    try await nodes.recover(1, lost: [2, 3], isSharded: isSharded)
    let all = try await [start(1), start(2), start(3)]
    try await wait { try await all[0].voters() == [1, 2, 3] }
    await all[0].stop()
    #expect(try await all[2].propose("") == 2)
    for node in all { await node.stop() }
  }

  @Test func aMemberIsRemovedWhileAnotherIsDead() async throws {
    let nodes = try Nodes(5)
    var all: [Replicated<Tally>] = []
    for id: NodeID in [1, 2, 3, 4, 5] { all.append(try await .start(Tally(), nodes[id])) }
    try await all[4].propose("")
    await all[4].stop()
    try await all[0].remove(4)
    await all[3].stop()
    #expect(try await all[0].propose("") == 2)
    #expect(await all[0].voters() == [1, 2, 3, 5])
    for node in all { await node.stop() }
  }
}

@Suite(.serialized, .timeLimit(.minutes(5))) struct RecoveryNightlyTests {
  /// The list of nodes keeps its quorum, has two survivors, or has one.
  @Test(arguments: [[2, 3], [2, 3, 4], [2, 3, 4, 5]] as [[NodeID]])
  func someOfFiveNodesSurvive(lost: [NodeID]) async throws {
    let nodes = try Nodes(5)
    let everyone = nodes.peers.keys.sorted()
    let survivors = everyone.filter { !lost.contains($0) }
    func configuration(_ id: NodeID) -> ReplicatedConfiguration {
      var configuration = nodes[id]
      configuration.reactors = id <= 2 ? 2 : 1
      return configuration
    }
    var running: [Sharded<Tally>] = []
    func start(_ ids: [NodeID]) async throws {
      for id in ids { running.append(try await .start(Tally(), shards: 8, configuration(id))) }
    }
    try await start(everyone)
    for shard in 0..<8 {
      try await running[0].propose("", shard: shard)
      for node in running { #expect(try await node.read(shard: shard) { $0.count } == 1) }
    }
    let status: [ShardStatus] = try await running[0].status()
    let gone = status.filter { $0.members.allSatisfy(lost.contains) }.map(\.shard)
    #expect(gone.isEmpty == (lost.count < 3))
    while let node = running.popLast() { await node.stop() }
    try nodes.wipe(lost)

    for id in survivors {
      let report = try await Sharded.recover(Tally(), configuration(id), lost: Set(lost))
      #expect(
        report.missingShards == gone && report.otherSurvivors == survivors.filter { $0 != id })
    }
    await #expect(throws: ReplicationError.self) {
      try await Sharded.recover(Tally(), configuration(1), lost: Set(lost), resetting: [8])
    }
    let report = try await Sharded.recover(
      Tally(), configuration(1), lost: Set(lost), resetting: gone)
    #expect(report.resetShards == gone && report.missingShards.isEmpty)
    try await start(survivors)
    try await wait { try await running[0].nodes() == survivors }
    try await start(lost)
    try await wait {
      let now: [ShardStatus] = try await running[0].status()
      return now.map { Set($0.members) } == status.map { Set($0.members) }
    }
    for node in running {
      #expect(try await node.nodes() == everyone)
      for shard in 0..<8 {
        #expect(try await node.read(shard: shard) { $0.count } == (gone.contains(shard) ? 0 : 1))
      }
    }
    for node in running { await node.stop() }
    #expect(!nodes.log.has("diverged"))
  }
}
