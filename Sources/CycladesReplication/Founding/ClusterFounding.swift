import CycladesPaxos
import CycladesTransport
import Logging

/// What `ClusterFounding` needs of its host.
protocol FoundingHost: AnyObject {
  /// In nanoseconds.
  var now: UInt64 { get }
  /// Changes when a replica promises or accepts anything.
  var votingProgress: UInt64 { get }
  /// Whether the cluster has an origin or added groups, which shows that it was founded.
  var isEstablished: Bool { get }
  func store(_ founders: FounderFolders)
  /// Sets `Identity.awaitsFounding` for the next write of the superblock.
  func note(awaitsFounding: Bool)
  /// When a handshake with a running peer has last failed.
  func lastRejection(by peer: NodeID) -> UInt64?
  /// Leaves the groups that this node was about to found.
  func joinRunningCluster()
  /// Lets the replicas exchange messages with a connected peer; `nil` stands for all.
  func admit(_ peer: NodeID?)
  /// Closes a peer's connections, so that its next hello is refused.
  func disconnect(_ peer: NodeID)
  /// Sends a heartbeat to every connected peer.
  func sendIntroductions()
}

/// Decides when a host's replicas may vote, and with which peers: not before the `FoundingWait` has
/// ended, and only with peers of the same `ClusterIdentity`.
final class ClusterFounding {
  private unowned let host: any FoundingHost
  private let identity: ClusterIdentity
  private var wait: FoundingWait?
  private let progressAtStart: UInt64
  private let cluster: String
  /// Only the node's first host explains the wait.
  private let logger: Logger?

  /// Create it once the replicas are recovered, before any of them runs.
  ///
  /// - Parameter isBlank: Whether the folder has no promise or entry.
  init(
    _ configuration: HostConfiguration, stored: Identity, isBlank: Bool, host: any FoundingHost,
    logger: Logger, now: UInt64
  ) {
    let founders = configuration.recordedFounders
    // A folder that a backup has filled is not blank, but cannot have voted before it met a peer. One
    // that a recovery has rewritten goes on without its founders.
    let isRecovered = !stored.declaredLost.isEmpty || !stored.epochs.all.isEmpty
    let hasMetPeers = !stored.peers.isEmpty || !stored.declaredLost.isEmpty
    let hasVoted =
      !isBlank && (founders.count == 1 || hasMetPeers) && (isRecovered || !stored.awaitsFounding)
    self.host = host
    self.logger = configuration.share.index == 0 ? logger : nil
    identity = ClusterIdentity(
      stored, founders: founders, hasVoted: hasVoted, isJoining: configuration.isJoining,
      hostName: configuration.peers[configuration.node]?.hostName ?? "")
    progressAtStart = host.votingProgress
    cluster = configuration.cluster
    if hasVoted || configuration.isJoining { return }
    wait = FoundingWait(
      for: Set(configuration.groups.lazy.flatMap(\.members)).subtracting([configuration.node])
        .sorted(),
      lasting: configuration.foundingWait?.nanosecondsClamped, mayFound: configuration.mayFound,
      now: now)
  }

  /// The record that the superblock must have before the first promise.
  var founders: FounderFolders { identity.own.founders }

  /// Whether the replicas may not vote yet.
  var isWaiting: Bool { wait != nil }

  /// For whom the replicas wait, and the way on; `nil` if they may vote.
  var waitExplanation: String? { wait?.reason(now: host.now)?.explanation }

  /// Whether only a peer's hellos and heartbeats may be handled.
  func ignores(_ peer: NodeID) -> Bool { identity.ignores(peer) }

  func start() {
    if identity.own.hasVoted { return }
    host.note(awaitsFounding: true)
    if identity.hasLostFolder { join() }
    tick()
  }

  /// Notices the first vote and the end of the wait. Call it at every heartbeat.
  func tick() {
    if identity.own.hasVoted { return }
    if host.votingProgress != progressAtStart {
      updateIdentity { $0.noteVote() }
      return endWait()
    }
    if host.isEstablished { return endWait() }
    guard let absent = wait?.absent else { return }
    for founder in absent {
      if let time = host.lastRejection(by: founder) { wait?.noteRejection(by: founder, at: time) }
    }
    guard wait?.reason(now: host.now) != nil else { return endWait() }
    if let reason = wait?.reasonToReport(now: host.now) { report(reason) }
  }

  /// Lets the replicas vote.
  func endWait() {
    host.note(awaitsFounding: false)
    if wait.take() != nil { host.admit(nil) }
  }

  private func join() {
    wait?.noteLostFolder()
    host.joinRunningCluster()
  }

  // MARK: Peers

  /// Why a peer's folder is refused, if it is.
  ///
  /// - Parameter isRefusing: Whether the peer has refused this node for the same reason.
  func refusal(of peer: NodeID, incarnation: UInt64, isRefusing: Bool) -> String? {
    let founder = identity.conflict(with: peer, incarnation: incarnation)
    guard founder != nil || isRefusing else { return nil }
    let cause = founder.map { ", after node \($0) had lost its data folder" } ?? ""
    return "node \(peer) belongs to another cluster: \"\(cluster)\" was founded twice"
      + "\(cause). Both have kept their data. Stop the nodes of the one that is not needed; recover "
      + "the other if it has no majority, and let them join it with empty folders"
  }

  /// Records an accepted hello.
  func met(_ process: PeerIdentity) { identity.met(process) }

  /// Records that a peer runs a cluster with other founders or settings.
  func noteRival(_ peer: NodeID) { wait?.noteRival(peer) }

  func linkOpened(to peer: NodeID) { identity.linkOpened(to: peer) }

  func forget(_ peer: NodeID) { identity.forget(peer) }

  /// The introduction, unless the peer's link has carried it. The caller must send it.
  func takeIntroduction(for peer: NodeID) -> Introduction? { identity.takeIntroduction(for: peer) }

  /// Handles the introduction from one of a peer's reactors.
  ///
  /// - Parameter isMember: Whether a group here has decided on the peer's folder.
  func hear(_ other: Introduction, from peer: NodeID, reactor: UInt64, isMember: Bool) {
    tick()
    let wasIgnored = identity.ignores(peer)
    updateIdentity { $0.hear(other, from: peer, reactor: reactor, isVouchedFor: isMember) }
    // Not at its hello, which does not say what a founder knows of this node's folder. One introduction
    // can also settle the conflict with another.
    for founder in wait?.absent ?? [] where identity.agrees(with: founder) { wait?.heard(founder) }
    if identity.ignores(peer) { return }
    if other.hasVoted { endWait() } else { tick() }
    if wasIgnored { host.admit(peer) }
  }

  /// - Parameter change: Returns the newly refused peers.
  private func updateIdentity(_ change: (ClusterIdentity) -> [NodeID]) {
    let (before, hadLostFolder) = (identity.own, identity.hasLostFolder)
    for peer in change(identity) { host.disconnect(peer) }
    if identity.own == before { return }
    if founders != before.founders { host.store(founders) }
    if identity.hasLostFolder, !hadLostFolder { join() }
    // At once, so that it precedes all messages that rely on it.
    host.sendIntroductions()
  }

  private func report(_ reason: FoundingWait.Reason) {
    let level: Logger.Level =
      switch reason {
      case .rival, .rejected: .error
      case .absent, .forbidden, .lostFolder: .notice
      }
    logger?.log(level: level, "the data folder is empty; \(reason.explanation)")
  }
}
