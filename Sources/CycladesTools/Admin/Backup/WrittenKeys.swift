import CycladesClient
import FoundationEssentials

/// Counts the keys that a restore or an import writes, to confirm that the cluster has them. An eviction
/// policy removes keys without an error.
struct WrittenKeys {
  private(set) var count = 0
  private var databases: Set<Int> = []
  private var deadlines: [UInt64] = []

  /// The cluster's clock may be ahead of this one by so many milliseconds.
  private static let clockErrorMax: UInt64 = 60_000

  mutating func add(_ batch: KeyBatch) {
    count += batch.keyCount
    databases.formUnion(batch.databases)
    deadlines += batch.deadlines
  }

  /// A message if the cluster has fewer keys than expiry explains.
  func shortfall(in cluster: TargetCluster) async throws -> String? {
    var dialogue = try await cluster.dialogue()
    var found = 0
    for database in databases {
      _ = try await dialogue.ask(["SELECT", String(database)], within: .seconds(30))
      found += try await dialogue.ask(["DBSIZE"], within: .seconds(30)).integer ?? 0
    }
    let horizon = UInt64(Date().timeIntervalSince1970 * 1000) + Self.clockErrorMax
    guard found < count - deadlines.count(where: { $0 <= horizon }) else { return nil }
    return "the cluster has only \(found.grouped) of the \(count.grouped) keys: the others were "
      + "evicted, or deleted by a client"
  }
}
