import CycladesPaxos
import CycladesReplication
import CycladesStore
import CycladesTransport
import Logging

/// The periodic work of transactions across shards: finishes those whose coordinator is gone, and
/// commits this node's patterns of `--keep-together`.
final class TransactionUpkeep: Feature {
  private let cluster: ClusterView
  private let gate: Admission
  private let recovery: TransactionRecovery
  private let patterns: [[UInt8]]
  private var isStopped = false

  /// The key of its hold among those of clients, whose IDs are lower.
  private static let holdID = UInt64.max
  private static let holdMax = Duration.seconds(5)

  init(_ cluster: ClusterView, gate: Admission) {
    (self.cluster, self.gate) = (cluster, gate)
    recovery = TransactionRecovery(cluster.coordinator)
    patterns = cluster.configuration.keepTogether.map { Array($0.utf8) }
  }

  func start() {
    tick()
    if patterns.isEmpty { return }
    // The first scripts would otherwise miss their keys.
    gate.hold(for: Self.holdID, atMost: Self.holdMax)
    keepTogether()
  }

  func release() { isStopped = true }

  private func tick() {
    if isStopped { return }
    recovery.check(cluster.ledShards)
    for shard in cluster.localShards { cluster.keep(shard.keptPatterns) }
    cluster.reactor.schedule(after: TransactionRecovery.interval) { [weak self] in self?.tick() }
  }

  private func keepTogether() {
    if isStopped { return }
    for shard in cluster.localShards { cluster.keep(shard.keptPatterns) }
    if patterns.allSatisfy(cluster.table.keptPatterns.contains) {
      return _ = gate.endHold(for: Self.holdID)
    }
    cluster.coordinator.keepTogether(patterns) { [self] result in
      var delay = Duration.milliseconds(100)
      if case .executed = result {
        cluster.keep(patterns)
        delay = .zero
      } else if case .rejected(let reply) = result {
        cluster.logger.error(
          "--keep-together is not in effect yet",
          metadata: ["cause": "\(String(decoding: reply.dropFirst().dropLast(2), as: UTF8.self))"])
        delay = .seconds(60)
      }
      cluster.reactor.schedule(after: delay) { [weak self] in self?.keepTogether() }
    }
  }
}
