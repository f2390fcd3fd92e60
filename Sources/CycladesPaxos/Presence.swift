/// A failure detector: tracks which other nodes are alive, from node heartbeats that all groups
/// share.
///
/// A shell that lets groups quiesce keeps one. Times are in nanoseconds of the clock of `tick`.
package struct Presence {
  /// The nodes heard from recently, in the order in which they appeared.
  package private(set) var present: [NodeID] = []
  private var heardAt: [UInt64] = []
  private var askedAt: UInt64 = 0
  private let timeout: UInt64

  /// Makes a detector that knows no nodes. A node fails when it is silent for the election timeout.
  package init(_ timing: Timing) { timeout = timing.electionTimeout }

  /// Records a heartbeat. Returns true if the node was not present before.
  package mutating func hear(_ node: NodeID, now: UInt64) -> Bool {
    if let index = present.firstIndex(of: node) {
      heardAt[index] = now
      return false
    }
    present.append(node)
    heardAt.append(now)
    return true
  }

  /// Excludes time in which a node could not be heard from its timeout.
  package mutating func discount(_ duration: UInt64, of node: NodeID, now: UInt64) {
    guard let index = present.firstIndex(of: node) else { return }
    heardAt[index] = min(max(now, heardAt[index]), heardAt[index] + duration)
  }

  /// Removes and returns a node that has timed out; nil when there are no more.
  package mutating func nextSilent(now: UInt64) -> NodeID? {
    // If this process was itself paused, it could not hear anyone: restart all timeouts.
    if now - min(now, askedAt) >= timeout {
      for index in heardAt.indices { heardAt[index] = max(now, heardAt[index]) }
    }
    askedAt = now
    guard let index = heardAt.firstIndex(where: { now - min(now, $0) >= timeout }) else {
      return nil
    }
    heardAt.remove(at: index)
    return present.remove(at: index)
  }
}
