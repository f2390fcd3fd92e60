internal import CycladesStateMachine

/// The locks that one attempt at an interactive transaction holds in its shards.
final class OpenAttempt {
  let coordinator: TransactionCoordinator
  let table: SlotTable
  let home: Int
  let programBytes: Int
  let version: ClusterVersion
  let copies = KeyCopies()
  var clock = AttemptClock()
  /// The memory that the home has left.
  private(set) var room = 0
  /// When the first of its keys expires; 0 if one had expired while others were read.
  var validUntil: UInt64 { latestTime < firstExpiry ? firstExpiry : 0 }
  private(set) var isEnded = false

  private var template: Trial
  /// The shards that have granted locks, with the log slot of the last step there.
  private var lastSlots: [Int: UInt64] = [:]
  private var (latestTime, firstExpiry) = (UInt64(0), UInt64.max)

  private static let renewalInterval = Duration.milliseconds(250)

  var id: TransactionID { template.attempt.id }
  var time: UInt64 { template.attempt.time }
  var isOpenAtHome: Bool { lastSlots[home] != nil }

  init(
    _ template: Trial, _ table: SlotTable, programBytes: Int, _ coordinator: TransactionCoordinator
  ) {
    (self.template, self.table, self.programBytes, self.coordinator) = (
      template, table, programBytes, coordinator
    )
    home = Int(template.home)
    version = coordinator.host?.version ?? .v1
    scheduleRenewal()
  }

  private func trial(_ calls: [Call], in shard: Int) -> Trial {
    var trial = template
    (trial.isOpen, trial.slots, trial.calls) = (
      lastSlots[shard] != nil, table.slots(of: shard), calls
    )
    if !calls.contains(where: { $0.kind == .builtIn }) { trial.context = [] }
    if coordinator.plantedBug == .trialOmitsWrites { trial.calls.removeAll(where: \.isReplay) }
    return trial
  }

  private func scheduleRenewal() {
    coordinator.host?.schedule(after: Self.renewalInterval) { [weak self] in
      guard let self, !isEnded else { return }
      for shard in lastSlots.keys.sorted() {
        coordinator.send(.trial, trial([], in: shard), to: shard)
      }
      scheduleRenewal()
    }
  }

  /// Tries calls in a shard. The step's result is `nil` if the shard has not answered.
  func send(_ calls: [Call], to shard: Int, _ done: @escaping (StepResult?, [CallResult]) -> Void) {
    coordinator.send(.trial, trial(calls, in: shard), to: shard) { [self] _, result in
      let replies = result?.replies ?? []
      guard let result, result.status == .ok, let trial = TrialResults(decoding: replies.rawSpan)
      else { return done(result, []) }
      if shard == home, !isOpenAtHome {
        room = Int(clamping: trial.room)
        if version.has(.sharedScriptTime) {
          template.agreedTime = template.attempt.plausibleTime(at: result.number)
        }
      }
      if version.has(.sharedScriptTime) { clock.follow(result.clock) }
      note(result.slot, in: shard)
      (latestTime, firstExpiry) = (
        max(latestTime, result.number), min(firstExpiry, result.validUntil)
      )
      done(result, trial.results)
    }
  }

  func note(_ slot: UInt64, in shard: Int) { lastSlots[shard] = max(lastSlots[shard] ?? 0, slot) }

  func lastStep(in shard: UInt32) -> LogEntryID {
    LogEntryID(shard: shard, slot: lastSlots[Int(shard)] ?? 0)
  }

  /// Stops renewing the locks.
  func end() { isEnded = true }
}
