internal import Synchronization

/// Rare branches that a long run of the simulator must reach. If none of its seeds does, the simulator
/// no longer tests that code, and the run fails.
package enum Coverage: UInt64, CaseIterable, Sendable {
  case snapshotInstalled
  case stateUnloaded
  case snapshotWithOpenTransaction
  case snapshotWithBlockedClient
  case nodeSessionEvicted
  case nodeReplyEvicted
  case clientSessionEvicted
  case clientReplyEvicted
  case evictedSessionDroppedAtMerge
  case pieceOfSeveralLeaves
  case valueOfSeveralPieces
  case fieldTTLsTransferred
  case keyChangedWhileMigrating
  case frozenSplitCancelled
  case commitLearnedFromCoordinatorShard
  case abortedByParticipant
  case keyExpiredUnderLock
  case scriptMissedKeys
  case upgradeWithOpenDecision
  case ballastSpent
  case logOutOfSpace
  case backupMetNewLayout
  case trialWaited
  case snapshotWithStagedValue
  case entryUploaded

  private static let reached = Atomic<UInt64>(0)

  /// Records that this process has reached a branch.
  package static func mark(_ branch: Coverage) {
    if !branch.isReached { reached.bitwiseOr(1 << branch.rawValue, ordering: .relaxed) }
  }

  package var isReached: Bool { Self.reached.load(ordering: .relaxed) >> rawValue & 1 == 1 }
}
