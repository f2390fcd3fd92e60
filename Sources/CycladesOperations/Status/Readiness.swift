import Synchronization

/// Decides whether a node should get clients. `ClusterSurvey.restartObstacle` tells whether another node
/// may be stopped.
package final class Readiness: Sendable {
  /// Kubernetes goes on with a rollout once a restarted node is ready, so that waits for its catch-up.
  ///
  /// Checked only until it holds. While shards move, all nodes may be learners of some at once,
  /// and must not all lose their clients for that.
  private let hasVoted = Atomic(false)

  package init() {}

  /// Whether `obstacle` still needs the result of `ClusterSurvey.isVoting`.
  package var needsSurvey: Bool { !hasVoted.load(ordering: .relaxed) }

  package func record(isVoting: Bool) {
    if isVoting { hasVoted.store(true, ordering: .relaxed) }
  }

  /// Why the node is not ready; `nil` if it is.
  ///
  /// - Parameter hasQuorum: Whether any of its shards has. One that has none may have replicas on all
  ///   nodes that are left, which still serve the others.
  package func obstacle(hasQuorum: Bool, isDiskStalled: Bool) -> String? {
    if isDiskStalled { return "the disk is stalled" }
    guard hasQuorum else { return "no quorum" }
    return needsSurvey ? "the node is catching up, and does not vote in all its shards yet" : nil
  }
}
