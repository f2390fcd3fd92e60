import CycladesReplication
import CycladesState
import Foundation
import Testing

@testable import CycladesActors

distributed actor Misindexed: DurableActor {
  typealias ActorSystem = ActorCluster
  static let indexes: [any AnyActorIndex] = [Player.score]
  var state = 0

  distributed func read() -> Int { state }
}

@Suite struct IndexTests {
  private func withPlayers(_ body: (InMemoryActors, ActorCluster) async throws -> Void) async throws
  {
    let memory = try await InMemoryActors([Player.self])
    try await body(memory, memory.cluster)
    await memory.cluster.stop()
  }

  func code(of body: () async throws -> Void) async -> ActorError.Code? {
    let error = await #expect(throws: ActorError.self) { try await body() }
    #expect(error?.outcome == .notDone)
    return error?.code
  }

  @Test func valuesOfEachKindKeepTheirOrder() async throws {
    let emails = ["", "\0", "\0\0", "a", "a\0", "a\0b", "ab", "é"]
    let scores = [Int.min, -256, -1, 0, 1, 255, 256, .max]
    let ratios = [
      -.infinity, -1.5, -.leastNonzeroMagnitude, 0, .leastNonzeroMagnitude, 1, 1e300,
      Double.infinity,
    ]
    let tokens = emails.map { _ in UUID() }.sorted()
    // The keys sort the other way round.
    let keys = emails.indices.map { "\(9 - $0)" }
    try await withPlayers { _, cluster in
      for index in keys.indices.shuffled() {
        try await cluster.player(keys[index]).set(
          PlayerCard(
            email: emails[index], score: scores[index], ratio: ratios[index],
            joined: Date(timeIntervalSince1970: Double(index - 4) * 1e9), token: tokens[index]))
      }
      func check<Value: Comparable>(_ index: ActorIndex<Player, Value>) async throws -> [Value] {
        let entries = try await cluster.keys(orderedBy: index).page(limit: 100).entries
        #expect(entries.map(\.key) == keys)
        #expect(try await cluster.keys(orderedBy: index, descending: true).all == keys.reversed())
        for (position, (key, value)) in entries.enumerated() {
          #expect(try await cluster.keys(where: index, is: value).all == [key])
          #expect(
            try await cluster.keys(where: index, in: value...).all == Array(keys[position...]))
          #expect(
            try await cluster.keys(where: index, in: ...value).all == Array(keys[...position]))
          #expect(
            try await cluster.keys(where: index, in: ..<value).all == Array(keys[..<position]))
          #expect(try await cluster.keys(where: index, in: value..<value).all == [])
        }
        return entries.map(\.value)
      }
      #expect(try await check(Player.email) == emails)
      #expect(try await check(Player.score) == scores)
      #expect(try await check(Player.ratio) == ratios)
      #expect(try await check(Player.token) == tokens)
      #expect(try await check(Player.joined).first == Date(timeIntervalSince1970: -4e9))
      #expect(try await cluster.keys(where: Player.ratio, is: -0.0).all == [keys[3]])
    }
  }

  @Test func aUniqueValueHasOneOwnerAndIsFreeAtOnce() async throws {
    try await withPlayers { memory, cluster in
      let (a, b) = (cluster.player("a"), cluster.player("b"))
      try await a.set(PlayerCard(email: "x"))
      try await b.set(PlayerCard(email: "y"))
      #expect(await code { try await b.set(PlayerCard(email: "x", score: 1)) } == .duplicateValue)
      #expect(try await b.card() == PlayerCard(email: "y"))
      try await a.set(PlayerCard(email: "z"))
      try await b.set(PlayerCard(email: "x"))
      try await cluster.delete(Player.self, "b")
      try await a.set(PlayerCard(email: "x"))
      #expect(try await cluster.keys(orderedBy: Player.email).all == ["a"])
      #expect(try await cluster.status().actors?.countByType == ["Player": 1])
      try await a.leave()
      await memory.advanceTime(by: .seconds(60))
      #expect(try await cluster.status().actors?.storedBytes == 0)
    }
  }

  @Test func anOrderedIndexAddsNoLogEntry() async throws {
    try await withPlayers { memory, cluster in
      #expect(try await cluster.keys(orderedBy: Player.score).all == [])
      let before = await memory.holdCommits(false)
      for score in 1...10 { try await cluster.player("a").set(PlayerCard(score: score)) }
      #expect(await memory.holdCommits(false) == before + 10)
    }
  }

  @Test func badInputNamesItsCause() async throws {
    try await withPlayers { _, cluster in
      let player = cluster.player("a")
      let longest = String(repeating: "x", count: 1024)
      try await player.set(PlayerCard(email: longest))
      #expect(await code { try await player.set(PlayerCard(email: longest + "x")) } == .tooLarge)
      #expect(await code { try await player.set(PlayerCard(ratio: .nan)) } == .coding)
      #expect(try await player.card().email == longest)
      #expect(try await cluster.keys(where: Player.email, is: longest).all == ["a"])
      #expect(
        try await cluster.keys(where: Player.email, is: longest + longest + longest).all == [])
      #expect(
        await code { _ = try await cluster.keys(where: Player.ratio, is: .nan).all } == .misuse)
      let unlisted = ActorIndex<Player, Int>("other") { $0.score }
      #expect(await code { _ = try await cluster.keys(orderedBy: unlisted).all } == .misuse)
      let scores = cluster.keys(orderedBy: Player.score)
      #expect(await code { _ = try await scores.page(limit: 0) } == .misuse)
      try await cluster.player("b").set(PlayerCard(score: 1))
      let next = try #require(await scores.page(limit: 1).next)
      for cursor in ["", "zz", "69", "é", String(next.dropLast(2))] {
        #expect(await code { _ = try await scores.page(limit: 1, after: cursor) } == .misuse)
      }
    }
    await #expect(throws: ReplicationError.self) { try await InMemoryActors([Misindexed.self]) }
  }

  @Test func aRestoredActorIsIndexedAndKeepsValuesUnique() async throws {
    let node = SingleNode()
    let backup = NSTemporaryDirectory() + "cyclades-indexed-\(UUID())"
    defer { try? FileManager.default.removeItem(atPath: backup) }
    try await node.run(Player.self) { player in
      let cluster = player.actorSystem
      try await player.set(PlayerCard(email: "x", score: 1))
      try await cluster.backUp(to: backup)
      try await player.set(PlayerCard(email: "y", score: 2))
      try await cluster.player("b").set(PlayerCard(email: "x"))
      #expect(
        await code { try await cluster.restore(Player.self, "a", from: backup) } == .duplicateValue)
      try await cluster.player("b").leave()
      var scores = cluster.watch(Player.self, "a") { try await $0.card().score }.makeAsyncIterator()
      #expect(try await scores.next() == 2)
      try await cluster.restore(Player.self, "a", from: backup)
      #expect(try await scores.next() == 1)
      #expect(
        try await cluster.keys(orderedBy: Player.score).page(limit: 5).entries.map(\.value) == [1])
      try await cluster.player("b").set(PlayerCard(email: "y"))
    }
  }

  @Test(arguments: [false, true]) func scansOfRunsAndTheBufferAgreeWithASet(isDescending: Bool)
    throws
  {
    var (runs, changes, model) = (RunSet(), SortedChanges(), Set<Int>())
    func key(_ number: Int) -> [UInt8] {
      Array("\(number + 10_000)".utf8) + Array(repeating: 0, count: number % 97 == 0 ? 1500 : 30)
    }
    for step in 1...9000 {
      let number = Int.random(in: 0..<3000)
      let (bytes, isRemoval) = (key(number), model.remove(number) != nil)
      if !isRemoval { model.insert(number) }
      changes.record(bytes.rawSpan, isRemoval: isRemoval)
      guard step % 2500 == 0 else { continue }
      var rows = RowBuffer(byteCountEstimate: 0)
      exchange(&changes, with: SortedChanges()).forEach {
        rows.add($0, $1 ? .tombstone : .value, RawSpan())
      }
      runs.seal(rows, at: 0, compacts: false)
    }
    changes = try SmallBytes(encoding: changes).decoded()
    for bounds in [0..<3000, 700..<701, 1000..<1900] {
      var rest = KeyRange?(
        .init(
          from: key(bounds.lowerBound), before: key(bounds.upperBound), isDescending: isDescending))
      var found: [[UInt8]] = []
      while let range = rest {
        let newer = changes.rows(in: range, countMin: 20)
        var search = RunRange(
          range, in: runs, newer: newer.rows, hasMore: newer.hasMore, countMax: 150)
        try search.finish()
        found += search.keys
        rest = search.rest
      }
      let expected = bounds.filter(model.contains).map(key)
      #expect(found == (isDescending ? expected.reversed() : expected))
    }
  }
}
