import CycladesPaxos
import CycladesTransport

/// Agrees with the other nodes on which nodes are down, and on the one that sentinels name as the
/// master. It has no clock or socket of its own.
///
/// Any node serves all keys, so the choice is no matter of safety, and needs no log. As in Redis
/// Sentinel, nodes gossip their suspicions, a majority of them makes a node down, and the choice
/// with the highest epoch wins. The master changes only when it is down.
struct MasterElection {
  /// A choice of master.
  struct Term: Equatable, Sendable {
    var epoch: UInt64
    /// When it was made, in milliseconds since 1970.
    var time: UInt64
    var master: NodeID

    /// In the same epoch the earlier choice wins, so a restarted node cannot displace it.
    func supersedes(_ other: Term?) -> Bool {
      guard let other else { return true }
      return (epoch, other.time, other.master) > (other.epoch, time, master)
    }
  }

  /// What a node tells the others.
  struct Vote: Equatable, Sendable {
    var term: Term?
    var isStopping = false
    var hasQuorum = false
    /// The nodes that it cannot use, in ascending order.
    var suspects: [NodeID] = []
  }

  /// The cluster as the replication layer sees it.
  struct View {
    /// The nodes that count for a majority, best master first.
    var nodes: [NodeID]
    /// The peers that are connected and alive.
    var connected: Set<NodeID>
    /// Whether every shard has a known leader.
    var isServing: Bool
    var now: Instant
    /// In milliseconds since 1970.
    var time: UInt64
  }

  private(set) var vote = Vote()
  /// The nodes that a majority suspects.
  private(set) var down: Set<NodeID> = []
  private let own: NodeID
  private var votes: [NodeID: Vote] = [:]
  private var unusableSince: [NodeID: Instant] = [:]
  /// The nodes that have been usable since they were last reported lost.
  private var seen: Set<NodeID> = []
  /// Since when this node has had a quorum.
  private var quorumSince: Instant?

  /// How long a node must be unusable to be suspected. It outlasts a reconnect, and lets a node
  /// that is itself cut off lose all its peers before it blames one.
  static let suspicionDelay = Duration.milliseconds(300)
  /// How long it may take a node to notice that its shards have lost their leaders.
  private static let leaderLossDelay = Duration.seconds(2)

  init(own: NodeID) { self.own = own }

  var master: NodeID? { vote.term?.master }

  /// Records a peer's vote; false if it is the same as before.
  mutating func receive(_ other: Vote, from peer: NodeID) -> Bool {
    if let term = other.term, term.supersedes(vote.term) { vote.term = term }
    return votes.updateValue(other, forKey: peer) != other
  }

  /// This node is shutting down.
  mutating func stop() { vote.isStopping = true }

  /// Updates the vote, and returns the nodes that have been lost since the last call.
  mutating func step(_ view: View) -> [NodeID] {
    votes = votes.filter { view.connected.contains($0.key) }
    let nodes = Set(view.nodes + [own] + (master.map { [$0] } ?? [])).union(seen)
    let previous = unusableSince
    unusableSince = [:]
    for node in nodes where !isUsable(node, view) {
      unusableSince[node] = previous[node] ?? view.now
    }
    vote.hasQuorum = hasQuorum(view)
    vote.suspects = unusableSince.filter { node, since in
      isStopping(node) || vote.suspects.contains(node) || view.now - since >= Self.suspicionDelay
    }.keys.sorted()
    seen.formUnion(nodes.filter { unusableSince[$0] == nil })
    quorumSince = vote.hasQuorum ? quorumSince ?? view.now : nil
    guard let quorumSince else { return [] }

    // A node that has just been cut off suspects everyone, and is no witness.
    let voters = [vote] + votes.values.filter(\.hasQuorum)
    down = Set(
      vote.suspects.filter { node in
        isStopping(node) || 2 * voters.count { $0.suspects.contains(node) } > voters.count
      })
    // A node that has just started or returned first hears what the others have chosen.
    guard
      view.connected.allSatisfy({ votes[$0] != nil })
        || view.now - quorumSince >= Self.suspicionDelay * 2
    else { return [] }
    if master.map(down.contains) ?? true { _ = failOver(view) }
    guard let master, !down.contains(master) else { return [] }
    let lost = seen.intersection(down)
    seen.subtract(lost)
    return lost.sorted()
  }

  /// Makes another node the master; false if none is usable.
  mutating func failOver(_ view: View) -> Bool {
    let successor = (view.nodes + [own]).first { $0 != master && isUsable($0, view) }
    guard vote.hasQuorum, let successor else { return false }
    vote.term = Term(epoch: (vote.term?.epoch ?? 0) + 1, time: view.time, master: successor)
    return true
  }

  private func isStopping(_ node: NodeID) -> Bool {
    (node == own ? vote : votes[node])?.isStopping == true
  }

  /// A node of an earlier release does not vote, and is usable while it is connected.
  private func isUsable(_ node: NodeID, _ view: View) -> Bool {
    if isStopping(node) { return false }
    return node == own || view.connected.contains(node) && votes[node]?.hasQuorum != false
  }

  private func hasQuorum(_ view: View) -> Bool {
    let lost = view.nodes.filter { $0 != own && !view.connected.contains($0) }
    if 2 * lost.count < view.nodes.count { return true }
    // A minority of the nodes may have a majority of every shard's replicas.
    return view.isServing
      && lost.allSatisfy { view.now - (unusableSince[$0] ?? view.now) >= Self.leaderLossDelay }
  }
}
