import CycladesPaxos
import Logging

// Forgets peers that are no members and have gone, such as short-lived clients.
//
// Nothing depends on what a host knows of them: they have no vote that they could have forgotten,
// and one that returns dials this node and is met as new.

extension ReplicaHost {
  /// Whether a peer may be accepted. At the limit, those that are gone are forgotten at once, and a
  /// peer that this node expects is accepted anyway.
  func makeRoom(for peer: NodeID) -> Bool {
    var hasRoom: Bool {
      max(peerDirectory.count, folder.identity.peers.count) < PeerDirectory.peersMax
    }
    if hasRoom || folder.identity.peers[peer] != nil { return true }
    forget(departedPeers)
    return hasRoom || peerDirectory.link(to: peer) != nil || memberNodes.contains(peer)
  }

  func forgetDepartedPeers() { forget(peerDirectory.departuresDue(gone: departedPeers)) }

  /// The non-members that are neither connected nor heard from, and whose address was not set.
  private var departedPeers: Set<NodeID> {
    let stored = Set(folder.identity.peers.keys).union(folder.identity.bootRecords.keys)
    let gone = peerDirectory.gone(including: stored)
    return gone.isEmpty ? [] : gone.subtracting(memberNodes)
  }

  /// The founders of all groups, and the members of those with a replica here.
  private var memberNodes: Set<NodeID> {
    var nodes = Set(groupConfigurations.lazy.flatMap(\.members))
    for group in held {
      guard let schedule = replicas[group]?.core.schedule else { continue }
      nodes.formUnion((schedule.current.members + schedule.newest.members).map(\.id))
    }
    return nodes
  }

  private func forget(_ peers: Set<NodeID>) {
    if peers.isEmpty { return }
    logger.debug("forgetting peers that have gone", metadata: ["count": "\(peers.count)"])
    peerDirectory.forget(peers)
    storage.forget(peers)
    for peer in peers {
      stalls.forget(peer)
      handshake.forget(peer)
      founding.forget(peer)
    }
  }
}
