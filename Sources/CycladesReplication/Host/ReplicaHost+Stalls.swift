package import CycladesPaxos
import CycladesPlanted
import CycladesTransport
import Logging

// Keeps a long command from causing elections and timeouts.
//
// While a reactor is stalled, its `Watchdog` reports the time to the peers. They, and afterwards
// the node itself, exclude it from election timeouts, the failure detector and request timeouts.
// Large frames that hold up the heartbeats between two nodes count as a stall for that pair.

extension ReplicaHost {
  /// Whether a reactor of a node, which may be this one, is in a long command or has just finished
  /// one. Its periodic messages are late then.
  package func isStalled(_ node: NodeID) -> Bool {
    node == self.node ? stalls.isNodeStalled(now: now) : stalls.isStalled(node, now: now)
  }

  /// The state to give to `addSibling` of the node's other hosts.
  package var activity: ReactorActivity { stalls.activity }

  /// Lets this host notice the stalls of another host of this node.
  package func addSibling(_ activity: ReactorActivity) { stalls.siblings.append(activity) }

  var watchdogConfiguration: Watchdog.Configuration {
    let hello = PeerHello(
      format: newestHelloFormat, purpose: .watchdog, sender: node, bootID: bootID, share: share)
    return Watchdog.Configuration(
      hello: hello, cluster: cluster,
      electionTimeout: configuration.timing.electionTimeout,
      tls: reactor.ownFrameTLS)
  }

  /// Tells the watchdog whom to report to, and whose heartbeats are delayed by a backlog.
  func updateWatchdog() {
    var peers: [NodeID: SocketAddress] = [:]
    for peer in peerDirectory.connected {
      guard let link = peerDirectory.link(to: peer) else { continue }
      peers[peer] = link.address
      let delay = link.sampleDelay()
      guard delay > 0 else { continue }
      stalls.activity.delays.withLock { $0[peer, default: 0] += delay }
      // The peer cannot reply to what it has not received.
      discountStall(of: peer, lasting: delay)
    }
    stalls.activity.peers.withLock { $0 = peers }
  }

  /// Excludes the time that frames spend on a slow link. Each end sees that by itself.
  func discountCongestion() {
    guard !planted("bulkIsSilence") else { return }
    for peer in peerDirectory.ids {
      let delay = peerDirectory.sampleCongestion(
        of: peer, interval: configuration.timing.heartbeat, now: now)
      guard delay > 0 else { continue }
      let count = peerDirectory.heartbeatCount(of: peer)
      let countMax = Int(configuration.timing.electionTimeout / configuration.timing.heartbeat)
      discountStall(of: peer, lasting: delay) {
        $0.mayBeDelayed(peer, heartbeatCount: count, countMax: countMax)
      }
    }
  }

  /// How many bytes of large frames should be on their way to a peer; see `LinkCongestion`.
  package func sendWindow(to peer: NodeID) -> Int {
    peerDirectory.link(to: peer)?.congestion.window ?? LinkCongestion.windows.upperBound
  }

  /// Handles the part of a peer's heartbeat that concerns stalls.
  func noteStalls(in heartbeat: WireHeader, of peer: NodeID) {
    guard heartbeat.flags & Frames.fromWatchdog != 0 else { return }
    stalls.noteStall(of: peer, now: now)
    discountStall(of: peer, lasting: heartbeat.slot)
  }

  /// Discounts this node's stalls since the last tick. Call it before anything can time out.
  func discountLocalStalls() {
    let (own, sibling) = stalls.tick(now: now)
    if own > 0 {
      for peer in peerDirectory.present { peerDirectory.discount(own, of: peer, now: now) }
      discountStall(of: node, lasting: own)
    }
    guard sibling > 0 else { return }
    for peer in stalls.relayedPeers {
      peerDirectory.discount(sibling, of: peer, now: now)
      discountStall(of: peer, lasting: sibling)
    }
  }

  private func discountStall(
    of stalled: NodeID, lasting duration: UInt64, in isIncluded: (Group) -> Bool = { _ in true }
  ) {
    for index in awake.groups {
      guard let group = member(index), isIncluded(group) else { continue }
      group.discountStall(of: stalled, lasting: duration)
    }
    for index in busy.groups {
      // Without a replica the members are not known.
      let isAffected = member(index)?.core.schedule.members(stalled).isEmpty != true
      if isAffected || stalled == node { forwarders[index].discountStall(lasting: duration) }
    }
  }
}
