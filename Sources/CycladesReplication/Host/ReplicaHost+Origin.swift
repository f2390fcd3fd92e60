public import CycladesPaxos
package import CycladesTransport
import Logging

// Tells apart two clusters of the same name.
//
// Founders whose data folders are lost or not mounted would found a second cluster under the old
// name, and the nodes that still have the data might follow it. So a cluster has an origin: a
// random number that its nodes agree on once, when all are connected and all groups have started.
// Every data folder stores it and every hello carries it:
//
//   this node   peer       result
//   A           B          refused
//   A           none yet   if its folder has changed, the peer is foreign: it may follow and
//                          send requests, but not lead
//   none yet    A          nothing decided here: this node joins the running cluster;
//                          something decided, and the peer's folder is unknown: refused
//
// Until its nodes have agreed on an origin, `ClusterIdentity` protects a cluster.

extension ReplicaHost {
  /// The cluster ID, which distinguishes this cluster from others of the same name; `nil` until its
  /// nodes have agreed on it.
  public var origin: UInt64? { folder.identity.origin }

  /// Whether the nodes can agree on an origin now: all are connected, support origins, and have no
  /// different one.
  ///
  /// The application runs the agreement, once this has been true long enough for all groups to have
  /// started. It proposes a command in a group that all nodes hold. The command carries the
  /// proposer's ``origin`` if it has one, and otherwise a random number above 1.
  public func canAgreeOnOrigin(with nodes: [NodeID]) -> Bool {
    nodes.allSatisfy { peer in
      guard peer != node else { return true }
      guard peerDirectory.isConnected(peer), let other = peerDirectory.origin(of: peer) else {
        return false
      }
      return other == Origin.none || other == origin
    }
  }

  /// Stores the agreed origin permanently in the data folder. Nodes of another origin are refused
  /// from now on. Later calls do nothing.
  public func keep(origin: UInt64) {
    if isStopping || self.origin != nil { return }
    precondition(origin > Origin.none, "an origin is a number above 1")
    storage.remember(origin: origin)
    for (peer, other) in peerDirectory.allOrigins.sorted(by: { $0.key < $1.key }) {
      note(origin: other, of: peer)
      if other > Origin.none, other != origin {
        peerDirectory.reconnect(peer)
      } else {
        resendHello(to: peer)
      }
    }
  }

  /// Whether a peer has lost its folder and does not have the origin yet, so that it may not lead.
  package func isForeign(_ peer: NodeID) -> Bool { peerDirectory.isForeign(peer) }

  /// The reason to refuse a peer because of its origin, if any.
  func refusal(ofOrigin other: UInt64, _ peer: NodeID, _ incarnation: UInt64) -> String? {
    guard other > Origin.none, other != origin else { return nil }
    let hint =
      "two clusters were founded under the name \"\(configuration.cluster)\", perhaps "
      + "because data folders were lost or not mounted; nodes whose data is not needed "
      + "can join the other cluster with an empty folder"
    if origin != nil { return "node \(peer) belongs to another cluster: \(hint)" }
    // A known peer with the same origin vouches for it.
    guard !isKnown(folder: incarnation, of: peer),
      !peerDirectory.allOrigins.values.contains(other),
      replicas.contains(where: { $0.map { $0.core.commit > 0 } ?? false })
    else { return nil }
    return "node \(peer) belongs to an unknown cluster: \(hint)"
  }

  /// Records the origin of an accepted peer.
  func note(origin other: UInt64, of peer: NodeID) {
    let before = peerDirectory.origin(of: peer)
    // Hellos on different connections can overtake each other.
    if other == Origin.none, before ?? 0 > Origin.none { return }
    let isForeign =
      origin != nil && other <= Origin.none
      && folder.identity.peers[peer] != peerDirectory.incarnation(of: peer)
    peerDirectory.setOrigin(other > 0 ? other : nil, of: peer, isForeign: isForeign)
    // A peer that had no origin a moment ago has founded the cluster together with this node.
    if origin == nil, other > Origin.none, before != Origin.none { joinRunningCluster() }
  }

  /// Leaves the groups that this node was about to found, because they exist already. A replica
  /// that it gets back later counts as having forgotten state.
  package func joinRunningCluster() {
    let founded = configuration.groups.indices.filter { index in
      guard let replica = member(index), storage.forgotten[index] == 0 else { return false }
      return configuration.groups[index].members.contains(node)
        && replica.core.commit == 0 && replica.core.last == 0
    }
    if founded.isEmpty { return }
    logger.notice("the cluster already exists; waiting to receive its state")
    for index in founded { leave(index) }
  }
}

/// Delays the agreement on an origin until the nodes have been ready for it so long that all groups
/// have leaders.
package struct OriginDelay {
  private var readySince: Instant?

  package init() {}

  package mutating func hasPassed(isReady: Bool, now: Instant) -> Bool {
    readySince = isReady ? readySince ?? now : nil
    return readySince.map { now - $0 >= .seconds(3) } ?? false
  }
}
