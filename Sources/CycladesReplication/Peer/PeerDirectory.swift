import CycladesPaxos
import CycladesPlanted
import CycladesTransport

/// A host's connections to its peers, their addresses, clocks and disks, the process behind each, and
/// which of them are alive.
///
/// The directory only keeps the state. The host and its `Handshake` decide what follows from it.
final class PeerDirectory {
  /// The state of a peer that no per-message path reads.
  private struct Details {
    var addresses = PeerAddresses()
    var announcement: [UInt8]?
  }

  /// Unknown peers are refused once this many are known.
  static let peersMax = 1024

  private unowned let host: any PeerHost
  private let listener: PeerListener
  private var links = NodeTable<PeerLink>()
  private var details: [NodeID: Details] = [:]
  private var handshakes = PeerHandshakes()
  private var foreign: Set<NodeID> = []
  /// The failure detector that all quiet groups share.
  private var presence: Presence
  /// Peers that have timed out since they were last heard.
  private var silent: Set<NodeID> = []
  private var missing = MissingPeers()
  private var transfers: TransferProgress
  private let ownAddress: SocketAddress?
  private var departures = Departures()
  private var reportedFaults = PeerDiskFaults()
  var heartbeats: HeartbeatSchedule
  var clock: ClusterClock

  /// - Parameter ownAddress: The address at which peers reach this node.
  init(timing: Timing, ownAddress: SocketAddress?, host: any PeerHost) {
    self.host = host
    self.ownAddress = ownAddress
    listener = PeerListener(host: host)
    presence = Presence(timing)
    transfers = TransferProgress(timeout: timing.electionTimeout)
    heartbeats = HeartbeatSchedule(interval: timing.heartbeat)
    clock = ClusterClock(of: host.node)
    listener.directory = self
  }

  // MARK: Connections

  func listen(on address: SocketAddress, _ sharing: PortSharing) throws(TransportError) {
    try listener.listen(on: address, PeerFrames.mode, sharing)
  }

  var listenAddress: SocketAddress? { listener.address }

  /// The outbound link to a peer, connected or not.
  func link(to peer: NodeID) -> PeerLink? { links[peer] }

  /// The peers that have a link, in the order of their IDs.
  var ids: [NodeID] { links.keys }

  var count: Int { ids.count }

  /// Whether the handshake on the link to a peer is complete.
  func isConnected(_ peer: NodeID) -> Bool { links[peer]?.isReady == true }

  /// Dials a peer, replacing a link to another address.
  func connect(to peer: NodeID, at address: SocketAddress) {
    if links[peer]?.address == address { return }
    links[peer]?.stop(flush: false)
    let link = PeerLink(peer, address, ownAddress: ownAddress, host: host, directory: self)
    links[peer] = link
    link.dial()
  }

  /// Has every link ping its peer, and replace a connection that is dead.
  func checkLinks(isStalled: (NodeID) -> Bool) {
    let now = host.reactor.now.nanoseconds
    for peer in ids {
      let partialBytes = listener.partialTransferBytes(from: peer)
      let evidence = PeerLink.Evidence(
        isStalled: isStalled(peer),
        isDistant: heartbeats.isSlow(peer),
        isTransferring: transfers.isArriving(from: peer, now: now, partialBytes: partialBytes))
      links[peer]?.check(evidence) { ids.compactMap { $0 == peer ? nil : links[$0]?.asRelay } }
    }
  }

  /// The connected peers that are reached through another node.
  var relayed: [NodeID] { ids.filter { isConnected($0) && links[$0]?.relay != nil } }

  func serve(_ clients: ClientGateway) { listener.clients = clients }

  /// Closes a peer's inbound connections without reading what is left.
  func dropInbound(from peer: NodeID) { listener.drop([peer]) }

  /// Closes the connections in both directions, so that the peer is validated again.
  func reconnect(_ peer: NodeID) {
    listener.drop([peer])
    links[peer]?.reconnect()
  }

  /// Closes the link to a peer and forgets its addresses.
  func remove(_ peer: NodeID) {
    details[peer]?.addresses = PeerAddresses()
    links[peer].take()?.stop(flush: false)
  }

  /// Closes the connections of peers that have timed out, and drops all that is known of them.
  func forget(_ peers: Set<NodeID>) {
    listener.drop(peers)
    for peer in peers.sorted() {
      links[peer].take()?.stop(flush: false)
      details[peer] = nil
      handshakes.forget(peer)
      transfers.forget(peer)
      foreign.remove(peer)
      silent.remove(peer)
      heartbeats.forget(peer)
      clock.forget(peer)
      departures.cancel(peer)
      _ = missing.remove(peer)
    }
  }

  func stop(flush: Bool) {
    listener.stop()
    for peer in ids { links[peer]?.stop(flush: flush) }
  }

  func status(of peer: NodeID) -> PeerStatus? {
    links[peer].map {
      PeerStatus(
        node: peer, address: $0.address, isConnected: $0.isReady && !silent.contains(peer),
        announcement: details[peer]?.announcement)
    }
  }

  var connected: [NodeID] { ids.filter { isConnected($0) && !silent.contains($0) } }

  // MARK: Bulk traffic

  /// Sends a sealed frame of a snapshot or of missed entries.
  func transfer(_ frame: ByteSlice, to peer: NodeID) {
    guard let link = links[peer] else { return }
    if let lane = link.lane(.transfers) { lane.send(frame) } else { link.output?.send(frame) }
  }

  func send(_ header: inout WireHeader, _ body: RawSpan, to peer: NodeID, on kind: BulkLane.Kind) {
    guard let link = links[peer] else { return }
    if let lane = link.lane(kind) {
      lane.send(&header, body)
    } else {
      link.output?.send(&header, body)
    }
  }

  /// For how much longer the frames to or from a peer have waited on a slow link, in nanoseconds. Call it
  /// at every heartbeat.
  func sampleCongestion(of peer: NodeID, interval: UInt64, now: UInt64) -> UInt64 {
    var delay = links[peer]?.sampleCongestion() ?? 0
    if !heartbeats.isSlow(peer) {
      let inbound = listener.sampleDelay(of: peer, interval: interval, now: now)
      presence.discount(inbound, of: peer, now: now)
      delay = max(delay, inbound)
    }
    if delay > 0 { links[peer]?.congestedAt = host.reactor.now }
    return delay
  }

  func heartbeatCount(of peer: NodeID) -> Int { listener.progress[peer]?.heartbeatCount ?? 0 }

  func noteTransfer(from peer: NodeID, now: UInt64) { transfers.noteFrame(from: peer, now: now) }

  func noteAnswer(from peer: NodeID, askedAt: UInt64) {
    transfers.noteAnswer(from: peer, askedAt: askedAt)
  }

  /// See `TransferProgress.isOverdue`.
  func isTransferOverdue(from peer: NodeID, askedAt: UInt64, quietMax: UInt64, now: UInt64) -> Bool
  {
    let listener = listener
    return transfers.isOverdue(askedAt: askedAt, from: peer, quietMax: quietMax, now: now) {
      listener.partialTransferBytes(from: peer)
    }
  }

  // MARK: Addresses and handshakes

  subscript(addressesOf peer: NodeID) -> PeerAddresses {
    get { details[peer]?.addresses ?? PeerAddresses() }
    set { details[peer, default: Details()].addresses = newValue }
  }

  /// Records where other nodes have last seen a peer, which delays its departure.
  func suggest(_ address: SocketAddress, for peer: NodeID) {
    departures.cancel(peer)
    self[addressesOf: peer].reported = address
  }

  /// Records an accepted hello at `now`, in nanoseconds.
  func noteHello(of peer: PeerIdentity, announcing announcement: [UInt8], now: UInt64) {
    departures.cancel(peer.node)
    handshakes.note(peer, now: now)
    details[peer.node, default: Details()].announcement = announcement
  }

  /// The data folder of a peer's last handshake; 0 before the first.
  func incarnation(of peer: NodeID) -> UInt64 { handshakes.incarnation(peer) }

  /// Whether the peer's last handshake had this folder and boot number.
  func isCurrent(_ peer: PeerIdentity) -> Bool { handshakes.isCurrent(peer) }

  /// The incarnation of the folder that has replaced a member's decided one, once it is stable.
  func replacementFolder(of member: Member, now: UInt64) -> UInt64? {
    handshakes.replacement(of: member, now: now)
  }

  /// A foreign peer may follow and send requests, but not lead; see `ClusterOrigin`.
  func setForeign(_ isForeign: Bool, _ peer: NodeID) {
    if isForeign { foreign.insert(peer) } else { foreign.remove(peer) }
  }

  func isForeign(_ peer: NodeID) -> Bool { !foreign.isEmpty && foreign.contains(peer) }

  // MARK: Departures

  /// The peers that are neither connected nor heard from, and whose address was not set.
  ///
  /// - Parameter stored: Further candidates, which the data folder names.
  func gone(including stored: Set<NodeID>) -> Set<NodeID> {
    stored.union(ids).subtracting(present)
      .filter { !isConnected($0) && self[addressesOf: $0].configured == nil }
  }

  /// See `Departures.check`.
  func departuresDue(gone: Set<NodeID>) -> Set<NodeID> { departures.check(gone: gone) }

  func isDeparting(_ peer: NodeID) -> Bool { departures.contains(peer) }

  // MARK: Liveness

  /// The peers that have not timed out.
  var present: [NodeID] { presence.present }

  /// Whether a peer has not timed out and has a connection in either direction.
  func isAlive(_ peer: NodeID) -> Bool {
    presence.present.contains(peer) && (isConnected(peer) || listener.has(peer))
  }

  /// Whether requests may be sent to a peer. Being connected is not enough: a peer that hangs or
  /// has lost power keeps its connection for a long time, and a foreign one's replies are ignored.
  func canServeRequests(_ peer: NodeID) -> Bool {
    isConnected(peer) && !silent.contains(peer) && !foreign.contains(peer)
  }

  /// Records what a heartbeat says of its sender's clock, disk and next heartbeat.
  func noteHeartbeat(_ heartbeat: WireHeader, from peer: NodeID, now: UInt64) {
    if planted("delayIsSkew") {
      clock.hear(heartbeat.time, from: peer, at: host.reactor.clock)
    } else if clock.overhear(heartbeat.time, from: peer, at: host.reactor.clock) {
      links[peer]?.ping()
    }
    if heartbeat.flags & Frames.isSlowHeartbeat != 0 {
      _ = presence.hear(peer, now: now + 2 * heartbeats.slowInterval)
    }
    guard heartbeat.flags & Frames.fromWatchdog == 0 else { return }
    listener.noteHeartbeat(from: peer, now: now)
    reportedFaults.note(
      DiskFault(heartbeatFlags: heartbeat.flags), of: peer, reactor: heartbeat.extra,
      among: heartbeat.count)
  }

  /// What is wrong with the disks of the connected peers.
  var diskFaults: [NodeID: DiskFault] { reportedFaults.worst.filter { isConnected($0.key) } }

  /// What a sign of life changed.
  enum Arrival {
    case alreadyPresent
    case returned(wasReportedMissing: Bool)
  }

  /// Marks a peer as present until it times out.
  func noteSignOfLife(of peer: NodeID, now: UInt64) -> Arrival {
    guard presence.hear(peer, now: now) else { return .alreadyPresent }
    silent.remove(peer)
    return .returned(wasReportedMissing: missing.remove(peer))
  }

  /// Excludes time in which a peer could not be heard from its timeout.
  func discount(_ duration: UInt64, of peer: NodeID, now: UInt64) {
    presence.discount(duration, of: peer, now: now)
  }

  /// The next peer that has just timed out. Each timeout is returned once.
  func nextTimedOut(now: UInt64) -> NodeID? {
    guard let peer = presence.nextSilent(now: now) else { return nil }
    silent.insert(peer)
    missing.add(peer, now: now)
    return peer
  }

  /// The peers that have been unreachable long enough to be logged. Each is returned once.
  func missingToReport(now: UInt64) -> [NodeID] { missing.dueForLog(now: now) }
}
