package import CycladesPaxos

/// How a node with a blank data folder starts.
package struct FoundingStart: Equatable, Sendable {
  package var founders: [NodeID]
  /// Whether the node is new or has lost its folder, and must wait for the cluster's state.
  package var isJoining = false
  /// What the peer that named the founders has announced.
  package var announcement: ReplicaAnnouncement?
}

/// Decides from its peers' answers whether a node with a blank data folder starts as a founder, joins,
/// waits or gives up. It has no clock, socket or file.
///
/// To start as a founder is not yet to found: such a node opens its folder and answers its peers, but
/// does not vote until it has heard from all founders. See `FoundingWait`.
struct FoundingRule: Sendable {
  /// Where the node's founders come from.
  enum Mode: Equatable {
    /// From its configuration, like all its settings. A running cluster must have the same.
    case configured
    /// From a running cluster, or else from the first founder, so that all nodes can have one
    /// configuration.
    case automatic
    /// From a running cluster, which must answer within the timeout.
    case joining(timeout: Duration)
  }

  enum Answer {
    case told(Founding)
    /// The peer is running, but does not accept this node's cluster name or credentials. It may have
    /// the cluster's data.
    case rejected(reason: String)
    /// The peer is down or unreachable, or its name does not resolve.
    case absent(reason: String)
  }

  /// Why a node does not start.
  enum Obstacle: Equatable {
    case rejected(by: NodeID)
    /// This peer runs the cluster with other founders or shards.
    case otherSettings(of: NodeID)
    /// This peer began with another backup.
    case otherSource(reason: String)
    /// This founder does not list the node among its own.
    case unlisted(by: NodeID)
    /// The node may only join, and no peer runs the cluster.
    case noCluster
    /// These founders with lower IDs have not started. None while the first looks for a cluster.
    case earlierFounders([NodeID])
  }

  enum Verdict: Equatable {
    case start(FoundingStart)
    case wait(Obstacle)
    case refuse(Obstacle)
  }

  /// Its founders are those that a new cluster would have.
  let host: HostConfiguration
  let mode: Mode
  /// Of the blank data folder; 0 if there is none yet.
  let incarnation: UInt64

  /// How long the first automatic founder looks for a cluster. Members redial four times meanwhile.
  static let searchTime = Duration.seconds(2)
  /// How long a founder that may not found looks for its cluster, unless a founding wait is set.
  static let existingClusterTimeout = Duration.seconds(15)

  var founders: [NodeID] { Set(host.founders ?? host.groups.flatMap(\.members)).sorted() }

  /// - Parameter elapsed: The time since the node first asked.
  func verdict(on answers: [NodeID: Answer], after elapsed: Duration) -> Verdict {
    let told = answers.compactMapValues(\.founding)
    let running = told.filter(\.value.isRunning)
    if let verdict = join(running) { return verdict }
    if case .joining(let timeout) = mode {
      return elapsed < timeout && !answers.isEmpty ? .wait(.noCluster) : .refuse(.noCluster)
    }
    // An automatic node outlasts a peer's wrong settings, because nobody watches its start.
    let stop = mode == .automatic ? Verdict.wait : Verdict.refuse
    if let peer = running.keys.min() { return stop(.otherSettings(of: peer)) }
    if let peer = answers.filter(\.value.isRejection).keys.min() {
      return stop(.rejected(by: peer))
    }
    if host.isJoining { return .wait(.noCluster) }
    guard host.mayFound else {
      let hasWaited = elapsed >= host.foundingWait ?? Self.existingClusterTimeout
      return hasWaited && founders.contains(host.node) ? .refuse(.noCluster) : .wait(.noCluster)
    }
    if mode == .automatic { return followFirstFounder(told, after: elapsed) }
    if let peer = host.founderThatOmitsNode({ told[$0]?.replica }) {
      return .refuse(.unlisted(by: peer))
    }
    return .start(FoundingStart(founders: founders))
  }

  /// The verdict beside a running cluster; `nil` if no peer runs one that this node fits.
  private func join(_ running: [NodeID: Founding]) -> Verdict? {
    let ordered = running.sorted { $0.key < $1.key }
    if mode == .configured {
      let placement = DataFolder.placement(of: host.groups)
      let same = ordered.filter {
        $1.placement == placement && host.mayShareState(with: $1.initialState)
      }
      if same.isEmpty { return nil }
      let isJoining = hasLostFolder(founders: founders, running: same)
      for (peer, other) in same where !isJoining {
        if let reason = host.foundingSource.conflict(of: host.node, with: other.source, of: peer) {
          return .refuse(.otherSource(reason: reason))
        }
      }
      return .start(FoundingStart(founders: founders, isJoining: isJoining))
    }
    let apps = ordered.filter { $1.replica != nil }
    guard let (_, peer) = apps.first(where: \.value.isEstablished) ?? apps.first,
      let founders = peer.replica?.founders
    else { return nil }
    let isLateFounder =
      mode == .automatic && !host.isJoining && founders.contains(host.node) && founders.count > 1
      && !hasLostFolder(founders: founders, running: apps.filter { $1.placement == peer.placement })
    return .start(
      FoundingStart(founders: founders, isJoining: !isLateFounder, announcement: peer.replica))
  }

  /// Whether this founder has had another folder. One that is merely late must not join, because
  /// groups may need its vote to begin.
  private func hasLostFolder(founders: [NodeID], running: [(key: NodeID, value: Founding)]) -> Bool
  {
    running.contains { _, peer in
      if peer.isEstablished { return true }
      if let recorded = peer.recordedFolder { return recorded != 0 && recorded != incarnation }
      // A member's own hello does not tell, so assume it if empty nodes could be a majority.
      return 2 * Set(founders).subtracting(running.map(\.key)).count > founders.count
    }
  }

  /// Automatic founders start in the order of their IDs, and take the first one's list, because their
  /// own may have grown since the cluster was founded.
  private func followFirstFounder(_ told: [NodeID: Founding], after elapsed: Duration) -> Verdict {
    let announcement = founders.first.flatMap { told[$0]?.replica }
    let founders = announcement?.founders ?? founders
    guard founders.contains(host.node) else { return .wait(.noCluster) }
    let missing = founders.filter { $0 < host.node && told[$0]?.replica?.founders != founders }
    let hasSearched = announcement != nil || elapsed >= Self.searchTime
    let hasWaited = host.foundingWait.map { elapsed >= $0 } ?? false
    guard hasSearched, missing.isEmpty || hasWaited else { return .wait(.earlierFounders(missing)) }
    return .start(FoundingStart(founders: founders, announcement: announcement))
  }
}

extension FoundingRule.Answer {
  var founding: Founding? {
    if case .told(let founding) = self { founding } else { nil }
  }

  var isRejection: Bool {
    if case .rejected = self { true } else { false }
  }
}
