import ArgumentParser
import CycladesServer
import Glibc

/// What is done to the cluster while clients work.
enum HistoryFault: String, CaseIterable, ExpressibleByArgument {
  case kill, pause, isolate, cutOneWay, joinAndLeave, killInSplit

  /// Does it to a cluster, and undoes it; returns when all nodes serve again.
  func happen(
    to cluster: DemoCluster, _ proxies: PeerProxies, _ random: inout SplitMix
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
      var ways: Set<PeerProxies.Way> = []
      for other in founders where other != victim {
        ways.insert(.init(from: victim, to: other))
        ways.insert(.init(from: other, to: victim))
      }
      proxies.cut(ways)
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
      // A split takes some tens of milliseconds: the process ends before, in or behind it.
      try await Task.sleep(for: .milliseconds(Int.random(in: 0...100, using: &random)))
      cluster.kill(victim)
      try await Task.sleep(for: length)
      try cluster.start(victim)
      try await eventually(.seconds(60), "the split to end") {
        try cluster.reports()?.allSatisfy { $0.shards.count >= count } == true
      }
    }
    try await eventually(.seconds(60), "all nodes serving after '\(rawValue)'") {
      try cluster.isServing()
    }
  }

  /// Has some shard split, if more of them are allowed; returns how many there are to be.
  private static func split(
    _ cluster: DemoCluster, by node: UInt32, _ random: inout SplitMix
  ) throws -> Int {
    guard let count = try cluster.reports()?.first?.shards.count else {
      throw CommandFailure("a node does not answer CYCLADES STATUS")
    }
    guard count < DemoCluster.shardCount + cluster.spareShards else { return count }
    try cluster.change(["SPLIT", "\(Int.random(in: 0..<count, using: &random))"], by: node)
    return count + 1
  }

  /// A fourth node gets its share, then gives everything back, and goes.
  private static func joinAndLeave(_ cluster: DemoCluster) async throws {
    let newcomer = try cluster.prepareNode()
    try cluster.start(newcomer)
    try await eventually(.seconds(90), "node \(newcomer) holding its share") {
      try cluster.isInPlace { $0.planned?.contains(newcomer) == true }
    }
    try cluster.change(["DRAIN", "\(newcomer)"])
    try await eventually(.seconds(90), "node \(newcomer) holding nothing") {
      let isDrained = try cluster.isInPlace { $0.planned?.contains(newcomer) == false }
      return isDrained
        && cluster.status(of: newcomer)?.shards.allSatisfy { $0.role == "none" } == true
        && cluster.status(of: 1)?.mapVoters?.contains(newcomer) == false
    }
    try cluster.change(["REMOVE", "\(newcomer)"])
    cluster.leave(newcomer)
  }
}

/// Waits until something holds.
func eventually(
  _ limit: Duration, _ what: String, _ isSo: () throws -> Bool
) async throws {
  let deadline = ContinuousClock.now + limit
  while try !isSo() {
    guard ContinuousClock.now < deadline else {
      throw CommandFailure("waited \(limit) in vain for \(what)")
    }
    try await Task.sleep(for: .milliseconds(50))
  }
}
