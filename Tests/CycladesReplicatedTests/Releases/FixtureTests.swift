import CycladesReplicated
import Foundation
import Testing

/// The state of Tests/Upgrade/AppFixtures/main.swift.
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
  private static let releases = ["c9e61bad"]

  private func unpack(_ release: String, cluster: String) throws -> Nodes {
    let nodes = try Nodes(3, cluster: cluster)
    try FileManager.default.createDirectory(atPath: nodes.folder, withIntermediateDirectories: true)
    let archive = URL(filePath: #filePath).appending(
      path: "../../../Fixtures/Apps/\(release).tar.xz")
    let tar = try Process.run(
      URL(filePath: "/usr/bin/env"),
      arguments: ["tar", "-C", nodes.folder, "-xJf", archive.standardized.path])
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
}
