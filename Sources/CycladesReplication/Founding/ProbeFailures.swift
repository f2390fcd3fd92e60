import CycladesPaxos
import CycladesTransport
import Logging

/// The failures of a `FoundingProbe` that an operator has to mend, collected from its thread.
final class ProbeFailures: Sendable {
  private struct Problem {
    var text: String
    var isOtherCluster = false
  }

  private let problems = Lock<[NodeID: Problem]>([:])

  @Sendable func note(_ peer: NodeID, _ failure: FoundingProbe.Failure) {
    let problem: Problem
    switch failure {
    case .otherCluster:
      problem = Problem(
        text: "\(failure); check the cluster's name and the peer's address", isOtherCluster: true)
    case .unresolved: problem = Problem(text: "\(failure); it is tried again")
    case .closed:
      guard failure.isRejection else { return }
      problem = Problem(
        text: "\(failure); check that both certificates have a trusted issuer and, for an app, "
          + "the host of their node's configured address")
    }
    problems.withLock { $0[peer] = problem }
  }

  /// The peers that answer under another cluster name, in ascending order.
  var otherClusters: [NodeID] {
    problems.withLock { $0.filter(\.value.isOtherCluster).keys.sorted() }
  }

  func log(except answers: [NodeID: Founding], to logger: Logger) {
    for (peer, problem) in problems.withLock({ $0 }).sorted(by: { $0.key < $1.key })
    where answers[peer] == nil {
      logger.warning(
        "cannot ask a peer whether the cluster exists",
        metadata: ["peer": "\(peer)", "reason": "\(problem.text)"])
    }
  }
}
