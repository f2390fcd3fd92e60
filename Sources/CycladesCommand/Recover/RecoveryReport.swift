import CycladesOperations
import CycladesPaxos
import CycladesReplication
import CycladesServer
import CycladesStore

/// What `cyclades recover` says about a data folder, and about what recovery does with it.
struct RecoveryReport {
  private let loss: LossAssessment
  private let spares: Set<UInt32>
  /// The shards with slots that the map plans on lost nodes alone.
  private let vanished: [Int]
  /// Whether the cluster has nodes besides this one and the lost ones.
  private let hasOtherSurvivors: Bool
  private let node: NodeID
  private let cluster: String
  private let mapGroup: UInt32

  init(_ folders: [QuorumLoss], of configuration: StoreServerConfiguration, lost: Set<NodeID>) {
    node = configuration.node
    cluster = configuration.cluster
    mapGroup = UInt32(configuration.shardGroups)
    loss = LossAssessment(folders, lost: lost)
    let map = folders.copy(of: mapGroup)?.machine as? ClusterMap
    spares = Set(loss.groups.map(\.id)).filter { id in
      (folders.copy(of: id)?.machine as? StoreShard)?.hasSlots != true
        && (map?.table.isSpare(Int(id)) ?? (id >= configuration.shards))
    }
    let lostIDs = Set(lost.map(\.description))
    let absent = Set(loss.groups(with: .absent).map { Int($0) })
    vanished = (map?.table.shards ?? []).sorted().filter {
      absent.contains($0) && map?.plan.members(of: $0).allSatisfy(lostIDs.contains) == true
    }
    let known = map?.nodes.map { NodeID($0.id) } ?? configuration.founders
    hasOtherSurvivors = known.contains { $0 != configuration.node && !lost.contains($0) }
  }

  var recoversAnyGroup: Bool { loss.recoversAnyGroup }

  private var lostNodes: String { loss.lostNodes }

  private func name(_ group: UInt32) -> String {
    group == mapGroup ? "cluster map" : "shard \(group)"
  }

  /// A line for each group, followed by advice.
  var groupLines: [String] {
    var lines = loss.groups.map(describe)
    if !loss.groups(with: .hasQuorum).isEmpty {
      lines.append(
        "\nA node that was restarted with an empty folder may be unable to vote. List such a "
          + "node in --lost too.")
    }
    if !vanished.isEmpty {
      lines.append(
        "\nWARNING: the cluster map places all replicas of shard \(LossAssessment.list(vanished)) on lost "
          + "nodes. Unless another survivor still has one, those keys are gone and the cluster "
          + "cannot serve their slots again: \(Self.exportAdvice).")
    }
    return lines
  }

  private static let exportAdvice =
    "run --export on each survivor, and restore the exports into a new cluster"

  private func describe(_ group: QuorumLoss.GroupReport) -> String {
    let head =
      name(group.id) + ": " + (group.id != mapGroup && spares.contains(group.id) ? "spare; " : "")
    return head + LossAssessment.describe(group)
  }

  /// Why `--accept-loss` cannot do anything, and what to do instead.
  var obstacle: String? {
    switch loss.obstacle {
    case .otherSurvivors(let group, let others):
      "\(group == mapGroup ? "The cluster map" : "Shard \(group)") has lost its quorum, and only "
        + "one node can continue it. Add \(LossAssessment.list(others)) to --lost, which gives up "
        + "the data there, or \(Self.exportAdvice)"
    case .noLostNodes: "Use --lost to list the nodes that are permanently lost"
    case .quorumSurvives:
      "No shard has lost its quorum: start node \(node), and replace \(lostNodes) with "
        + "'cyclades nodes'"
    case .nothingToRecover: "No shard on this node can be recovered, or needs to be"
    case nil: nil
    }
  }

  /// What `--accept-loss` would do.
  var warning: String {
    let flag = "--accept-loss \(cluster)"
    if loss.lost.isEmpty {
      return "ACKNOWLEDGED WRITES MAY BE LOST if node \(node) continues alone: the log entries it "
        + "cannot read, and all later ones. If there is no other way, repeat with \(flag)"
    }
    guard recoversAnyGroup else {
      return "No shard on node \(node) has lost its quorum. If you recover shards on other "
        + "survivors, repeat with \(flag), so that this node refuses \(lostNodes) too"
    }
    return "ACKNOWLEDGED WRITES MAY BE LOST if node \(node) continues alone with the shards that "
      + "have lost their quorum: those that only \(lostNodes) had. If the loss is permanent, "
      + "repeat with \(flag)"
  }

  /// What `--accept-loss` has done, and the next steps.
  var outcome: String {
    if loss.lost.isEmpty {
      return "WARNING: node \(node) will continue with the data it could read. Acknowledged writes "
        + "were lost."
    }
    let result =
      recoversAnyGroup
      ? "WARNING: node \(node) will continue alone with its own data of the shards that had lost "
        + "their quorum. Acknowledged writes may have been lost, and there is no way to tell which."
      : "No shard on node \(node) has lost its quorum, so its data is unchanged."
    let start =
      hasOtherSurvivors
      ? "Run this command on the other survivors too, then start them all." : "Start node \(node)."
    return """
      \(result) It refuses \(lostNodes) from now on: never start a lost node from its old data folder.

      Next steps:
        1. \(start)
        2. Add nodes with new IDs: cyclades serve --join
        3. For each lost node: cyclades nodes drain, then cyclades nodes remove
      """
  }
}
