import CycladesPaxos
import CycladesState

/// The nodes of a sharded cluster: the state of one small group beside those of the shards.
///
/// The map does not say where the shards are. `ShardPlan` derives where they should be, and each
/// shard's own log decides where it is. All commands are idempotent.
struct ShardMap: ReplicatedState, Codable, Equatable {
  struct Node: Codable, Equatable {
    var id: UInt32
    /// `HOST:PORT`; empty until a founder has announced it.
    var address = ""
    var zone = ""
    var weight = 1.0
    /// Its shards are moving away. It stays listed until they have, so that all can reach it.
    var isLeaving = false
  }

  /// Where the groups of actors prefer to be led.
  enum Leaders: Codable, Equatable {
    /// On one node, by default the one that the plan chooses.
    case gathered(on: UInt32?)
    /// On all nodes, until at least a log time.
    case spread(until: UInt64)
  }

  enum Command: Codable {
    /// Adds a node or cancels its removal. `nil` keeps a value, or takes the default.
    case add(id: UInt32, address: String, zone: String?, weight: Double?)
    case update(id: UInt32, zone: String?, weight: Double?)
    /// A node's own report of its address.
    case announce(id: UInt32, address: String)
    case drain(id: UInt32)
    /// Removes a leaving node that no group had as a member at `epoch`.
    case forget(id: UInt32, epoch: UInt64)
    /// Sets the cluster ID, once; see `ReplicaHost.origin`.
    case origin(UInt64)
    /// So many groups exist. It and the commands below need cluster version 9.
    case noteGroups(Int)
    case wantGroups(Int)
    /// Has no effect while the leaders are to stay spread.
    case gatherLeaders(on: UInt32?)
    case spreadLeaders(milliseconds: UInt64)
  }

  /// Why a command changed nothing.
  struct Failure: Error, Codable {
    var message: String
  }

  /// Sorted by ID.
  private(set) var nodes: [Node]
  private(set) var origin: UInt64?
  /// The groups that are known to exist, and those that load or size has asked for; `nil` before any.
  private(set) var groupCount: Int?
  private(set) var wantedGroupCount: Int?
  private(set) var leaders: Leaders?
  /// The number of changes so far.
  private(set) var epoch: UInt64 = 0
  private let replicationFactor: Int

  static let nodesMax = 128

  init(founders: [NodeID], replicationFactor: Int) {
    nodes = founders.sorted().map { Node(id: $0.rawValue) }
    self.replicationFactor = replicationFactor
  }

  subscript(id: NodeID) -> Node? { nodes.first { $0.id == id.rawValue } }

  mutating func apply(_ command: Command, _ context: ApplyContext) throws(Failure) {
    var changed = self
    try changed.perform(command, at: context.time)
    if changed == self { return }
    self = changed
    epoch += 1
  }

  private mutating func perform(_ command: Command, at time: UInt64) throws(Failure) {
    switch command {
    case .add(let id, let address, let zone, let weight):
      if index(id) == nil {
        guard id != 0, nodes.count < Self.nodesMax else {
          throw Failure(message: "a cluster has at most \(Self.nodesMax) nodes, with IDs from 1")
        }
        nodes.insert(Node(id: id, address: address), at: nodes.count { $0.id < id })
      }
      nodes[index(id)!].isLeaving = false
      try perform(.update(id: id, zone: zone, weight: weight), at: time)
    case .update(let id, let zone, let weight):
      guard let index = index(id) else {
        throw Failure(message: "it is not in the cluster; add it first")
      }
      if let weight, !(0.01...100).contains(weight) {
        throw Failure(message: "`weight` is \(weight), but must be between 0.01 and 100")
      }
      if let zone, zone.utf8.count > 255 {
        throw Failure(message: "`zone` has \(zone.utf8.count) bytes, but may have at most 255")
      }
      nodes[index].zone = zone ?? nodes[index].zone
      nodes[index].weight = weight ?? nodes[index].weight
    case .announce(let id, let address):
      if let index = index(id) { nodes[index].address = address }
    case .drain(let id):
      guard let index = index(id), !nodes[index].isLeaving else { return }
      nodes[index].isLeaving = true
      let staying = nodes.count { !$0.isLeaving }
      guard staying >= replicationFactor else {
        throw Failure(
          message: "\(staying) nodes would remain, and `replicationFactor` is "
            + "\(replicationFactor); add another node first")
      }
    case .forget(let id, let epoch):
      if epoch == self.epoch { nodes.removeAll { $0.id == id && $0.isLeaving } }
    case .origin(let number):
      if origin == nil, number > 1 { origin = number }
    case .noteGroups(let count): groupCount = max(groupCount ?? 0, count)
    case .wantGroups(let count): wantedGroupCount = max(wantedGroupCount ?? 0, count)
    case .gatherLeaders(let hub):
      if case .spread(let end) = leaders, time < end { return }
      leaders = .gathered(on: hub)
    case .spreadLeaders(let milliseconds): leaders = .spread(until: time + milliseconds)
    }
  }

  /// Drains the lost nodes in a recovery, however few remain.
  mutating func giveUp(_ lost: Set<NodeID>, survivor: NodeID) {
    for index in nodes.indices where lost.contains(NodeID(nodes[index].id)) {
      nodes[index].isLeaving = true
    }
    // With other survivors, their groups may still have the lost nodes as members.
    if nodes.allSatisfy({ NodeID($0.id) == survivor || lost.contains(NodeID($0.id)) }) {
      nodes = [self[survivor] ?? Node(id: survivor.rawValue)]
    }
    if nodes.allSatisfy(\.isLeaving) {
      for index in nodes.indices { nodes[index].isLeaving = lost.contains(NodeID(nodes[index].id)) }
    }
    // Beyond the copy of any other survivor, which may have seen later changes.
    epoch += 1 << 32
  }

  private func index(_ id: UInt32) -> Int? { nodes.firstIndex { $0.id == id } }
}
