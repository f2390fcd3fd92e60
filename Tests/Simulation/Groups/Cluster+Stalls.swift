import CycladesPaxos

// The shell's part in stalls: a node that runs a long command handles no events, but its watchdog
// reports the time to the others.

extension Cluster {
  private static let reportInterval: UInt64 = 50_000_000

  /// Keeps a node in one long command.
  func stall(_ index: Int, for time: UInt64) {
    guard nodes[index].isUp, nodes[index].pausedUntil <= now else { return }
    nodes[index].pausedUntil = now + time
    trace.note(at: now, "\(nodes[index].id) runs a long command")
    schedule(.resume(node: index), after: time)
    schedule(.watchdog(node: index, until: now + time), after: Self.reportInterval)
  }

  /// Reports a part of the stall that ends at `end`, unless the node has crashed or was paused.
  func runWatchdog(_ index: Int, until end: UInt64) {
    let node = nodes[index]
    guard node.isUp, node.pausedUntil == end, now < end, !isHealed else { return }
    node.stalledFor += Self.reportInterval
    for peer in nodes.indices where peer != index {
      let (arrival, _) = network.arrivals(from: index, to: peer, now: now, random: &random)
      if let arrival { queue.insert(.stallReport(from: index, to: peer), at: arrival) }
    }
    schedule(.watchdog(node: index, until: end), after: Self.reportInterval)
  }

  func receiveStallReport(_ peer: Int, on index: Int) {
    let node = nodes[index]
    node.core!.discountStall(of: nodes[peer].id, lasting: Self.reportInterval, at: node.clock(now))
    receiveNodeHeartbeat(peer, on: index)
  }

  func discountOwnStall(_ index: Int) {
    let node = nodes[index]
    guard node.stalledFor > 0 else { return }
    node.core!.discountStall(of: node.id, lasting: node.stalledFor, at: node.clock(now))
    node.stalledFor = 0
  }
}
