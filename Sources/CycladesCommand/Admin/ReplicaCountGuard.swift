import ArgumentParser
import CycladesServer

/// Refuses membership changes that would silently reduce the number of replicas.
struct ReplicaCountGuard: ParsableArguments {
  @Flag(help: "Do it although shards have fewer copies from then on.")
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
    throw CommandFailure("\(loss): add a node first, or insist with --fewer-copies")
  }
}

extension StatusReport {
  /// Explains why this plan can never empty `nodes`; `nil` if it can.
  func problem(emptying nodes: [UInt32]) -> String? {
    let stuck = nodes.filter { id in shards.contains { $0.planned?.contains(id) == true } }
    guard !stuck.isEmpty else { return nil }
    let names = stuck.map(String.init).joined(separator: ", ")
    return "no other node can take what node \(names) holds: add one first"
  }

  /// Describes the redundancy lost relative to an earlier plan; `nil` if the lowest replica count
  /// does not drop.
  func loss(since before: StatusReport) -> String? {
    func copies(_ report: StatusReport) -> Int {
      report.shards.map { ($0.planned ?? $0.members).count }.min() ?? 0
    }
    let (old, new) = (copies(before), copies(self))
    guard new < old else { return nil }
    return "there would be \(new) instead of \(old) copies of each shard, "
      + (new > 1
        ? "and writes would stop when one more node fails"
        : "and all would be lost with the disk of that node")
  }
}
