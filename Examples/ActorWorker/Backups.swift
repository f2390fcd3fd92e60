import CycladesActors
import Foundation

/// If all accounts were called at once, the last calls could outwait `callTimeout` in a debug build.
private let callerCount = 256

/// A node for Tests/System/Actors/backups.py. Its environment has FOUNDERS and SHARDS, and may have RESTORE,
/// MEMORY and CERTIFICATES. It answers `open`, `load [CALLERS]`, `backup FOLDER`,
/// `make ARCHIVE SECONDS FOLDER`, `archive FOLDER`, `totals [OUTPUT]`, `totals-at ARCHIVE SECONDS` and `audit`.
func serveBackups(node: Int, folder: String, addresses: [String]) async throws {
  let environment = ProcessInfo.processInfo.environment
  let founders = Int(environment["FOUNDERS"]!)!
  let peers = Set(Array(1...founders) + [node]).map { (NodeID(UInt32($0)), addresses[$0 - 1]) }
  var configuration = ReplicatedConfiguration(
    cluster: "bank", node: NodeID(UInt32(node)), peers: .init(uniqueKeysWithValues: peers),
    directory: folder)
  configuration.isJoining = node > founders
  configuration.reactors = 2 - node % 2
  configuration.tls = try environment["CERTIFICATES"].map {
    try TLS(certificate: "\($0)/node.pem", key: "\($0)/node.key", roots: "\($0)/roots.pem")
  }
  var options = ActorOptions()
  options.shards = Int(environment["SHARDS"]!)!
  options.memoryBytesMax = environment["MEMORY"].flatMap { Int($0) }
  let cluster = try await ActorCluster.start(
    configuration, actors: [Account.self], options: options, restoringFrom: environment["RESTORE"])
  while let words = await nextLine()?.split(separator: " ", maxSplits: 1) {
    do {
      switch words[0] {
      case "open": try await open(Int(words[1])!, in: cluster)
      case "load":
        for _ in 0..<(words.count > 1 ? Int(words[1])! : 8) { Task { await moveMoney(cluster) } }
      case "backup": try await cluster.backUp(to: String(words[1]))
      case "archive": try await cluster.archive(to: String(words[1]))
      case "make":
        let parts = words[1].split(separator: " ").map(String.init)
        try await ActorCluster.makeBackup(
          from: parts[0], at: Double(parts[1]).map(Date.init(timeIntervalSince1970:)), to: parts[2])
      case "totals":
        try await reportTotals(of: cluster, onWorkersInto: words.dropFirst().first.map(String.init))
      case "totals-at":
        let parts = words[1].split(separator: " ").map(String.init)
        let time = Double(parts[1]).map(Date.init(timeIntervalSince1970:))
        try await reportTotals(of: ActorBackup(archive: parts[0], at: time, actors: [Account.self]))
      default: try await audit(cluster, callerCount: callerCount)
      }
      report("answer done")
    } catch {
      report("answer \(error)")
    }
  }
}

/// Stores the first accounts, by a transfer from each.
private func open(_ count: Int, in cluster: ActorCluster) async throws {
  try await withThrowingDiscardingTaskGroup { group in
    for first in 0..<callerCount {
      group.addTask {
        for key in stride(from: first, to: count, by: callerCount) {
          _ = try await cluster.actor(Account.self, "\(key)")
            .transfer("\"first\"\n\(key)", amount: 1, to: "\((key + 1) % count)")
        }
      }
    }
  }
}
