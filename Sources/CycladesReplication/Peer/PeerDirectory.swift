import CycladesPaxos
import CycladesTransport

/// Everything that a host knows about its peers in memory: connections, addresses, the content of
/// their handshakes, and which of them are alive.
///
/// The directory only keeps the state. The host decides what follows from it, and keeps the durable
/// part (incarnations and boot records) in the superblock.
final class PeerDirectory {
  /// The state of a peer that no per-message path reads.
  private struct Details {
    var addresses = PeerAddresses()
    var announcement: [UInt8]?
    var duplicate: Duplicate?
  }

  /// A second process that claimed a peer's node ID while the first seemed to be alive.
  private struct Duplicate {
    var bootNumber: UInt32
    var firstSeenAt: UInt64
    /// The last heartbeat of the first process.
    var originalHeardAt: UInt64
  }

  private unowned let host: any PeerHost
  private let listener: PeerListener
  private var links = NodeTable<PeerLink>()
  private var details: [NodeID: Details] = [:]
  private var handshakes = PeerHandshakes()
  private var origins: [NodeID: UInt64] = [:]
  private var foreign: Set<NodeID> = []
  /// The failure detector that all quiet groups share.
  private var presence: Presence
  /// Peers that have timed out since they were last heard.
  private var silent: Set<NodeID> = []
  private var missing = MissingPeers()
  private var transfers: TransferProgress
  private let ownAddress: SocketAddress?
  private var heartbeatAt: UInt64 = 0
  private(set) var heartbeatCount: UInt64 = 0
  /// The peers whose last heartbeat from this host was a slow one.
  var slowPeers: Set<NodeID> = []

  /// - Parameter ownAddress: The address at which peers reach this node.
  init(timing: Timing, ownAddress: SocketAddress?, host: any PeerHost) {
    self.host = host
    self.ownAddress = ownAddress
    listener = PeerListener(host: host)
    presence = Presence(timing)
    transfers = TransferProgress(timeout: timing.electionTimeout)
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
    let link = PeerLink(peer, address, ownAddress: ownAddress, host: host) { [unowned self] in
      self[addressesOf: peer]
    }
    links[peer] = link
    link.dial()
  }

  /// Has every link ping its peer, and replace a connection that is dead.
  func checkLinks(isStalled: (NodeID) -> Bool) {
    for peer in ids {
      let evidence = PeerLink.Evidence(
        isSilent: silent.contains(peer), isStalled: isStalled(peer),
        isDistant: slowPeers.contains(peer))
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
      setOrigin(nil, of: peer, isForeign: false)
      silent.remove(peer)
      slowPeers.remove(peer)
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

  func noteTransfer(from peer: NodeID, now: UInt64) { transfers.noteFrame(from: peer, now: now) }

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

  /// Records an accepted hello at `now`, in nanoseconds.
  func noteHello(of peer: PeerIdentity, _ compatibility: Compatibility, now: UInt64) {
    handshakes.note(
      peer.node, peer.incarnation, bootNumber: peer.bootNumber, compatibility, now: now)
  }

  func setAnnouncement(_ announcement: [UInt8], of peer: NodeID) {
    details[peer, default: Details()].announcement = announcement
  }

  /// The data folder of a peer's last handshake; 0 before the first.
  func incarnation(of peer: NodeID) -> UInt64 { handshakes.incarnation(peer) }

  /// A peer's versions; `nil` before its first handshake.
  func compatibility(of peer: NodeID) -> Compatibility? { handshakes.compatibility(peer) }

  /// Whether the peer's last handshake had this folder and boot number.
  func isCurrent(_ peer: PeerIdentity) -> Bool { handshakes.isCurrent(peer) }

  /// The incarnation of the folder that has replaced a member's decided one, once it is stable.
  func replacementFolder(of member: Member, now: UInt64) -> UInt64? {
    handshakes.replacement(of: member, now: now)
  }

  // MARK: Origins

  /// The cluster origin in each peer's hello; `Origin.none` if the peer has none yet.
  var allOrigins: [NodeID: UInt64] { origins }

  func origin(of peer: NodeID) -> UInt64? { origins[peer] }

  /// Forgets the origin of a peer that has come back with another folder.
  func forgetOrigin(of peer: NodeID) { origins[peer] = nil }

  /// Records a peer's origin. A foreign peer may follow and send requests, but not lead.
  func setOrigin(_ origin: UInt64?, of peer: NodeID, isForeign: Bool) {
    origins[peer] = origin
    if isForeign { foreign.insert(peer) } else { foreign.remove(peer) }
  }

  func isForeign(_ peer: NodeID) -> Bool { !foreign.isEmpty && foreign.contains(peer) }

  // MARK: Duplicate processes

  /// Records that another process claims a live peer's node ID. Returns for how long, in
  /// nanoseconds, the original has kept sending heartbeats since that process first appeared.
  func noteDuplicate(of peer: NodeID, bootNumber: UInt32, now: UInt64) -> UInt64 {
    if let known = details[peer]?.duplicate, known.bootNumber == bootNumber {
      return known.originalHeardAt - known.firstSeenAt
    }
    details[peer, default: Details()].duplicate = Duplicate(
      bootNumber: bootNumber, firstSeenAt: now, originalHeardAt: now)
    return 0
  }

  func forgetDuplicate(of peer: NodeID) { details[peer]?.duplicate = nil }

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

  /// The peers to send a heartbeat to, once per `interval`; `nil` in between.
  func heartbeatsDue(now: UInt64, interval: UInt64) -> [NodeID]? {
    guard now >= heartbeatAt else { return nil }
    heartbeatAt = now + interval
    heartbeatCount += 1
    return ids
  }

  /// Records a heartbeat as evidence that a duplicate's original is still running.
  func noteHeartbeat(from peer: NodeID, now: UInt64) {
    // Reading a dictionary is much cheaper than opening it for a change.
    if details[peer]?.duplicate != nil { details[peer]?.duplicate?.originalHeardAt = now }
  }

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

  /// Starts a peer's timeout only at a later time.
  func expect(_ peer: NodeID, at time: UInt64) { _ = presence.hear(peer, now: time) }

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
