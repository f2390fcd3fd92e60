/// Bugs that the simulator plants in transactions, to show that its checks find them.
package enum TransactionBug: String, CaseIterable, Sendable {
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

  /// Those of interactive transactions and pipelines, which have a simulation of their own.
  package static let interactive = allCases.drop { $0 != .trialDropsLocks }
}
