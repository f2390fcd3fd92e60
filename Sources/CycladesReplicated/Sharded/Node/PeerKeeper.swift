import CycladesPaxos
import CycladesReplication
import CycladesState
import CycladesTransport

/// Keeps a node connected to the nodes of the map, and explains why a peer is refused.
final class PeerKeeper {
  private let client: GroupClient
  private let tracker: MapTracker
  private let resolver: PeerResolver
  /// Whether this node has seen the cluster decide something.
  private var isEstablished = false
  /// Since when each peer that is not in the map has been unreachable.
  private var strangerSince: [NodeID: Instant] = [:]

  /// After this long, such a peer is no longer dialled.
  private static let strangerTime = Duration.seconds(30)

  init(
    _ client: GroupClient, _ tracker: MapTracker, names: [NodeID: String], resolver: NameResolver
  ) {
    self.client = client
    self.tracker = tracker
    self.resolver = PeerResolver(client.host, names: names, resolver)
    host.announcement = client.settings.announcement(isEstablished: false)
  }

  private var host: ReplicaHost { client.host }

  /// - Parameter joining: The nodes that calls are adding, which are not in the map yet.
  func tick(joining: [NodeID]) {
    let (map, reachable) = (tracker.map, host.reachableNodes)
    if !isEstablished, map.epoch > 0 {
      isEstablished = true
      host.announcement = client.settings.announcement(isEstablished: true)
    }
    var wanted = Set(map.nodes.map { NodeID($0.id) } + joining)
    // A stale map may lack the only nodes that still run.
    let isMapTrusted = tracker.isConfirmed && reachable.count > 1
    if !isMapTrusted { wanted.formUnion(resolver.names.keys) }
    for peer in wanted.subtracting(reachable).subtracting(joining).sorted() {
      resolver.dial(peer, reported: resolver.address(of: map[peer]?.address))
    }
    let now = host.reactor.now
    var strangers: [NodeID: Instant] = [:]
    for peer in host.peers where isMapTrusted && !peer.isConnected && !wanted.contains(peer.node) {
      let since = strangerSince[peer.node] ?? now
      if now - since < Self.strangerTime {
        strangers[peer.node] = since
      } else {
        host.removePeer(peer.node)
        resolver.forget(peer.node)
      }
    }
    strangerSince = strangers
  }

  /// Why the last handshake with a peer failed, if it did.
  func refusal(of peer: NodeID) -> ReplicationError? {
    guard let refusal = host.refusal(of: peer) else { return nil }
    let other = ReplicaAnnouncement(decoding: refusal.announcement).flatMap(ShardSettings.init)
    guard
      let difference = other?.difference(
        from: client.settings, here: "on node \(peer)", there: "in this cluster")
    else { return ReplicationError(.notDone, refusal.reason) }
    return ReplicationError(.badConfiguration, "\(difference); \(ShardSettings.advice)")
  }

  /// The error that stops this node, if it has never been part of a working cluster and a
  /// configured peer that is part of one has other settings.
  var misconfiguration: ReplicationError? {
    guard !isEstablished, host.origin == nil else { return nil }
    for peer in resolver.names.keys.sorted() {
      guard let bytes = host.refusal(of: peer)?.announcement,
        let announcement = ReplicaAnnouncement(decoding: bytes), announcement.hasSeenLeader,
        let other = ShardSettings(announcement),
        let difference = client.settings.difference(
          from: other, here: "here", there: "on node \(peer)")
      else { continue }
      return ReplicationError(.badConfiguration, "\(difference); \(ShardSettings.advice)")
    }
    return nil
  }
}
