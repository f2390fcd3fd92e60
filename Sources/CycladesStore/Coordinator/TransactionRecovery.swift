internal import CycladesPlanted
internal import CycladesStateMachine

/// Finishes the transactions whose coordinator is gone. Each shard's leader does it for that shard.
///
/// A participant never unlocks on a timeout alone: it asks the home, which either has the decision or
/// aborts the attempt. A home resends the decisions that it still has.
package final class TransactionRecovery {
  package static let interval = Duration.milliseconds(intervalMilliseconds)
  private static let intervalMilliseconds: UInt32 = 200
  private static let decisionTimeout: UInt32 = 1000
  private static let uploadTimeout: UInt32 = 5000

  private let coordinator: TransactionCoordinator
  /// By shard, for how many milliseconds each transaction has been open. They are counted in calls of
  /// `check`, which do not happen while the reactor is stalled.
  private var ages: [Int: [Subject: UInt32]] = [:]

  /// Each step of an interactive transaction begins a new wait.
  private struct Subject: Hashable {
    let id: TransactionID
    let stepCount: UInt64?
  }

  package init(_ coordinator: TransactionCoordinator) { self.coordinator = coordinator }

  /// Call at every `interval` with the shards that this reactor leads.
  package func check(_ shards: [(number: Int, store: StoreShard)]) {
    let before = ages
    ages = [:]
    for (number, store) in shards where store.openTransactionCount > 0 {
      store.participant.queue.tick()
      let workspaces = store.participant.workspaces.all
      func isOverdue(_ id: TransactionID, _ timeout: UInt32) -> Bool {
        let id = Subject(id: id, stepCount: workspaces[id]?.stepCount)
        let age = before[number]?[id].map { $0 + Self.intervalMilliseconds } ?? 0
        if age < timeout { ages[number, default: [:]][id] = age }
        return age >= timeout
      }
      let state = store.participant.snapshot()
      for (id, prepared) in state.prepared.sorted(by: { $0.key < $1.key })
      where isOverdue(id, prepared.timeout) {
        resolve(prepared, of: number)
      }
      for (id, decision) in state.decisions.sorted(by: { $0.key < $1.key })
      where isOverdue(
        id,
        Self.decisionTimeout
          + UInt32(decision.writeBacks.reduce(0) { $0 + $1.commands.count } / 25_000))
      {
        var verdict = state.verdict(on: id)!
        if planted("recoversOutOfOrder") { verdict.predecessors = [] }
        coordinator.commit(id, verdict, home: number)
      }
      for id in workspaces.keys.sorted()
      where state.prepared[id] == nil && isOverdue(id, Self.uploadTimeout) {
        coordinator.send(Release(id: id, ticket: Ticket(id: id)), to: number)
      }
    }
  }

  private func resolve(_ prepared: PreparedTransaction, of shard: Int) {
    let id = prepared.attempt.id
    let release = Release(id: id, ticket: prepared.attempt.ticket)
    if planted("unlockOnTimeout") { return coordinator.send(release, to: shard) }
    let step = Resolve(id: id)
    coordinator.send(step, to: Int(prepared.home)) { [coordinator] result in
      guard result.error ?? .aborted == .aborted else { return }
      coordinator.counters.recovered += 1
      guard var commit = try? result.get().commit(of: id, in: UInt32(shard)) else {
        return coordinator.send(release, to: shard)
      }
      if planted("recoversOutOfOrder") { commit.predecessors = [] }
      coordinator.commit(commit)
    }
  }
}
