import ArgumentParser
import CycladesStatus

/// Refuses membership changes that would silently reduce the number of replicas.
struct ReplicaCountGuard: ParsableArguments {
  @Flag(help: "Proceed even if shards end up with fewer replicas.")
  var fewerCopies = false

  /// Throws if the change must not be made.
  ///
  /// - Parameters:
  ///   - now: The current placement plan.
  ///   - next: The plan after the change.
  ///   - emptied: The node that the change is meant to empty.
  func check(_ now: StatusReport, _ next: StatusReport, emptying emptied: UInt32?) throws {
    if let emptied, let problem = next.problem(emptying: [emptied]) {
      throw CommandFailure(problem)
    }
    guard !fewerCopies, let loss = next.loss(since: now) else { return }
    throw CommandFailure("\(loss). Add a node first, or override with --fewer-copies")
  }
}

extension StatusReport {
  /// Explains why this plan can never empty `nodes`; `nil` if it can.
  func problem(emptying nodes: [UInt32]) -> String? {
    let stuck = nodes.filter { id in shards.contains { $0.planned?.contains(id) == true } }
    guard !stuck.isEmpty else { return nil }
    let names = stuck.map(String.init).joined(separator: ", ")
    return "no other node can take the replicas of node \(names). Add a node first"
  }

  /// Describes the redundancy lost relative to an earlier plan; `nil` if the lowest replica count
  /// does not drop.
  func loss(since before: StatusReport) -> String? {
    func copies(_ report: StatusReport) -> Int {
      report.shards.map { ($0.planned ?? $0.members).count }.min() ?? 0
    }
    let (old, new) = (copies(before), copies(self))
    guard new < old else { return nil }
    return "shards would have \(new) instead of \(old) replicas, "
      + (new > 1
        ? "and writes would stop if one more node failed"
        : "and losing one disk would lose their data")
  }
}
