/// A change of the cluster that is held up, and what it waits for.
///
/// Operations and causes are strings, so that a report of a later release can have others.
package struct Wait: Codable, Sendable, Equatable {
  enum Operation: String { case join, move, drain, copy, split, merge }

  enum Cause: String {
    /// The cluster map does not list the node yet.
    case map
    /// The nodes are unreachable or have no vote, and are needed for a majority.
    case quorum
    case election
    /// The nodes are to get a replica, and are unreachable.
    case unreachable
    /// No node can take the replicas of the nodes, which are draining.
    case capacity
    /// The nodes are receiving their replicas.
    case catchUp = "catch-up"
    /// The leader moves other shards first, or is about to take the next step.
    case turn
  }

  package let operation: String
  let cause: String
  /// The shards that wait, including spare ones.
  let shards: [UInt32]
  /// The nodes that the cause concerns.
  let nodes: [UInt32]
  /// Whether the change makes no progress until the cause is gone.
  package let isBlocked: Bool
  /// All of this in words, with what to do.
  package let text: String

  package var isCatchingUp: Bool { cause == Cause.catchUp.rawValue }
}

/// Picks the waits that are worth telling: each once, when it has lasted for a while.
package struct LastingWaits {
  /// Without the shards, which change as a move proceeds.
  private struct Key: Hashable {
    let operation, cause: String
    let nodes: [UInt32]
  }

  private var seen: [Key: (since: Duration, isTold: Bool)] = [:]

  private static let delay = Duration.seconds(3)

  package init() {}

  /// Takes the current waits at some time, and returns those to tell now.
  package mutating func update(_ waits: [Wait], at now: Duration) -> [Wait] {
    let before = seen
    seen = [:]
    return waits.filter { wait in
      let key = Key(operation: wait.operation, cause: wait.cause, nodes: wait.nodes)
      let (since, wasTold) = before[key] ?? (now, false)
      let isDue = now - since >= Self.delay
      seen[key] = (since, isDue)
      return isDue && !wasTold
    }
  }
}
