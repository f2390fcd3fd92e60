/// The errors of cluster map commands whose wording depends on the cluster version, for the same
/// reason as that of ``ShardError``.
enum MapError {
  case badOrigin
  case missingNodeID
  case badWeight
  case tooFewNodes(id: UInt32)
  case badReplacement(id: Substring)
  case notDrained(id: UInt32)
  case badArguments(change: Substring)
  case badSplit(SlotTable.Split)

  func message(for version: ClusterVersion) -> String {
    !version.has(.rewordedErrors) ? version1Message : message
  }

  private var message: String {
    switch self {
    case .badOrigin:
      "the cluster ID (origin) must be a number above 1, and cannot change once it is set"
    case .missingNodeID: "a membership change needs a node ID above 0"
    case .badWeight: "the weight must be from 0 to 100"
    case .tooFewNodes(let id):
      "too few nodes remain to re-replicate the shards of node \(id); add a node first"
    case .badReplacement(let id):
      "the replacement must be another node of the cluster, and \(id) is not"
    case .notDrained(let id):
      "node \(id) cannot be removed until it is drained and other nodes hold its shards"
    case .badArguments(let change): "wrong arguments for '\(change)'"
    case .badSplit(let split):
      "cannot split shard \(split.source) at slot \(split.slot) into shard \(split.target): the "
        + "slot must lie inside the shard's range, and the target must be a spare shard"
    }
  }
}
