import CycladesOperations
public import CycladesPaxos

/// What a recovery has done, and what may be lost. The state of a `Replicated` counts as shard 0.
public struct RecoveryReport: Sendable, Hashable, CustomStringConvertible {
  /// A shard that continues from this node's copy.
  public struct Shard: Sendable, Hashable {
    /// Its index.
    public let shard: Int
    /// The last log slot that was kept, as `ApplyContext.slot` counts. Later commands are lost.
    public let keptThrough: UInt64
    /// The number of log entries that this node had, and has discarded because of corruption.
    public let discardedEntries: Int
  }

  /// What a shard of actors has lost with the damaged parts of its runs.
  public struct Damage: Sendable, Hashable {
    /// The index of the shard.
    public let shard: Int
    /// What those parts held, as in `the actors from "Cart/anna" up to "Cart/ben"`.
    public let ranges: [String]
    /// How many fewer actors the shard has. They begin anew.
    public let lostCount: Int
    /// The actors, as `Type/key`, that are known to be lost or may have gone back to an earlier state.
    public let suspects: [String]

    package init(shard: Int, ranges: [String], lostCount: Int, suspects: [String]) {
      self.shard = shard
      self.ranges = ranges
      self.lostCount = lostCount
      self.suspects = suspects
    }
  }

  /// The node whose folder was recovered.
  public let node: NodeID
  /// The nodes that were declared lost, in ascending order.
  public let lost: [NodeID]
  /// The shards that continue from this node's copy. Empty if an earlier call has done that.
  public internal(set) var recovered: [Shard] = []
  /// The shards whose replicas are all planned on lost nodes, or corrupt. Unless another survivor
  /// recovers one, it serves nothing until it is reset.
  public internal(set) var missingShards: [Int] = []
  /// The shards that begin again with the initial state.
  public internal(set) var resetShards: [Int] = []
  /// The shards whose damaged runs were given up.
  public internal(set) var damage: [Damage] = []
  /// The other survivors, which need the same call before any node starts.
  public internal(set) var otherSurvivors: [NodeID] = []

  /// What may be lost, and what to do next.
  public var description: String {
    func list(_ noun: String, _ items: [some CustomStringConvertible]) -> String {
      "\(noun)\(items.count == 1 ? "" : "s") \(LossAssessment.list(items))"
    }
    var sentences = [
      recovered.isEmpty
        ? "No log on node \(node) needed recovery."
        : "Node \(node) continues with its copy of \(list("shard", recovered.map(\.shard)))."
    ]
    // Also for a repeated call, because the first may have crashed before its report.
    if !lost.isEmpty {
      sentences.append("Acknowledged writes that only \(list("node", lost)) had are lost.")
    }
    for shard in recovered where shard.discardedEntries > 0 {
      sentences.append(
        "The log of shard \(shard.shard) is corrupt after slot \(shard.keptThrough), so "
          + "\(shard.discardedEntries) entries are lost.")
    }
    for loss in damage {
      let named = loss.suspects.prefix(10).map(\.debugDescription).joined(separator: ", ")
      sentences.append(
        "Damage in shard \(loss.shard) has hit \(loss.ranges.joined(separator: "; ")). "
          + "Actors that are gone: \(loss.lostCount)."
          + (named.isEmpty
            ? "" : " \(loss.suspects.count) may be lost or outdated, such as \(named)."))
    }
    if !resetShards.isEmpty {
      sentences.append("All data of \(list("shard", resetShards)) is lost.")
    }
    if !otherSurvivors.isEmpty {
      sentences.append("Recover \(list("node", otherSurvivors)) too, before any node starts.")
    }
    if !missingShards.isEmpty {
      sentences.append(
        "No copy of \(list("shard", missingShards)) is known: restore a backup, or give that data "
          + "up with `resetting` on one survivor.")
    }
    return sentences.joined(separator: " ")
  }
}
