internal import CycladesStateMachine

/// What a shard needs to undo a script or a transaction that is stopped at a limit, from cluster
/// version 3.
///
/// Keys are restored by the table's undo log, so no command has to know of this. Any other state
/// that a command can change must be saved here.
struct Checkpoint {
  fileprivate let draws: DrawCount
  fileprivate let eventCount: Int
  fileprivate let messageCount: Int
  fileprivate let wakeUpCounts: (local: Int, queued: Int)
  /// What the scripts may still use. Those of a transaction share it.
  var budget: ScriptBudget
  /// Whether a limit was reached, so that everything is to be undone.
  var isStopped = false
}

extension Shard {
  /// Makes the following commands undoable, until ``endCheckpoint()``.
  ///
  /// - Returns: false if they already are, or if the cluster version keeps all writes.
  mutating func beginCheckpoint() -> Bool {
    guard clusterVersion.has(.scriptUndo), checkpoint == nil else { return false }
    checkpoint = Checkpoint(
      draws: draws, eventCount: table.events?.count ?? 0,
      messageCount: outbox?.count ?? 0,
      wakeUpCounts: (observers.awaited.changeCount, waiters.watch.changeCount),
      budget: ScriptBudget(steps: scripts.limits.steps))
    table.beginUndo()
    return true
  }

  /// Undoes the commands since ``beginCheckpoint()``.
  mutating func rollBack() {
    checkpoint?.isStopped = true
    endCheckpoint()
  }

  /// Keeps the effects of the commands since ``beginCheckpoint()``, unless a limit was reached.
  mutating func endCheckpoint() {
    guard let checkpoint = checkpoint.take() else { preconditionFailure("no checkpoint was begun") }
    table.endUndo(rollingBack: checkpoint.isStopped)
    guard checkpoint.isStopped else { return }
    draws = checkpoint.draws
    table.events?.keepFirst(checkpoint.eventCount)
    outbox?.keepFirst(checkpoint.messageCount)
    observers.awaited.keepFirst(checkpoint.wakeUpCounts.local)
    waiters.watch.keepFirst(checkpoint.wakeUpCounts.queued)
  }
}

extension Reply {
  /// Replaces the reply to a transaction, which begins at `start`, with an abort. Its cause is the
  /// error from `errorStart` on.
  mutating func abortTransaction(from start: Int, errorStart: Int) {
    let cause = Array(bytes[(errorStart + 1)...])
    keepFirst(start)
    append("-EXECABORT Transaction discarded because of: ")
    append(contentsOf: cause)
  }
}
