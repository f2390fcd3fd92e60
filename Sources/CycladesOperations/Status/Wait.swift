package typealias Wait = StatusReport.Wait

extension StatusReport {
  /// A change of the cluster that is held up, and what it waits for.
  ///
  /// Operations and causes are strings, so that a report of a later release can have others.
  public struct Wait: Codable, Sendable, Equatable {
    enum Operation: String { case join, move, drain, copy, split, merge, upgrade }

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
      /// The nodes run an older release of the app, or are unreachable.
      case release
    }

    /// What waits: `join`, `move`, `drain`, `copy`, `split`, `merge` or `upgrade`.
    public let operation: String
    /// For what: `map`, `quorum`, `election`, `unreachable`, `capacity`, `catch-up`, `turn` or
    /// `release`.
    public let cause: String
    /// The shards that wait, including spare ones.
    public let shards: [UInt32]
    /// The nodes that the cause concerns.
    public let nodes: [UInt32]
    /// Whether the change makes no progress until the cause is gone.
    public let isBlocked: Bool
    /// All of this in words, with what to do.
    public let text: String

    package var isCatchingUp: Bool { cause == Cause.catchUp.rawValue }
  }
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
