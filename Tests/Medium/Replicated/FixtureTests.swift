import CycladesReplicated
import Foundation
import Testing

@testable import CycladesReplicatedTests

/// The state of Tests/System/Upgrade/AppFixtures/main.swift.
private struct Shop: ReplicatedState, Codable {
  enum Command: Codable { case sell(String) }
  struct SoldOut: Error, Codable {}

  var seats = 30
  var buyers: [String: Int] = [:]

  mutating func apply(_ command: Command, _ context: ApplyContext) throws(SoldOut) -> Int {
    guard case .sell(let name) = command, seats > 0 else { throw SoldOut() }
    seats -= 1
    buyers[name, default: 0] += 1
    return seats
  }
}

/// Opens the data folders that earlier releases wrote: first with the app's initial state, and then
/// with another one.
@Suite(.timeLimit(.minutes(5))) struct FixtureTests {
  private static let releases = ["c9e61bad", "06f5d56c", "35782ebf", "aa508085"]
  private static let releasesWithEffects = releases.dropFirst()
  private static let releasesWithBackups = releases.dropFirst(2)

  private func unpack(_ release: String, cluster: String) throws -> Nodes {
    let nodes = try Nodes(3, cluster: cluster)
    try FileManager.default.createDirectory(atPath: nodes.folder, withIntermediateDirectories: true)
    let archive = URL(filePath: #filePath).appending(
      path: "../../../Fixtures/Apps/\(release).tar.xz")
    let tar = try Process.run(
      URL(filePath: "/usr/bin/env"),
      arguments: ["tar", "-C", nodes.folder, "-xJf", archive.standardized.path, "./\(cluster)"])
    tar.waitUntilExit()
    try #require(tar.terminationStatus == 0)
    return nodes
  }

  private func buyers(of sales: some Sequence<Int>) -> [String: Int] {
    Dictionary(sales.map { ("buyer \($0 % 7)", 1) }, uniquingKeysWith: +)
  }

  @Test(arguments: releases) func aReplicatedAppOpens(release: String) async throws {
    let nodes = try unpack(release, cluster: "replicated")
    for (round, initial) in [Shop(), Shop(seats: 1)].enumerated() {
      var replicas: [Replicated<Shop>] = []
      for node: NodeID in [1, 2, 3] { replicas.append(try await .start(initial, nodes[node])) }
      for replica in replicas {
        #expect(try await replica.read { $0.buyers } == buyers(of: 0..<20 + round))
      }
      #expect(try await replicas[1].propose(.sell("buyer 6")) == 9 - round)
      for replica in replicas { await replica.stop() }
    }
    #expect(!nodes.log.has("diverged"))
  }

  @Test(arguments: releases) func aShardedAppOpens(release: String) async throws {
    let nodes = try unpack(release, cluster: "sharded")
    for (round, initial) in [Shop(), Shop(seats: 1)].enumerated() {
      var running: [Sharded<Shop>] = []
      for node: NodeID in [1, 2, 3] {
        running.append(try await .start(initial, shards: 4, nodes[node]))
      }
      for node in running {
        for shard in 1..<4 {
          let found = try await node.read(shard: shard) { $0.buyers }
          #expect(found == buyers(of: stride(from: shard, to: 20, by: 4)))
        }
      }
      #expect(try await running[1].propose(.sell("late"), shard: 0) == 24 - round)
      for node in running { await node.stop() }
    }
    #expect(!nodes.log.has("diverged"))
  }

  @Test(arguments: releasesWithBackups) func backupsAreRestored(release: String) async throws {
    let old = try ["replicated", "sharded"].map { try unpack(release, cluster: $0) }
    let new = try [Nodes(1), Nodes(1)]
    defer { withExtendedLifetime((old, new)) {} }
    let replica = try await Replicated.start(
      Shop(), new[0][1], restoringFrom: old[0].folder + "/replicated/backup")
    #expect(try await replica.read { $0.buyers } == buyers(of: 0..<20))
    await replica.stop()
    let node = try await Sharded.start(
      Shop(), shards: 4, new[1][1], restoringFrom: old[1].folder + "/sharded/backup")
    for shard in 0..<4 {
      let found = try await node.read(shard: shard) { $0.buyers }
      #expect(found == buyers(of: stride(from: shard, to: 20, by: 4)))
    }
    await node.stop()
  }

  private typealias Booked = FixtureOrders.Order.Booked

  private func first(_ count: Int, of numbers: some AsyncSequence<Int, any Error>) async throws
    -> [Int]
  {
    try await numbers.prefix(count).reduce(into: []) { $0.append($1) }
  }

  /// Runs a handler on every node until it has got order 5, and returns the orders that it got.
  private func handledOrders<Node: Sendable>(
    on nodes: [Node],
    _ handle:
      @escaping @Sendable (Node, @escaping @Sendable (Booked, String) -> Void) async throws -> Void
  ) async throws -> Set<Int> {
    let (numbers, sink) = AsyncThrowingStream.makeStream(of: Int.self)
    let handlers = nodes.map { node in
      Task {
        do {
          try await handle(node) { event, _ in sink.yield(event.number) }
        } catch {
          sink.finish(throwing: error)
        }
      }
    }
    defer { for handler in handlers { handler.cancel() } }
    var seen: Set<Int> = []
    for try await number in numbers {
      seen.insert(number)
      if number == 5 { break }
    }
    return seen
  }

  @Test(arguments: releasesWithEffects)
  func timersEventsKeysAndHandlersOfAReplicatedAppGoOn(release: String) async throws {
    let nodes = try unpack(release, cluster: "replicated-orders")
    var replicas: [Replicated<FixtureOrders>] = []
    for node: NodeID in [1, 2, 3] { replicas.append(try await .start(.init(), nodes[node])) }
    for replica in replicas {
      try await wait { try await replica.read { $0.expired.count } >= 3 }
      #expect(try await replica.read { $0.expired } == [1, 3, 4])
      #expect(try await replica.propose(.place(0), idempotencyKey: "2") == 2)
      #expect(try await replica.propose(.place(5), idempotencyKey: "5") == 5)
      let events = replica.events(Booked.self).map { $0.value.number }
      #expect(try await first(5, of: events) == [1, 2, 3, 4, 5])
    }
    let handled = try await handledOrders(on: replicas) {
      try await $0.handle(Booked.self, name: "mailer", $1)
    }
    #expect(handled == [3, 4, 5])
    for replica in replicas { await replica.stop() }
    #expect(!nodes.log.has("diverged"))
  }

  @Test(arguments: releasesWithEffects)
  func timersEventsKeysAndHandlersOfAShardedAppGoOn(release: String) async throws {
    let nodes = try unpack(release, cluster: "sharded-orders")
    var running: [Sharded<FixtureOrders>] = []
    for node: NodeID in [1, 2, 3] {
      running.append(try await .start(.init(), shards: 2, nodes[node]))
    }
    for node in running {
      let shard = node.shard(of: "shop")
      try await wait { try await node.read(shard: shard) { $0.expired.count } >= 3 }
      #expect(try await node.read(shard: shard) { $0.expired } == [1, 3, 4])
      #expect(try await node.propose(.place(0), key: "shop", idempotencyKey: "2") == 2)
      #expect(try await node.propose(.place(5), key: "shop", idempotencyKey: "5") == 5)
      let events = node.events(Booked.self, shard: shard).map { $0.value.number }
      #expect(try await first(5, of: events) == [1, 2, 3, 4, 5])
    }
    let handled = try await handledOrders(on: running) {
      try await $0.handle(Booked.self, name: "mailer", $1)
    }
    #expect(handled == [3, 4, 5])
    for node in running { await node.stop() }
    #expect(!nodes.log.has("diverged"))
  }

  @Test func anEventWhoseStoredNameFitsTwoTypesIsAnError() async throws {
    let nodes = try unpack("06f5d56c", cluster: "replicated-orders")
    var replicas: [Replicated<FixtureOrders>] = []
    for node: NodeID in [1, 2, 3] { replicas.append(try await .start(.init(), nodes[node])) }
    for replica in replicas { _ = try await replica.read { $0.expired } }
    // The leader answers. Only node 1 has the events from a snapshot, and so without their types.
    for node: NodeID in [3, 2] { try await replicas[0].remove(node) }
    let receipts = replicas[0].events(FixtureOrders.Receipt.Issued.self).map { $0.value.number }
    await #expect(throws: EventError.self) { try await first(1, of: receipts) }
    for replica in replicas { await replica.stop() }
  }

  @Test func aSnapshotThatItsReleaseCouldNotReadOpens() async throws {
    let nodes = try unpack("06f5d56c", cluster: "ledger")
    for size in 4...5 {
      let ledger = try await Replicated.start(FixtureLedger(), nodes[1, knowing: 1])
      try await ledger.propose(size)
      #expect(try await ledger.read { $0.entries.map(\.size) } == Array(1...size))
      try await ledger.takeSnapshot()
      await ledger.stop()
    }
  }
}
