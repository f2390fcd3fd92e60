import CycladesPaxos

/// Keeps a founder with a blank folder from voting until it has met all founders, or has waited long
/// enough. One that is late may have the cluster's data. Times are in nanoseconds.
struct FoundingWait {
  enum Reason: Equatable {
    /// These founders have not been met.
    case absent([NodeID])
    /// This founder has data of a cluster with other founders or settings.
    case rival(NodeID)
    /// The node may only join.
    case forbidden
  }

  private var absent: [NodeID]
  private var rivals: Set<NodeID> = []
  private let deadline: UInt64
  private let mayFound: Bool
  private var reportAt: UInt64

  /// Founders that start together need no explanation.
  private static let reportDelay: UInt64 = 2_000_000_000
  private static let reportInterval: UInt64 = 30_000_000_000

  init(for others: [NodeID], lasting duration: UInt64, mayFound: Bool, now: UInt64) {
    absent = others
    deadline = now + duration
    self.mayFound = mayFound
    reportAt = now + Self.reportDelay
  }

  mutating func met(_ founder: NodeID) {
    absent.removeAll { $0 == founder }
    rivals.remove(founder)
  }

  mutating func noteRival(_ node: NodeID) {
    if absent.contains(node) { rivals.insert(node) }
  }

  /// Why the node still waits; `nil` if it may found the cluster.
  func reason(now: UInt64) -> Reason? {
    guard mayFound else { return .forbidden }
    if let rival = rivals.min() { return .rival(rival) }
    return absent.isEmpty || now >= deadline ? nil : .absent(absent)
  }

  /// The reason, when it is time to log it.
  mutating func reasonToReport(now: UInt64) -> Reason? {
    guard now >= reportAt else { return nil }
    reportAt = now + Self.reportInterval
    return reason(now: now)
  }
}
