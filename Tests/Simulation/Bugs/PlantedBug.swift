/// A deliberate bug. A simulator can only be trusted to rule out the kinds of bugs that it finds when
/// they are present.
///
/// To add one, put its case inside its simulator's range, and ask `planted("name")` where it acts.
package enum PlantedBug: String, CaseIterable, Sendable {
  // MARK: Found by the simulator of Paxos groups

  /// Acknowledges entries that are not durable yet.
  case acknowledgeBeforeDurable
  /// Does not persist promises.
  case forgetPromise
  /// Accepts in ballots below the promised one.
  case ignorePromise
  /// Decides an entry with one acceptance too few.
  case decideByMinority
  /// Serves reads without confirming the leadership.
  case readUnconfirmed
  /// Applies local entries up to the leader's commit index, whatever their ballot.
  case decideAnyBallot
  /// Proposes no-ops in place of the values that earlier ballots accepted.
  case dropAccepted
  /// Serves reads before an entry of the leader's own ballot is decided.
  case readEarly
  /// Drops the accepted entries that follow an installed snapshot.
  case installForgetsAccepted
  /// Counts the acceptances of learners.
  case countLearners
  /// Lets a membership change take effect in the very next slot.
  case ignoreAlpha
  /// Ignores the pending membership when it counts a quorum.
  case ignoreNextQuorum
  /// Proposes in the slots of new members without their promises.
  case skipPreparation
  /// Counts the votes of a node that lost its disk.
  case ignoreIncarnation
  /// Reports a damaged slot as one in which nothing was accepted.
  case damageIsNothing
  /// Promises other ballots while a lease that it granted is in force.
  case ignoreLease
  /// Relies on a lease for longer than clock drift allows.
  case ignoreDrift
  /// Serves reads under a lease after it has transferred the leadership.
  case keepLeaseInTransfer
  /// Uses the same token for all of a follower's ReadIndex requests.
  case reuseReadToken
  /// Answers ReadIndex requests without confirming the leadership.
  case indexUnconfirmed
  /// Keeps a state that a quorum has outvoted.
  case ignoreVerdict
  /// Quiesces although a replica lacks entries.
  case quietBehind
  /// Elects leaders with one vote too few to intersect every decision quorum.
  case electByTooFew
  /// Sends candidates entries that they already hold, and never backs off the ballot timeout.
  case electInHaste
  /// Starts the next audit before it has sent the verdict of the last one.
  case auditBeforeVerdict
  /// Lets clients fill the window although a membership change is waiting.
  case starveMembership
  /// Takes a forwarded read as a confirmation, whatever ballot its sender has promised.
  case confirmInAnyBallot
  /// Snapshots omit the members.
  case forgetMembers
  /// Snapshots omit the sessions.
  case dropSessions
  /// The log is truncated before an installed snapshot is durable.
  case truncateEarly
  /// The log is compacted before the snapshot is durable.
  case compactEarly
  /// An older snapshot is installed over a newer state.
  case installOlder
  /// The parts of two snapshots are mixed.
  case mixSnapshots
  /// A deposed leader reports its proposals as not done.
  case refuseWhenDeposed
  /// One replica applies a command differently.
  case applyDifferently
  /// A compaction loses the promise.
  case forgetPromiseOnCompaction

  // MARK: Found by the simulator of whole nodes

  /// A connection's later commands overtake one that has met a lock.
  case overtaking
  /// A pipeline keeps its order only within each shard.
  case unorderedPipeline
  /// Reads of several shards are not validated.
  case unvalidatedRead
  /// A scan does not wait for committed transactions to be applied.
  case scanIgnoresLocks
  /// A locked key expires between prepare and commit.
  case expiryUnderLock
  /// A commit is refused as if memory were full.
  case fallibleCommit
  /// A participant unlocks after a timeout, without asking the home.
  case unlockOnTimeout
  /// The home drops a decision before all participants have applied it.
  case forgetsEarly
  /// A split freezes slots that have locks.
  case splitIgnoresLocks
  /// Snapshots omit prepared transactions.
  case snapshotOmitsLocks
  /// Copies for a backup begin while transactions are open.
  case cutIgnoresLocks
  /// A backup takes a split or a merge for a permanent error.
  case backupFailsOnNewLayout
  /// Borrowed keys stay in the home shard.
  case keepsBorrowedKeys
  /// The home does not record a numbered transaction in its session.
  case unrecordedSession
  /// Values that cross shards are cut where the leaves of their trees end.
  case cutsAtLeaves
  /// A merge takes a shard with few sessions for one that has never evicted any.
  case forgetsEvictions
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

  // MARK: Found by the simulator of caches

  /// Nodes keep evicting for another whose last report said that it was over its limit.
  case evictsForSilentNode

  // MARK: Found by the simulator of interactive transactions and pipelines

  /// A trial gives up the locks of the earlier ones.
  case trialDropsLocks
  /// A trial omits the earlier writes that its calls depend on.
  case trialOmitsWrites
  /// An interactive transaction commits although a participant has aborted it.
  case concludesAborted
  /// A large value is fetched as it was before the transaction changed it.
  case fetchesStaleValue
  /// A transfer goes on after one of its pieces was not staged.
  case ignoresLostPiece
  /// Snapshots omit staged values.
  case snapshotOmitsStaged
  /// An upload is applied without its last piece.
  case truncatesUpload
  /// Keys stay writable while they move for `--keep-together`.
  case patternsUnlocked
  /// A script of a pipeline uses keys that it has not declared, and that are not locked.
  case scriptLeavesItsKeys
  /// A pipeline gives up its locks while it waits in one shard, but keeps the votes.
  case repeatsWithoutLocks
  /// A lock queue lets every waiter try at once.
  case grantsAtOnce
  /// Waiters learn of their turn only when they renew their place.
  case unannouncedGrants
  /// The waiters of a dead coordinator stay in their queues.
  case keepsDeadWaiters
  /// A read does not confirm the values that it has borrowed.
  case unvalidatedLoans
  /// A read combines its values although a key of that shard is locked.
  case combinesLockedKeys
  /// A shard forgets the large writes that the commit names.
  case dropsRetainedCalls
  /// A script's time ignores the clocks of its other shards.
  case ignoresClocks
  /// A commit leaves its shard's clock behind the script's time.
  case clockStaysBehind
  /// The copies of keys miss the script's writes.
  case copiesIgnoreWrites
  /// A shard applies blind writes in the order in which their commits arrive.
  case ignoresPredecessors
  /// Blind writes share their locks although different homes order them.
  case sharesAcrossHomes
  /// A recovered commit has no predecessors.
  case recoversOutOfOrder
  /// A read takes its first round for validated, whatever the marks say.
  case ignoresMarks
  /// A read within a transaction runs on keys as they were before that changed them.
  case readsStaleOperands
  /// A script never reads ahead of its locks.
  case noLookahead
  /// All transactions of a group get the reply of the first.
  case groupSharesReply
  /// The members of a group run again although it may have committed.
  case groupRepeatsUnknown
  /// Batches that wait for each other keep all their locks.
  case neverYields
  /// A batch commits with the votes of the shards that it has yielded.
  case keepsYieldedVotes
  /// A script that reads without locks replies although its keys have changed.
  case unvalidatedScript
  /// A command of a pipeline stays in its shard although a script has borrowed its key.
  case missesLentKey

  // MARK: Found by the simulator of member changes

  /// `add` returns while the node is still a learner.
  case addReturnsEarly
  /// A member change that times out is reported as not done, although it was proposed.
  case timeoutIsNotDone
  /// The leader reports a removal as soon as it has proposed it.
  case removalReturnsEarly

  // MARK: Found by the simulator of `Sharded`

  /// `Sharded` forgets a leaving node without asking whether it still has replicas.
  case forgetsNodeEarly
  /// `Sharded` reads its own replica without asking the leader.
  case staleLocalRead
  /// A read of `Sharded` gets the state that an earlier one has asked for.
  case readJoinsBatch

  // MARK: Found by the simulator of actors

  /// A leader also commits under its successor's epoch.
  case staleCommit
  /// A call that changes nothing is answered without confirming the epoch.
  case readIgnoresEpoch
  /// Messages are delivered when the method returns.
  case sendsBeforeCommit
  /// A call that is sent again is not recognized.
  case retryRunsTwice
  /// A message fails if it sends to a full mailbox.
  case mailboxDeadlock
  /// A leader resigns when it commits a call whose caller has timed out.
  case timeoutRestartsShard
  /// A new leader does not relay the messages that it finds in the outbox.
  case forgetsOutbox
  /// Calls are answered when their methods return.
  case repliesBeforeCommit
  /// The next batch is proposed after one was refused.
  case survivesPredecessor
  /// A throw leaves the changed entries of durable collections.
  case throwKeepsEntries
  /// A call does not wait for another with the same idempotency key.
  case concurrentKeyRunsTwice
  /// An idempotency key is looked up under one name of its method.
  case keyHasOneName
  /// A release that has run on a folder is checked as a new one.
  case restartIsRefused
  /// A merge of runs drops a tombstone that hides an older row.
  case lostTombstone
  /// A run is deleted while the stored snapshot names it.
  case runDeletedEarly
  /// A merge of runs applies a delta twice.
  case deltaAppliedTwice
  /// An actor in a damaged run begins anew.
  case damageIsAbsence
  /// The claim of a former leader ends its successor's epoch.
  case lateClaim
  /// A change between two polls of a watcher's process is not reported.
  case lostWakeUp
  /// A unique value is taken from an owner whose commit has yet to come.
  case twoOwners
  /// A leader whose release lacks an index writes without marking it incomplete.
  case staleIndexRow
  /// An edit is applied although its actor has changed since the inspection.
  case staleEdit
  /// An archive marks each shard at the same log time, and not at a consistent cut.
  case cutByLogTime
  /// The taker of a free unique value asks its former owner in that actor's turn.
  case freedValueWaitsForTurn
  /// An index that is being replaced is no longer maintained.
  case dropsReplacedIndex
  /// A message that an old node does not know uses up its attempts.
  case rolloutSetsAside
  /// An idempotency key keeps no digest of its arguments.
  case keyIgnoresArguments
  /// Changes that do not grow a state go on when the disk has no room for them.
  case rewritesFillDisk
  /// Large calls are sent without a window, and the heartbeats behind them count as missing.
  case bulkIsSilence
  /// A damaged run keeps the later ones of its shard from being merged.
  case damageBlocksMerges
  /// A group goes on serving the shards that it has given to a new one.
  case shardHasTwoOwners
  /// A new group begins with its shards as they were before their last commands.
  case forkLosesCommit
  /// A backup or an archive reads a shard from the group that it has left.
  case cutAcrossFork

  // MARK: Found by tests of their own

  /// A founder with an empty data folder does not ask whether its cluster exists.
  case foundsWithoutAsking
  /// A backup's cut counts although a shard has changed after its hold expired.
  case unconfirmedCut
  /// Simulated disks report writes as durable that are not.
  case disksLie

  package static let ofGroups = range(.acknowledgeBeforeDurable, .forgetPromiseOnCompaction)
  package static let ofNodes = range(.overtaking, .repeatsPulls)
  package static let ofCaches = range(.evictsForSilentNode, .evictsForSilentNode)
  package static let ofTransactions = range(.trialDropsLocks, .missesLentKey)
  package static let ofMemberChanges = range(.addReturnsEarly, .removalReturnsEarly)
  package static let ofSharded = range(.forgetsNodeEarly, .readJoinsBatch)
  package static let ofActors = range(.staleCommit, .cutAcrossFork)

  private static func range(_ first: Self, _ last: Self) -> [Self] {
    Array(allCases[allCases.firstIndex(of: first)!...allCases.firstIndex(of: last)!])
  }
}
