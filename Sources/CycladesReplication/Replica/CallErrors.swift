import CycladesPaxos

// The wording of the errors that callers get.

extension ReplicationError {
  /// The error for calls to a replica that has stopped.
  package static func stopped(by failure: ReplicationError?) -> ReplicationError {
    ReplicationError(.notDone, "the replica has stopped" + (failure.map { ": \($0)" } ?? ""))
  }

  /// The error that ends a stream on a node that was removed.
  package static let removal = ReplicationError(.removed, RemovalTracker.explanation)

}

extension Refusal {
  package var explanation: String {
    switch self {
    case .noLeader: "no leader was reachable before the timeout"
    case .overloaded: "too many commands are pending; retry later"
    case .tooLarge: "the command exceeds limits.commandBytesMax"
    case .stopping: "the replica is stopping"
    case .noSuchGroup: "the group does not exist"
    }
  }
}

extension ReplicaHost {
  /// Says that no leader was reachable, and names a refused peer or a missing founder as the cause.
  var noLeaderExplanation: String {
    let refused = peerDirectory.ids.lazy.compactMap { self.refusal(of: $0)?.reason }.first
    return Refusal.noLeader.explanation
      + ((refused ?? founding.waitExplanation).map { "; \($0)" } ?? "")
  }
}
