import CycladesPaxos

/// The state of a run whose clients never pause: the write load, and the clock on a divergence.
package struct SteadyLoad {
  /// The time between two writes of the background load, which does not wait for replies.
  var interval: UInt64
  /// Whether the load also takes every slot of the window as soon as it is free.
  var isSaturating = false
  /// When each slot was decided, from slot 1.
  var decidedAt: [UInt64] = []
  /// Since when a quorum has been in reach of a diverged replica without interruption.
  var inReachSince: UInt64?
  /// The ballot that has been led since then.
  var ballot = Ballot.zero

  /// A divergence must be found within this time.
  package static let detectionLimit = 5 * Timing().heartbeat
  /// Links with a larger spread can take longer than a heartbeat, and are not in reach.
  static let delaySpreadMax: UInt64 = 3_000_000
}

extension Cluster {
  /// Proposes a write on every leader, and checks that divergences are found in time.
  func addLoad() {
    guard acceptsWork, let interval = steady?.interval else { return }
    schedule(.load, after: interval)
    for index in nodes.indices
    where nodes[index].core?.role == .leader && nodes[index].pausedUntil <= now {
      wakeCore(index)
      write(on: index)
    }
    checkDetection()
  }

  /// Fills the window of a leader, if the load is saturating.
  func saturate(_ index: Int) {
    guard steady?.isSaturating == true else { return }
    while failure == nil, nodes[index].core?.canPropose == true { write(on: index) }
  }

  private func write(on index: Int) {
    let node = nodes[index]
    noops += 1
    if node.core?.propose(Command(noop: noops), into: &node.effects) != nil { perform(index) }
  }

  private func checkDetection() {
    guard let wrong = nodes.firstIndex(where: { $0.isCorrupt && $0.outvotedAt == nil }),
      let leader, isQuorumInReach(of: wrong, ledBy: leader)
    else {
      steady?.inReachSince = nil
      return
    }
    let ballot = nodes[leader].core!.ballot
    if steady?.inReachSince == nil || steady?.ballot != ballot {
      steady?.inReachSince = now
      steady?.ballot = ballot
    }
    guard let since = steady?.inReachSince, now - since > SteadyLoad.detectionLimit else { return }
    fail(
      .agreement, "the divergence of node \(nodes[wrong].id) is not detected within five heartbeats"
    )
  }

  /// Whether writes are decided, and both the diverged replica and a quorum of others keep up with
  /// them.
  private func isQuorumInReach(of wrong: Int, ledBy leader: Int) -> Bool {
    let heartbeat = Timing().heartbeat
    guard let decidedAt = steady?.decidedAt, let last = decidedAt.last, now - last <= heartbeat
    else { return false }
    func keepsUp(_ index: Int) -> Bool {
      let node = nodes[index]
      guard let core = node.core, core.leader == nodes[leader].id, !node.isMuted,
        node.outvotedAt == nil, node.pausedUntil <= now, node.disk.stalledUntil <= now,
        node.applied == decidedAt.count || now - decidedAt[Int(node.applied)] <= heartbeat
      else { return false }
      return index == leader
        || network.isPrompt(from: leader, to: index, at: now)
          && network.isPrompt(from: index, to: leader, at: now)
    }
    return keepsUp(leader) && keepsUp(wrong)
      && soundVoters(without: wrong).count(where: keepsUp) >= schedule.newest.quorum
  }

  /// The nodes that vote, other than one.
  func soundVoters(without wrong: Int) -> [Int] {
    members(of: Array(nodes.indices)).filter { index in
      index != wrong
        && schedule.newest.members.contains { $0.id == nodes[index].id && $0.kind.votes }
    }
  }
}
