import CycladesPaxos
import CycladesTransport

/// Keeps a founder with a blank folder from voting until it has heard from every other founder, because
/// any of them may have the cluster's data. Times are in nanoseconds.
///
/// Only a founder's own word to this process counts. What a third node or an earlier run knows of it
/// may predate the cluster that it has founded since.
struct FoundingWait {
  enum Reason: Equatable {
    /// These founders have not been heard from.
    case absent([NodeID])
    /// This founder has data of a cluster with other founders or settings.
    case rival(NodeID)
    /// This founder is running, but the handshake with it fails.
    case rejected(by: NodeID)
    /// The node may only join.
    case forbidden
    /// The node has had another folder, with which it may have voted.
    case lostFolder
  }

  private(set) var absent: [NodeID]
  private var rivals: Set<NodeID> = []
  /// When the last rejection by each founder expires.
  private var rejections: [NodeID: UInt64] = [:]
  /// When a majority suffices, if ever.
  private let deadline: UInt64?
  /// What no founder's answer can lift.
  private var ban: Reason?
  private var reportAt: UInt64

  /// A rejection counts for this long, because a reset may hide the next TLS alert.
  static let rejectionLifetime = Duration.seconds(2)
  static let advice =
    "start them. If the cluster has run before, mount this node's volume. To found a new cluster "
    + "without them, set --founding-wait, CYCLADES_FOUNDING_WAIT or `foundingWait`"
  /// Founders that start together need no explanation.
  private static let reportDelay: UInt64 = 2_000_000_000
  private static let reportInterval: UInt64 = 30_000_000_000

  init(for others: [NodeID], lasting duration: UInt64?, mayFound: Bool, now: UInt64) {
    absent = others
    deadline = duration.map { now + min($0, .max - now) }
    ban = mayFound ? nil : .forbidden
    reportAt = now + Self.reportDelay
  }

  mutating func heard(_ founder: NodeID) {
    absent.removeAll { $0 == founder }
    rivals.remove(founder)
    rejections[founder] = nil
  }

  mutating func noteRival(_ node: NodeID) {
    if absent.contains(node) { rivals.insert(node) }
  }

  mutating func noteRejection(by node: NodeID, at time: UInt64) {
    if absent.contains(node) { rejections[node] = time + Self.rejectionLifetime.nanosecondsClamped }
  }

  mutating func noteLostFolder() { ban = .lostFolder }

  /// Why the node still waits; `nil` if it may found the cluster.
  func reason(now: UInt64) -> Reason? {
    if let ban { return ban }
    if let rival = rivals.min() { return .rival(rival) }
    if let peer = rejections.filter({ now < $1 }).keys.min() { return .rejected(by: peer) }
    return absent.isEmpty || now >= deadline ?? .max ? nil : .absent(absent)
  }

  /// The reason, when it is time to log it.
  mutating func reasonToReport(now: UInt64) -> Reason? {
    guard now >= reportAt else { return nil }
    reportAt = now + Self.reportInterval
    return reason(now: now)
  }
}

extension FoundingWait.Reason {
  /// For whom the node waits, and the way on.
  var explanation: String {
    switch self {
    case .absent(let founders):
      "waiting for the other founders, nodes \(founders): \(FoundingWait.advice)"
    case .rival(let founder):
      "waiting for node \(founder), which has the data of a cluster with other founders or settings: "
        + "start that node as before, and let this one join it with an empty data folder"
    case .rejected(let founder):
      "waiting for node \(founder), with which the handshake fails: check the cluster's name and "
        + "settings, and the secret or the certificates, on both nodes"
    case .forbidden: "waiting for a node of the existing cluster"
    case .lostFolder:
      "waiting for a node of the existing cluster, because this founder has had another folder: "
        + "mount that one, or start the other nodes. If the cluster has never served, stop all "
        + "founders and empty their data folders"
    }
  }
}
