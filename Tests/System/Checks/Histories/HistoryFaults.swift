import CycladesTools
import CycladesPaxos
import ArgumentParser
import CycladesServer
import Glibc

/// A fault injected while clients run.
enum HistoryFault: String, CaseIterable, ExpressibleByArgument {
  case kill, pause, isolate, cutOneWay, joinAndLeave, killInSplit

  /// Injects the fault and heals it; returns when all nodes serve again.
  func inject(
    into cluster: LocalCluster, _ proxies: PeerProxies, _ random: inout SplitMix
  ) async throws {
    let founders: [UInt32] = [1, 2, 3]
    let victim = founders.randomElement(using: &random)!
    let length = Duration.milliseconds(Int.random(in: 300...2500, using: &random))
    switch self {
    case .kill:
      cluster.kill(victim)
      try await Task.sleep(for: length)
      try cluster.start(victim)
    case .pause:
      cluster.signal(victim, SIGSTOP)
      try await Task.sleep(for: length)
      cluster.signal(victim, SIGCONT)
    case .isolate:
      var links: Set<PeerProxies.Link> = []
      for other in founders where other != victim {
        links.insert(.init(from: victim, to: other))
        links.insert(.init(from: other, to: victim))
      }
      proxies.cut(links)
      try await Task.sleep(for: length)
      proxies.cut([])
    case .cutOneWay:
      let other = founders.filter { $0 != victim }.randomElement(using: &random)!
      proxies.cut([.init(from: victim, to: other)])
      try await Task.sleep(for: length)
      proxies.cut([])
    case .joinAndLeave:
      try await Self.joinAndLeave(cluster)
    case .killInSplit:
      let count = try Self.split(cluster, by: founders.first { $0 != victim }!, &random)
      // A split takes tens of milliseconds, so the kill lands before, during or after it.
      try await Task.sleep(for: .milliseconds(Int.random(in: 0...100, using: &random)))
      cluster.kill(victim)
      try await Task.sleep(for: length)
      try cluster.start(victim)
      try await eventually(.seconds(60), "the split to finish") {
        try cluster.reports()?.allSatisfy { $0.shards.count >= count } == true
      }
    }
    try await eventually(.seconds(60), "all nodes to serve after '\(rawValue)'") {
      try cluster.isServing()
    }
  }

  /// Splits a random shard if a spare is left; returns the expected number of shards.
  private static func split(
    _ cluster: LocalCluster, by node: UInt32, _ random: inout SplitMix
  ) throws -> Int {
    guard let count = try cluster.reports()?.first?.shards.count else {
      throw CommandFailure("a node did not answer CYCLADES STATUS")
    }
    guard count < LocalCluster.shardCount + cluster.spareShards else { return count }
    try cluster.change(["SPLIT", "\(Int.random(in: 0..<count, using: &random))"], by: node)
    return count + 1
  }

  /// A fourth node joins, gets its share, is drained and is removed.
  private static func joinAndLeave(_ cluster: LocalCluster) async throws {
    let newNode = try cluster.prepareNode()
    try cluster.start(newNode)
    try await eventually(.seconds(90), "node \(newNode) to get its share") {
      try cluster.isInPlace { $0.planned?.contains(newNode) == true }
    }
    try cluster.change(["DRAIN", "\(newNode)"])
    try await eventually(.seconds(90), "node \(newNode) to be drained") {
      let isDrained = try cluster.isInPlace { $0.planned?.contains(newNode) == false }
      return isDrained
        && cluster.status(of: newNode)?.shards.allSatisfy { $0.role == "none" } == true
        && cluster.status(of: 1)?.mapVoters?.contains(newNode) == false
    }
    // Node 1 refuses until it has itself learned that the node holds nothing.
    try await eventually(.seconds(30), "node \(newNode) to be removed") {
      (try? cluster.change(["REMOVE", "\(newNode)"])) != nil
    }
    cluster.leave(newNode)
  }
}

/// Waits until a condition holds.
func eventually(
  _ limit: Duration, _ what: String, _ isSo: () throws -> Bool
) async throws {
  let deadline = ContinuousClock.now + limit
  while try !isSo() {
    guard ContinuousClock.now < deadline else {
      throw CommandFailure("timed out after \(limit) waiting for \(what)")
    }
    try await Task.sleep(for: .milliseconds(50))
  }
}
