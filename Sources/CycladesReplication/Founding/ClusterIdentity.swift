import CycladesPaxos

/// Keeps a host in one cluster, by comparing its `FounderFolders` with those of its peers.
///
/// | This node | The peer | If their records conflict |
/// |---|---|---|
/// | has voted | has voted | The peer is refused. |
/// | has voted | has not | The peer is ignored until it has taken this node's record. |
/// | has not | has voted | This node takes the peer's record. |
/// | has not | has not | Both keep a founder's earlier folder, once that founder admits the loss. |
///
/// It has no clock, socket or file. The host stores the record, and sends the introductions.
final class ClusterIdentity {
  /// What a peer's reactor has said last.
  private struct Claim {
    var introduction: Introduction
    var isVouchedFor: Bool
  }

  private struct Peer {
    var process: PeerIdentity
    var claims: [UInt64: Claim] = [:]
  }

  private let node: NodeID
  private let incarnation: UInt64
  private(set) var own: Introduction {
    didSet { if own != oldValue { informed = [] } }
  }
  private var peers: [NodeID: Peer] = [:]
  /// The peers whose links have carried `own`.
  private var informed: Set<NodeID> = []
  private var ignored: Set<NodeID> = []
  /// The folder of each peer that is refused, and the founder that the records disagree about.
  private var refused: [NodeID: (incarnation: UInt64, founder: NodeID)] = [:]

  /// - Parameters:
  ///   - stored: What the data folder says.
  ///   - founders: Those that the record covers.
  ///   - isJoining: Whether the node is known not to be a founder with its first folder.
  init(
    _ stored: Identity, founders: [NodeID], hasVoted: Bool, isJoining: Bool, hostName: String = ""
  ) {
    node = stored.node
    incarnation = stored.incarnation
    var record = stored.founderFolders
    if hasVoted, record.entries.isEmpty {
      for founder in founders {
        record.entries[founder] = (founder == node ? incarnation : stored.peers[founder]).map {
          FounderFolders.Entry(incarnation: $0, isInferred: true)
        }
      }
    } else if !hasVoted, !isJoining, founders.contains(node), record[node] == nil {
      record.entries[node] = FounderFolders.Entry(incarnation: incarnation)
    }
    own = Introduction(hasVoted: hasVoted, hostName: hostName, founders: record)
  }

  /// Whether this node is a founder that has had another folder, so that it must not found groups.
  var hasLostFolder: Bool { own.founders[node] ?? incarnation != incarnation }

  /// Whether only a peer's hellos and heartbeats may be handled.
  func ignores(_ peer: NodeID) -> Bool { !ignored.isEmpty && ignored.contains(peer) }

  /// Whether a peer's process has introduced itself, with a record that fits this node's.
  func agrees(with peer: NodeID) -> Bool { peers[peer]?.claims.isEmpty == false && !ignores(peer) }

  /// The founder because of which a peer with this folder is refused, if it is.
  func conflict(with peer: NodeID, incarnation: UInt64) -> NodeID? {
    refused[peer].flatMap { $0.incarnation == incarnation ? $0.founder : nil }
  }

  /// The introduction, unless the peer's link has carried it. The caller must send it.
  func takeIntroduction(for peer: NodeID) -> Introduction? {
    informed.insert(peer).inserted ? own : nil
  }

  func linkOpened(to peer: NodeID) { informed.remove(peer) }

  /// Records an accepted hello. What an earlier process of the peer has claimed no longer counts.
  func met(_ process: PeerIdentity) {
    guard peers[process.node]?.process != process else { return }
    peers[process.node] = Peer(process: process)
    ignored.remove(process.node)
    refused[process.node] = nil
  }

  func forget(_ peer: NodeID) {
    peers[peer] = nil
    informed.remove(peer)
    ignored.remove(peer)
  }

  /// Binds this node to its record. Returns the newly refused peers.
  func noteVote() -> [NodeID] {
    own.hasVoted = true
    return review(ignored)
  }

  /// Handles the introduction from one of a peer's reactors. Returns the newly refused peers.
  func hear(_ other: Introduction, from peer: NodeID, reactor: UInt64, isVouchedFor: Bool)
    -> [NodeID]
  {
    guard let process = peers[peer]?.process else { return [] }
    peers[peer]?.claims[reactor] = Claim(introduction: other, isVouchedFor: isVouchedFor)
    let hasGivenWay = !own.hasVoted && giveWay(to: other, of: process)
    return review(hasGivenWay ? Set(peers.keys) : ignored.union([peer]))
  }

  /// Replaces the entries that a peer knows better; false if there are none.
  private func giveWay(to other: Introduction, of peer: PeerIdentity) -> Bool {
    let differing = other.founders.entries.filter {
      own.founders[$0] ?? $1.incarnation != $1.incarnation
    }
    if differing.isEmpty { return false }
    var record = own.founders
    if other.hasVoted {
      record.entries = record.entries.filter { $0.key == node }
        .merging(other.founders.entries) { $1 }
    } else {
      for (founder, entry) in differing
      where founder == node && !hasLostFolder
        || founder == peer.node && entry.incarnation != peer.incarnation
      {
        record.entries[founder] = entry
      }
    }
    defer { own.founders = record }
    return record != own.founders
  }

  /// Merges the claims of some peers that fit, and returns the peers that are newly refused.
  private func review(_ nodes: Set<NodeID>) -> [NodeID] {
    var newlyRefused: [NodeID] = []
    for node in nodes.sorted() {
      guard let peer = peers[node], refused[node] == nil else { continue }
      ignored.remove(node)
      for (_, claim) in peer.claims.sorted(by: { $0.key < $1.key }) {
        let record = claim.introduction.founders
        guard let founder = own.founders.conflict(with: record, isVouchedFor: claim.isVouchedFor)
        else {
          own.founders.add(record)
          continue
        }
        ignored.insert(node)
        guard own.hasVoted, claim.introduction.hasVoted, refused[node] == nil else { continue }
        refused[node] = (peer.process.incarnation, founder)
        newlyRefused.append(node)
      }
    }
    return newlyRefused
  }
}

extension HostConfiguration {
  /// The founders that `FounderFolders` covers, in ascending order.
  var recordedFounders: [NodeID] {
    Array(Set(groups.lazy.flatMap(\.members)).sorted().prefix(FounderFolders.countMax))
  }
}
