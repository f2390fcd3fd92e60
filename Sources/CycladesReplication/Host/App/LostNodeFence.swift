package import CycladesPaxos
import CycladesTransport
import Logging

/// Refuses the old data folders of the nodes that an app's recovery declared lost, and lets empty nodes
/// take their IDs; see `NodeEpochs`.
final class LostNodeFence {
  private unowned let host: ReplicaHost
  fileprivate let settings: AppSettings
  /// What this host has told its peers.
  private var announced: NodeEpochs

  init(_ settings: AppSettings, isFolderNew: Bool, host: ReplicaHost) {
    self.host = host
    self.settings = settings
    let stored = host.folder.identity.epochs
    announced = stored
    settings.hasData.set(!isFolderNew, by: host.configuration.share)
    settings.epochs.withLock { $0.merge(stored) }
  }

  var epochs: NodeEpochs { settings.epochs.withLock { $0 } }

  /// Learns the epochs in a peer's hello, unless one of the two nodes is lost.
  ///
  /// An empty node is refused once, and learns from that reply which epoch to take.
  func refusal(of hello: PeerHello) -> PeerRefusal? {
    let (peer, other) = (hello.sender, hello.epochs)
    if other[peer] < epochs[peer] {
      return PeerRefusal(
        reason: "node \(peer) was declared lost in a recovery, and rejoins only with an empty data "
          + "folder", conflict: .declaredLost)
    }
    if other.all.isEmpty { return nil }
    noteData()
    let node = host.node
    if other[node] > epochs[node], settings.hasData.isSet {
      let reason =
        "node \(peer) says that node \(node) was declared lost in a recovery, so the cluster has "
        + "continued without this data: move the data folder away, and start with an empty one"
      stop(reason)
      return PeerRefusal(reason: reason)
    }
    let wasVacant = settings.epochs.withLock {
      $0.merge(other)
      return $0.occupy(node)
    }
    if wasVacant { settings.isReplacement.set(true, by: host.configuration.share) }
    store()
    guard hello.conflict == .declaredLost else { return nil }
    return PeerRefusal(
      reason: "node \(peer) has yet to learn that this node replaces a lost one", isTransient: true)
  }

  func tick() {
    noteData()
    let epochs = epochs
    guard epochs != announced else { return }
    announced = epochs
    store()
    for peer in host.peerDirectory.ids {
      let other = host.handshake.lastHello(of: peer)?.epochs ?? NodeEpochs()
      if other[peer] < epochs[peer] {
        host.peerDirectory.reconnect(peer)
      } else {
        host.resendHello(to: peer)
      }
    }
  }

  private func noteData() {
    guard !settings.hasData.isSet else { return }
    let hasData = host.held.contains { host.replicas[$0]?.core.last ?? 0 > 0 }
    settings.hasData.set(hasData, by: host.configuration.share)
  }

  private func store() {
    let epochs = epochs
    let stored = host.folder.identity.epochs
    guard epochs != stored else { return }
    host.storage.remember(epochs)
    if epochs[host.node] > stored[host.node] { host.joinRunningCluster() }
  }

  /// Otherwise lost nodes that return together would go on serving the old history.
  private func stop(_ reason: String) {
    // Not from within the handshake, whose connection the stop closes.
    host.reactor.schedule(after: .zero) { [host = host as ReplicaHost] in
      if host.isStopping { return }
      host.fail(ReplicationError(.foreignFolder, reason), "stopping: this node was declared lost")
    }
  }
}

extension ReplicaHost {
  /// The nodes that an app's recovery declared lost, and whose IDs no empty node has taken.
  package var vacantNodes: [NodeID] { app?.fence.epochs.vacant ?? [] }

  /// Whether this node has taken the ID of a lost one since it started.
  package var replacesLostNode: Bool { app?.fence.settings.isReplacement.isSet ?? false }
}
