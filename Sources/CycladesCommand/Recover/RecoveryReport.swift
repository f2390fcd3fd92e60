import CycladesPaxos
import CycladesReplication
import CycladesServer
import CycladesStore

/// What `cyclades recover` says about a data folder, and about what recovery does with it.
struct RecoveryReport {
  private let groups: [QuorumLoss.GroupReport]
  private let spares: Set<UInt32>
  /// The shards with slots that the map plans on lost nodes alone.
  private let vanished: [Int]
  /// Whether the cluster has nodes besides this one and the lost ones.
  private let hasOtherSurvivors: Bool
  private let node: NodeID
  private let lost: [NodeID]
  private let cluster: String
  private let mapGroup: UInt32

  init(_ folders: [QuorumLoss], of configuration: StoreServerConfiguration, lost: Set<NodeID>) {
    func machine(of group: UInt32) -> (any StateMachine)? {
      folders.lazy.compactMap { $0.copy(of: group) }.first?.machine
    }
    (node, cluster, self.lost) = (configuration.node, configuration.cluster, lost.sorted())
    mapGroup = UInt32(configuration.shardGroups)
    groups = folders.flatMap(\.groups).sorted { $0.id < $1.id }
    let map = machine(of: mapGroup) as? ClusterMap
    spares = Set(groups.map(\.id)).filter { id in
      (machine(of: id) as? StoreShard)?.hasSlots != true
        && (map?.table.isSpare(Int(id)) ?? (id >= configuration.shards))
    }
    let lostIDs = Set(lost.map(\.description))
    let absent = Set(groups.filter { $0.fate == .absent }.map { Int($0.id) })
    vanished = (map?.table.shards ?? []).sorted().filter {
      absent.contains($0) && map?.plan.members(of: $0).allSatisfy(lostIDs.contains) == true
    }
    let known = map?.nodes.map { NodeID($0.id) } ?? configuration.founders
    hasOtherSurvivors = known.contains { $0 != configuration.node && !lost.contains($0) }
  }

  var recoversAnyGroup: Bool { groups.contains { $0.fate == .goesOn } }

  private var lostNodes: String { "node\(lost.count == 1 ? "" : "s") \(Self.list(lost))" }

  private static func list(_ items: [some CustomStringConvertible]) -> String {
    items.map(\.description).joined(separator: ", ")
  }

  private func name(_ group: UInt32) -> String {
    group == mapGroup ? "cluster map" : "shard \(group)"
  }

  /// A line for each group, followed by advice.
  var groupLines: [String] {
    var lines = groups.map(describe)
    if groups.contains(where: { $0.fate == .hasQuorum }) {
      lines.append(
        "\nA node that was restarted with an empty folder may be unable to vote. List such a "
          + "node in --lost too.")
    }
    if !vanished.isEmpty {
      lines.append(
        "\nWARNING: the cluster map places all replicas of shard \(Self.list(vanished)) on lost "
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
    let fate =
      switch group.fate {
      case .absent: "no replica on this node"
      case .hasQuorum: "still has a quorum without the lost nodes: left unchanged"
      case .goesOn: "quorum lost: can be recovered from this node"
      case .isAlone: "this node is already its only member"
      case .isLost: "corrupt: this node has no usable state"
      case .hasOtherSurvivors(let others): "quorum lost; also survives on node \(Self.list(others))"
      }
    // A node does not know the members of a group that it does not hold.
    if group.fate == .absent { return head + fate }
    let damage = group.unreadable > 0 ? ", \(group.unreadable) entries unreadable" : ""
    return head + "members \(group.membership), log through \(group.last), committed through "
      + "\(group.commit)\(damage); \(fate)"
  }

  /// Why `--accept-loss` cannot do anything, and what to do instead.
  var obstacle: String? {
    for group in groups {
      guard case .hasOtherSurvivors(let others) = group.fate else { continue }
      return
        "\(group.id == mapGroup ? "The cluster map" : "Shard \(group.id)") has lost its quorum, "
        + "and only one node can continue it. Add \(Self.list(others)) to --lost, which gives up "
        + "the data there, or \(Self.exportAdvice)"
    }
    if recoversAnyGroup { return nil }
    if lost.isEmpty { return "Use --lost to list the nodes that are permanently lost" }
    // A group without a replica here may have lost its quorum, and be recovered on another node.
    if groups.contains(where: { $0.fate == .absent }) { return nil }
    return groups.contains { $0.fate == .hasQuorum }
      ? "No shard has lost its quorum: start node \(node), and replace \(lostNodes) with "
        + "'cyclades nodes'"
      : "No shard on this node can be recovered, or needs to be"
  }

  /// What `--accept-loss` would do.
  var warning: String {
    let flag = "--accept-loss \(cluster)"
    if lost.isEmpty {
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
    if lost.isEmpty {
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
