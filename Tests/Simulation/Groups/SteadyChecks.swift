import CycladesPaxos

/// The part of a steady run in which all faults have ended and the load goes on: every background
/// duty must finish, and a planted divergence must be found.
struct SteadyChecks {
  private let cluster: Cluster

  init(_ cluster: Cluster) { self.cluster = cluster }

  func run() {
    cluster.healAll()
    expectCatchUp()
    expectEventually("a learner is not promoted") { !hasLearner && cluster.schedule.next == nil }
    expectEventually("a diverged replica is not replaced") {
      members.allSatisfy { !cluster.nodes[$0].isCorrupt && cluster.nodes[$0].outvotedAt == nil }
    }
    expectCatchUp()
    expectMembershipChange()
    expectCompaction()
    expectEventually("the leadership does not return to the preferred voter", isLedByPreferred)
    guard cluster.failure == nil else { return }
    cluster.checkHistory()
    plantDivergence()
  }

  private var members: [Int] { cluster.members(of: Array(cluster.nodes.indices)) }

  private var hasLearner: Bool {
    members.contains { index in
      cluster.schedule.newest.members.contains {
        $0.id == cluster.nodes[index].id && $0.kind == .learner
      }
    }
  }

  private func isLedByPreferred() -> Bool {
    guard let leader = cluster.leader else { return false }
    let voters = cluster.schedule.newest.members.filter { $0.kind == .voter }
      .map { Int($0.id.rawValue) - 1 }.filter(members.contains)
    return cluster.swarm.returnDelay == 0 ? voters.contains(leader) : voters.first == leader
  }

  /// The second lap shows that a member has closed the gap, not only reached an old goal.
  private func expectCatchUp() {
    for _ in 0..<2 {
      let goal = Slot(cluster.decided.count) + 1
      expectEventually("a member does not catch up with slot \(goal)") {
        members.allSatisfy { cluster.nodes[$0].applied >= goal }
      }
    }
  }

  /// Asks again and again, as the rebalancer does, while the window is always full. Only small
  /// windows are filled, to keep runs short.
  private func expectMembershipChange() {
    guard (2...8).contains(cluster.swarm.window) else { return }
    cluster.steady?.isSaturating = true
    defer { cluster.steady?.isSaturating = false }
    cluster.run(until: cluster.now + Cluster.tick)
    let before = cluster.schedule.newest
    expectEventually("the membership cannot be changed") {
      guard cluster.schedule.newest.number == before.number else {
        return cluster.schedule.next == nil
      }
      if let leader = cluster.leader { _ = cluster.propose(membership: before.members, on: leader) }
      return false
    }
  }

  private func expectCompaction() {
    guard cluster.swarm.compaction > 0 else { return }
    let bases = cluster.nodes.map(\.disk.base)
    expectEventually("a log is not compacted") {
      members.allSatisfy { cluster.nodes[$0].disk.base > bases[$0] }
    }
  }

  private func plantDivergence() {
    // Every fourth seed decides more slots between two messages of an audit than the digest ring
    // holds.
    if cluster.seed % 4 == 1 { cluster.steady?.interval = 100_000 }
    expectCatchUp()
    let membership = cluster.schedule.newest
    let candidates = members.filter { index in
      let others = cluster.soundVoters(without: index).map { cluster.nodes[$0].id }
      // Witnesses can outvote the only voter, but none of them can lead in its place.
      return others.count >= membership.quorum
        && membership.members.contains { $0.kind == .voter && others.contains($0.id) }
    }
    guard cluster.failure == nil, let victim = candidates.randomElement(using: &cluster.random)
    else { return }
    let (plantedAt, rebuilt) = (cluster.now, cluster.statistics.begunAnew)
    cluster.damageState(of: victim)
    let isFound = { cluster.nodes[victim].outvotedAt != nil }
    cluster.run(until: plantedAt + SteadyLoad.detectionLimit, orWhen: isFound)
    // A snapshot that was already on its way has replaced the damaged state.
    if !isFound(), !cluster.nodes[victim].isCorrupt { return }
    guard isFound() else {
      let node = cluster.nodes[victim].id
      return cluster.fail(
        .agreement, "the divergence of node \(node) is not detected within five heartbeats")
    }
    cluster.statistics.detection = cluster.now - plantedAt
    expectEventually("the outvoted replica is not rebuilt") {
      cluster.statistics.begunAnew > rebuilt
    }
    expectCatchUp()
  }

  private func expectEventually(_ message: @autoclosure () -> String, _ isDone: () -> Bool) {
    let deadline = cluster.now + 3 * cluster.options.timeout
    while cluster.failure == nil, !isDone() {
      if cluster.now >= deadline { return cluster.fail(.liveness, "under load \(message())") }
      cluster.run(until: cluster.now + Cluster.tick)
    }
  }
}
