import CycladesOperations
public import CycladesPaxos
import CycladesReplication
public import CycladesState
public import CycladesStateMachine

extension Replicated {
  /// Makes a stopped node the only member of a group that has lost its quorum for good, or lets a
  /// sole member continue past a corrupt log. Start the node afterwards.
  ///
  /// **Acknowledged commands that this node lacks are lost.** The lost nodes can rejoin only with empty
  /// data folders. The call is idempotent, so repeat it after a crash.
  ///
  /// - Parameters:
  ///   - initial: As for `start`.
  ///   - configuration: As for `start`.
  ///   - lost: All other members; none for a corrupt log.
  /// - Returns: What may be lost, which is also logged.
  /// - Throws: With no data changed: `notDone` if a lost node answers, a quorum is left or another
  ///   member survives, and `folderBusy` if the node runs.
  @discardableResult
  public static func recover(
    _ initial: State, _ configuration: ReplicatedConfiguration, lost: Set<NodeID>
  ) async throws(ReplicationError) -> RecoveryReport {
    try initial.checkInitial()
    let resolved = try await configuration.resolved()
    let stored = try FolderRecovery.settings(of: configuration.directory, .replicated)
    var host = try resolved.host(founders: stored.founders ?? resolved.founders)
    host.app = AppSettings(
      version: State.appVersion, groupCount: 1,
      acceptsChangedResults: configuration.acceptsChangedResults)
    return try await FolderRecovery.run(configuration, resolved, host, shards: 1, lost: lost) { _ in
      TypedMachine(
        initial, appVersion: 1, skipping: configuration.skippedCommands, cursor: TrapReport.cursor()
      )
    } prepare: { recovery in
      try recovery.checkLostNodes(stored: recovery[0].addresses)
      try recovery.checkNeed()
      switch recovery.assessment.groups[0].fate {
      case .hasOtherSurvivors(let others):
        throw recovery.refusal(
          .notDone,
          "only one member can continue. Add \(LossAssessment.list(others)) to `lost`, which gives "
            + "up the data there")
      case .absent, .isLost:
        throw recovery.refusal(
          .notDone, "it has no usable copy of the state. Recover another node, or restore a backup")
      case .goesOn: (recovery[0].machine(of: 0) as? TypedMachine<State>)?.effects.skipEventIndices()
      case .isAlone, .hasQuorum: break
      }
    }
  }
}
