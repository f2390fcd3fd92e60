// Optional capabilities of a state machine, which the replication layer detects by casting.

/// A machine that can prefetch the memory that a batch of commands or queries will touch.
package protocol WarmingMachine: AnyObject {
  /// Prefetches for the next items, `{ u32 size, bytes }` each. Has no observable effect.
  func warm(_ commands: RawSpan)
}

/// A machine that knows which queries its deadlines affect.
package protocol TimedMachine: AnyObject {
  /// Whether a query's reply may depend on something that expires by `time` and is still stored.
  func isDue(_ query: RawSpan, by time: UInt64) -> Bool
}

/// A machine that frees removed data incrementally, as further commands run.
package protocol SweepingMachine: AnyObject {
  /// Frees a part, in well below a millisecond; true while more remains. Has no observable effect.
  func sweep() -> Bool
}

/// A machine whose users never read a stale state. A replica that is far behind may then free its
/// state before it loads a snapshot.
package protocol UnloadableMachine: AnyObject {}

/// A machine that supports one snapshot at a time, and also exports snapshots to backups and jobs.
package protocol ExportingMachine: AnyObject {
  /// Whether taking a snapshot now would abort an export.
  var isExporting: Bool { get }
}

/// A machine that needs a secret random seed on which all replicas agree.
package protocol SeededMachine: AnyObject {
  /// Called before the first command, on every replica that does not start from a snapshot.
  /// Snapshots must carry the seed. Logs begun by a build before the first release have none.
  func begin(seed: UInt64)
}

/// A machine that limits the size of its state deterministically: each entry carries the leader's
/// limit, so all replicas refuse the same commands.
package protocol BoundedMachine: AnyObject {
  /// The size limit while this replica leads, in bytes; 0 for none.
  var stateBytesMax: UInt64 { get }
}

/// A state machine that removes a bounded number of expired keys with each entry.
package protocol ExpiringMachine: AnyObject {
  /// Whether the last entry left expired keys behind.
  var hasExpiryBacklog: Bool { get }
}

/// A machine that can meet a decided command which it cannot apply, although other replicas can.
///
/// The host then stops with the failure, before it uses any reply, digest or snapshot of the machine.
package protocol HaltingMachine: AnyObject {
  var failure: ReplicationError? { get }
}

/// A machine that tells the outside world of what it applies, and must not do so twice.
package protocol AnnouncingMachine: AnyObject {
  /// False while it applies an entry that this node did not propose. A new leader also commits
  /// entries that its predecessor has already committed and announced.
  var isAnnouncing: Bool { get set }
}

/// A machine that applies commands by the rules of a cluster version, which a command raises.
package protocol VersionedMachine {
  /// The version by which the next command is applied. It never falls.
  var versionNumber: UInt32 { get }
  /// The command that raises it to `version`, and does nothing to a machine that has it.
  func switchCommand(to version: UInt32) -> [UInt8]
}

/// A machine whose replicas may differ in their replies at times, without any fault.
package protocol IntermittentlyAuditedMachine: AnyObject {
  /// While it is false, this replica takes no part in audits. The command that makes it true again
  /// must set `Reply.restartsDigest`.
  var isComparable: Bool { get }
}
