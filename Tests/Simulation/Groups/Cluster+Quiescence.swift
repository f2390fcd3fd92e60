import CycladesPaxos

// The shell's part in quiescence: it sends node heartbeats, runs a failure detector, and gives a
// quiescent core a tick before any other event.

extension Cluster {
  func tick(_ index: Int) {
    let node = nodes[index]
    let generation = node.generation
    step(index, .tick(now: node.clock(now)))
    guard swarm.quiescence > 0, node.generation == generation, node.core!.role == .leader else {
      return
    }
    step(index, .idle(present: node.failureDetector.present))
    if node.core?.isQuiet == true { trace.note(at: now, "\(node.id) quiesces") }
  }

  /// Wakes a quiescent core before it gets an event. The node may crash while doing so.
  func wakeCore(_ index: Int) {
    guard nodes[index].core?.isQuiet == true else { return }
    statistics.wakes += 1
    step(index, .tick(now: nodes[index].clock(now)))
  }

  func tickFailureDetector(_ index: Int) {
    guard swarm.quiescence > 0 else { return }
    let node = nodes[index]
    let time = node.clock(now)
    if time >= node.nodeHeartbeatAt {
      node.nodeHeartbeatAt = time + Timing().heartbeat
      for peer in nodes.indices where peer != index {
        let (arrival, _) = network.arrivals(from: index, to: peer, now: now, random: &random)
        if let arrival { queue.insert(.nodeHeartbeat(from: index, to: peer), at: arrival) }
      }
    }
    while let silent = node.failureDetector.nextSilent(now: time) {
      step(index, .silent(silent, now: time))
      guard node.isUp else { return }
    }
    checkWatched(node)
  }

  /// A quiescent replica has no timeouts, so the failure detector must watch the nodes that it
  /// depends on.
  private func checkWatched(_ node: SimulatedNode) {
    guard node.core!.isQuiet, let leader = node.core!.leader else { return }
    func isWatched(_ id: NodeID) -> Bool {
      id == node.id || node.failureDetector.present.contains(id)
    }
    let membership = node.core!.schedule.current
    let votes = membership.members.count { $0.kind.votes && isWatched($0.id) }
    if leader == node.id ? votes < membership.decisionQuorum : !isWatched(leader) {
      fail(.liveness, "node \(node.id) is quiescent, and depends on a node that has timed out")
    }
  }

  /// Handles a node heartbeat. A node that was considered failed may need to catch up.
  func receiveNodeHeartbeat(_ peer: Int, on index: Int) {
    let node = nodes[index]
    if node.failureDetector.hear(nodes[peer].id, now: node.clock(now)) { wakeCore(index) }
  }
}
