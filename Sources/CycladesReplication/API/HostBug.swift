/// Bugs that the simulator plants in a host, to show that its checks find them.
package enum HostBug: String, CaseIterable, Sendable {
  /// Each membership that a replica replays replaces the recorded folders of its members, and a new
  /// replica ignores a founder with another folder.
  case staleIncarnation
  /// Nodes do not compare the folders of their founders.
  case mixesIdentities
  /// The clock in a heartbeat counts as the sender's present time.
  case delayIsSkew
  /// A connection that has fallen silent is never replaced.
  case keepsSilentLinks
  /// The frames of a snapshot are requested again after a fixed time.
  case repeatsPulls

  /// Nodes keep evicting for another whose last report said that it was over its limit.
  case evictsForSilentNode

  /// `add` returns while the node is still a learner.
  case addReturnsEarly
  /// A member change that times out is reported as not done, although it was proposed.
  case timeoutIsNotDone
  /// The leader reports a removal as soon as it has proposed it.
  case removalReturnsEarly

  /// `Sharded` forgets a leaving node without asking whether it still has replicas.
  case forgetsNodeEarly
  /// `Sharded` reads its own replica without asking the leader.
  case staleLocalRead
  /// A read of `Sharded` gets the state that an earlier one has asked for.
  case readJoinsBatch

  /// A founder with an empty data folder does not ask whether its cluster exists.
  case foundsWithoutAsking
  /// Every merge of runs drops tombstones.
  case losesTombstones
  /// The inputs of a merge are deleted while the stored snapshot still names them.
  case deletesRunsEarly
  /// A merge applies the oldest delta of a row again.
  case appliesDeltaTwice
  /// A damaged run keeps all later ones of its group from being merged, and writers wait for that.
  case damageBlocksMerges
  /// Large frames are sent without a window, and the heartbeats behind them count as missing.
  case bulkIsSilence

  /// By the simulator that finds them.
  package static let ofStore = [
    staleIncarnation, mixesIdentities, delayIsSkew, keepsSilentLinks, repeatsPulls,
  ]
  package static let ofCaches = [evictsForSilentNode]
  package static let ofMemberChanges = [addReturnsEarly, timeoutIsNotDone, removalReturnsEarly]
  package static let ofApps = [foundsWithoutAsking]
  package static let ofSharded = [forgetsNodeEarly, staleLocalRead, readJoinsBatch]
}
