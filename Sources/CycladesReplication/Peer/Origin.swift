import CycladesPaxos

/// The cluster ID in a hello; see `ReplicaHost+Origin.swift`.
enum Origin {
  /// The node has no origin yet. A build before the first release sends 0.
  static let none: UInt64 = 1

  /// Whether a foreign node may send this kind of frame: only those of followers and requesters.
  static func isAllowedFromForeignNode(_ kind: WireHeader.Kind) -> Bool {
    switch kind {
    case .hello, .pulse, .notice, .request, .query, .canvassReply, .promise, .reject, .accepted,
      .heartbeatReply, .fetch, .readIndex, .auditReply, .snapshotPull:
      true
    default: false
    }
  }
}
