import CycladesPaxos
import CycladesTransport
import Logging

/// Makes this host's hellos, and refuses a peer whose cluster, configuration, version or data folder
/// does not fit.
final class Handshake {
  /// An accepted hello.
  struct Acceptance {
    var peer: PeerIdentity
    /// Whether the peer's address, folder, boot ID, origin or required version is new.
    var hasChanged: Bool
  }

  let origin: ClusterOrigin
  let bootIDs: BootIDs
  let incarnations: Incarnations
  let versions: PeerVersions
  private(set) var refusedCount: UInt64 = 0
  private let context: HandshakeContext
  private var hellos: [NodeID: PeerHello] = [:]

  init(_ context: HandshakeContext) {
    self.context = context
    incarnations = Incarnations(context)
    origin = ClusterOrigin(context, incarnations)
    bootIDs = BootIDs(context)
    versions = PeerVersions(context)
  }

  private var configuration: HostConfiguration { context.configuration }

  /// This host's hello, which tells a refused peer the reason, and answers a probe.
  func hello(refusing refusal: PeerRefusal? = nil) -> PeerHello {
    let identity = context.folder.identity
    var hello = PeerHello(
      sender: context.node,
      address: "\(configuration.peers[context.node] ?? configuration.peerListen)",
      bootID: bootIDs.own, share: configuration.share, compatibility: versions.own,
      placement: identity.placement, initialState: configuration.initialState,
      lease: configuration.lease, origin: identity.origin, source: identity.source,
      conflict: refusal?.conflict)
    context.host.describeApp(in: &hello)
    if let prober = refusal?.prober {
      hello.hasEntries = context.host.heldReplicas.contains { $0.core.last > 0 }
      hello.recordedFolder = identity.peers[prober] ?? 0
    }
    return hello
  }

  /// The last hello that was accepted from a peer.
  func lastHello(of peer: NodeID) -> PeerHello? { hellos[peer] }

  /// Handles a heartbeat of a release before 0.5.0.
  func refuseAsOutdated(_ peer: NodeID) {
    // A sibling may pass on the last heartbeat of a process that has been upgraded since.
    guard let hello = hellos[peer], hello.format == .legacy else { return }
    versions.refuseAsOutdated(PeerIdentity(hello))
  }

  func forget(_ peer: NodeID) {
    hellos[peer] = nil
    origin.forget(peer)
    bootIDs.forget(peer)
    incarnations.forget(peer)
    versions.forget(peer)
  }

  func decode(_ frame: RawSpan) -> Result<PeerHello, PeerRefusal> {
    let reason: String
    do {
      return .success(
        try PeerHello(
          decoding: frame, cluster: configuration.clusterHash,
          newestFormat: configuration.newestHelloFormat))
    } catch .unverified(let fault) {
      reason =
        "the handshake is not from cluster \"\(configuration.cluster)\" (\(fault)): check "
        + "the cluster name and the peer address"
    } catch {
      reason = Self.malformed
    }
    refusedCount += 1
    return .failure(PeerRefusal(reason: reason))
  }

  private static let malformed = "the first frame is not a valid handshake"

  /// Validates a hello, and records what it says.
  ///
  /// - Parameter isVouchedFor: Whether another host of this node has accepted it.
  func accept(_ hello: PeerHello, isVouchedFor: Bool = false) -> Result<Acceptance, PeerRefusal> {
    let peer = hello.sender
    if hello.purpose == .probe {
      if hello.hasEntries { context.host.founding.noteRival(peer) }
      return .failure(PeerRefusal(reason: "node \(peer) has no data folder yet", prober: peer))
    }
    do throws(PeerRefusal) {
      try checkSettings(hello)
      try checkCluster(hello)
      try checkProcess(hello, isVouchedFor: isVouchedFor)
      guard let address = try? SocketAddress(parsing: hello.address) else {
        throw PeerRefusal(reason: Self.malformed)
      }
      return .success(record(hello, from: address))
    } catch {
      refusedCount += 1
      var refusal = error
      refusal.announcement = hello.announcement
      return .failure(refusal)
    }
  }

  private func checkSettings(_ hello: PeerHello) throws(PeerRefusal) {
    let (peer, identity) = (hello.sender, context.folder.identity)
    guard hello.purpose == .peer else { throw PeerRefusal(reason: Self.malformed) }
    guard peer != context.node else {
      throw PeerRefusal(reason: "another node also has ID \(peer): give each node its own ID")
    }
    guard !identity.declaredLost.contains(peer) else {
      throw PeerRefusal(
        reason: "node \(peer) was declared lost in a quorum recovery: it can rejoin with an empty "
          + "data folder and a new ID", conflict: .declaredLost)
    }
    guard hello.placement == identity.placement,
      configuration.mayShareState(with: hello.initialState)
    else {
      let other = Founding(hello)
      if other.isRunning { context.host.founding.noteRival(peer) }
      throw PeerRefusal(reason: mismatch(with: other, of: peer))
    }
    try versions.checkRelease(hello)
    if let reason = context.host.refusal(ofSourceIn: hello) { throw PeerRefusal(reason: reason) }
    guard hello.lease == configuration.lease else {
      throw PeerRefusal(
        reason: "node \(peer) has a different lease from this node: use the same lease on all nodes"
      )
    }
  }

  private func mismatch(with other: Founding, of peer: NodeID) -> String {
    if configuration.isOfReplica, let own = configuration.founders {
      return Founders.mismatch(own, of: context.node, other.replica?.founders, of: peer)
    }
    return configuration.explainMismatch?(peer, other)
      ?? "node \(peer) has different shards or founding members from this node: start both "
      + "with the same settings"
  }

  private func checkCluster(_ hello: PeerHello) throws(PeerRefusal) {
    try origin.check(hello)
    if let reason = context.host.founding.refusal(
      of: hello.sender, incarnation: hello.bootID.incarnation,
      isRefusing: hello.conflict == .otherCluster)
    {
      throw PeerRefusal(reason: reason, conflict: .otherCluster)
    }
    if let refusal = context.host.refusal(ofEpochsIn: hello) { throw refusal }
    try versions.check(hello)
  }

  private func checkProcess(_ hello: PeerHello, isVouchedFor: Bool) throws(PeerRefusal) {
    try bootIDs.check(hello, isVouchedFor: isVouchedFor)
    guard context.host.makeRoom(for: hello.sender) else {
      throw PeerRefusal(
        reason: "node \(hello.sender) is refused, because node \(context.node) has reached its "
          + "limit of \(PeerDirectory.peersMax) peers: stop nodes that are not members")
    }
  }

  private func record(_ hello: PeerHello, from address: SocketAddress) -> Acceptance {
    let (peer, process, directory) = (hello.sender, PeerIdentity(hello), context.directory)
    let isNewFolder = directory.incarnation(of: peer) != process.incarnation
    incarnations.note(process, isNew: isNewFolder)
    // Detect a move by the peer's previous hello. The configured address may be a proxy's.
    let before = exchange(&directory[addressesOf: peer].advertised, with: address)
    let hasMoved = before != nil && before != address
    if hasMoved {
      context.logger.notice(
        "peer changed its address", metadata: ["peer": "\(peer)", "to": "\(address)"])
    }
    let isNewProcess = bootIDs.note(hello.bootID, of: peer)
    // Another host of this node may already have forgotten a peer that was gone.
    let wasDeparting = directory.isDeparting(peer)
    directory.noteHello(of: process, announcing: hello.announcement, now: context.now)
    hellos[peer] = hello
    context.host.founding.met(process)
    let isNewVersion = versions.note(hello, isNewFolder: isNewFolder)
    let isNewOrigin = origin.note(hello.origin, of: peer, isNewFolder: isNewFolder)
    if directory.link(to: peer) == nil || hasMoved { context.host.connect(to: peer, at: address) }
    return Acceptance(
      peer: process,
      hasChanged: isNewFolder || hasMoved || isNewProcess || wasDeparting || isNewVersion
        || isNewOrigin)
  }
}
