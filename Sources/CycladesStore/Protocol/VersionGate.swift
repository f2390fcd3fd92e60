/// A change of behaviour that waits for a cluster version. Code asks for it by name, as in
/// `clusterVersion.has(.scriptUndo)`, and keeps the old behaviour for earlier log entries.
///
/// Nodes serve only `ClusterVersion.floor` and later versions, so the gates up to it are for replay: only
/// shards and the cluster map may ask for them, which `make lint` checks.
/// They stay for as long as the data of release 0.5.0 must open,
/// because every cluster up to that release began at version 1, and stayed there while a founder was
/// missing. The script runtime's gates are in `CSources/Script/gates.h`.
package enum VersionGate {
  // Version 2, since 0.2.0.

  /// Snapshots and data folders record the cluster version.
  case recordedVersion
  /// `RESTORE` verifies every length and count of its payload.
  case verifiedRestore
  /// Errors that are Cyclades' own have new wording.
  case rewordedErrors

  // Version 3, since 0.2.0.

  /// Commands, options and replies follow Redis 7.4, not 7.0.
  case redis74Commands
  /// Streams record their nodes and consumers' active times, and reply as in Redis 7.4.
  case redis74Streams
  /// Scripts have the clocks, libraries and commands of Redis 7.4, and new limits.
  case redis74Scripts
  /// A script or transaction that reaches a limit is undone.
  case scriptUndo
  /// Scores are written with the fewest digits that identify them.
  case shortScores
  /// Hash fields can expire.
  case fieldTTLs
  /// Blocked clients queue in their shard.
  case waitQueues
  /// A write can name its client, for `NOLOOP`.
  case commandAuthors
  /// The cluster map stores the users.
  case replicatedUsers
  /// A node answers the queries that another sends to all nodes.
  case clusterQueries

  // Version 4, since 0.2.0.

  /// Shards store scripts, whose calls are logged by digest.
  case storedScripts

  // Version 5, since 0.2.0.

  /// Commands span shards, and a shard defers one that it cannot run yet.
  case transactions
  /// A shard knows its slots, and can be reused after a merge.
  case assignedSlots
  /// A session ID names the shard and slot that deduplicate its commands.
  case anchoredSessions
  /// Shards are created, split and merged on demand.
  case automaticShards
  /// A cluster can have more than 32 nodes.
  case largeClusters

  // Version 6, since 0.3.0.

  /// Transferred values, logged scans and scripts do not depend on a replica's history.
  case contentOnlyResults
  /// A shard remembers which sessions it may have evicted.
  case trackedEvictions
  /// An export names the slots that its shard must own.
  case verifiedExportSlots
  /// Calls go to the shards of their keys, and large values and commands travel in pieces.
  case interactiveTransactions
  /// Small hashes keep the order of insertion, and small sorted sets scan by score.
  case orderedSmallCollections
  /// The turn of a blocked client names its key.
  case grantedTurns
  /// An element of a collection may be as large as a string.
  case largeElements

  // Version 7, since 0.4.0.

  /// Transactions have one set of steps, with typed results; see `Version6Step`.
  case typedSteps
  /// Batches of blind writes share their locks, and their home orders them.
  case orderedWrites
  /// An eviction spares keys that have changed since they were chosen, and stops at a size.
  case conditionalEvictions
  /// A `SETBIT` that changes nothing breaks no `WATCH`.
  case unwatchedNoOps
  /// `ZINTER` and `ZUNION` aggregate signed zeros, and an infinite score of weight 0, as Redis does.
  case undefinedWeightedScores
  /// A log entry of a cache bounds each command's growth apart from the shard's; see `EntryBound`.
  case boundPerCommand
  /// Transactions wait for locks in a queue at the leader; see `LockQueue`.
  case lockQueues
  /// A read that combines keys of several shards passes their values outside the log.
  case unloggedLoans
  /// A script across shards has one time, which follows the clocks of all its shards.
  case sharedScriptTime
  /// A shard keeps a large write from its trial to its commit.
  case retainedCalls
  /// A coordinator predicts a script's replies from copies of its keys.
  case keyCopies
  /// A later prepare of an interactive transaction can raise the timeout of its locks.
  case extendedLocks
  /// A batch of pipelines has scripts and MULTI blocks, and lends keys for them.
  case compoundPipelines

  // Version 9, from 0.6.0. Nodes serve both sides of these during an upgrade.

  /// `OBJECT IDLETIME` fails, instead of answering 0.
  case refusedIdleTime

  /// The first cluster version with the new behaviour.
  @inline(__always) package var version: ClusterVersion {
    switch self {
    case .recordedVersion, .verifiedRestore, .rewordedErrors: .v2
    case .redis74Commands, .redis74Streams, .redis74Scripts, .scriptUndo, .shortScores, .fieldTTLs,
      .waitQueues, .commandAuthors, .replicatedUsers, .clusterQueries:
      .v3
    case .storedScripts: .v4
    case .transactions, .assignedSlots, .anchoredSessions, .automaticShards, .largeClusters: .v5
    case .contentOnlyResults, .trackedEvictions, .verifiedExportSlots, .interactiveTransactions,
      .orderedSmallCollections, .grantedTurns, .largeElements:
      .v6
    case .typedSteps, .orderedWrites, .conditionalEvictions, .unwatchedNoOps,
      .undefinedWeightedScores, .extendedLocks, .compoundPipelines,
      .boundPerCommand, .lockQueues, .unloggedLoans, .sharedScriptTime, .retainedCalls, .keyCopies:
      .v7
    case .refusedIdleTime: .v9
    }
  }
}

extension ClusterVersion {
  @inline(__always) package func has(_ gate: VersionGate) -> Bool { self >= gate.version }
}
