/// What a group replicates: a deterministic function from decided commands to state and replies.
///
/// Every replica of a group applies the same commands in the same slot order, so `apply` must
/// depend only on the state, the command and the context: no clock, no random source, no iteration
/// over unordered collections. Time is an input (`ApplyContext.time`).
///
/// Replies must be byte-identical on all replicas. They are compared, and a replica that differs
/// from a quorum is rebuilt. A `JSONEncoder`, for example, needs `.sortedKeys`.
///
/// All calls come from the thread of the reactor that owns the group, one at a time.
public protocol StateMachine {
  /// Applies one decided command and appends its reply.
  ///
  /// Called exactly once per command and replica, in slot order. A malformed command must be
  /// answered, not trapped on: it is already decided.
  mutating func apply(_ command: RawSpan, _ context: ApplyContext, reply: inout Reply)

  /// Answers a query against the applied state, without changing it.
  func read(_ query: RawSpan, _ context: ApplyContext, reply: inout Reply)

  /// The earliest log time, in milliseconds since 1970, at which something expires; `nil` if
  /// nothing will.
  ///
  /// Once the leader's clock has passed it, the leader logs an entry that advances log time before
  /// it answers further reads, so that expiry happens at one agreed point. (The store's shards
  /// delay only the reads that are affected.)
  var nextDeadline: UInt64? { get }

  /// Advances the state to a log time, before the commands of an entry are applied.
  mutating func advance(to time: UInt64)

  /// The log time, in milliseconds since 1970, that part of this state reached in another group; 0
  /// by default.
  ///
  /// For state that migrates from a group whose log time may be ahead. The leader continues from
  /// that time, so that the migrated state expires on schedule.
  var timeElsewhere: UInt64 { get }

  /// A digest of the state, equal on all replicas that applied the same entries, whether from the
  /// log or from a snapshot; `nil` if there is none.
  ///
  /// It is read after every entry, so it must be fast. With it, audits detect corrupted state;
  /// without it, only differing replies. See `Replica` for what happens then.
  var stateDigest: UInt64? { get }

  /// A snapshot of the current state, which is read in parts while further commands are applied.
  ///
  /// Called when the log is due for compaction. It must be fast: a value type returns a copy of
  /// itself. The host reads one snapshot of a machine at a time.
  func snapshot() -> any SnapshotSource

  /// The estimated size of a snapshot taken now; `nil`, the default, assumes the last one's size.
  ///
  /// The disk needs this much free space, because the old snapshot is removed only after the new
  /// one is written.
  var snapshotByteCount: Int? { get }

  /// Restores the next part of a snapshot into a new machine.
  ///
  /// Parts arrive in the order and with the boundaries that `SnapshotSource.next` gave them. After
  /// the last one the state equals the original. Throw if a part cannot be decoded: its checksum
  /// was correct, so a machine of another kind or version wrote it.
  mutating func restore(_ part: RawSpan) throws

  /// Frees part of a discarded state; true while more remains.
  ///
  /// Once a snapshot has replaced the machine, or this node has left its group, this is the only
  /// method called, once per event loop iteration until it returns false. Freeing a large state at
  /// once would stall all groups of the reactor. Each call should take well below a millisecond.
  mutating func dismantle() -> Bool
}

extension StateMachine {
  /// A machine without time-driven changes has no deadline.
  public var nextDeadline: UInt64? { nil }

  /// By default no state comes from another group.
  public var timeElsewhere: UInt64 { 0 }

  /// By default audits compare only replies.
  public var stateDigest: UInt64? { nil }

  /// By default the last snapshot's size is the estimate.
  public var snapshotByteCount: Int? { nil }

  /// A machine without time-driven changes ignores time.
  public mutating func advance(to time: UInt64) {}

  /// A machine of moderate size is freed as a whole.
  public mutating func dismantle() -> Bool { false }
}

/// Where and when, in log terms, a command is applied or a query is answered.
public struct ApplyContext: Sendable {
  /// The group whose log decided the command.
  public var group: UInt32
  /// The slot of the entry that holds the command; for a query, the last applied slot.
  public var slot: UInt64
  /// Log time in milliseconds since 1970: assigned by the leader, never decreasing within a group.
  /// A query gets the leader's clock if that is later and nothing it reads expires in between.
  public var time: UInt64
  /// For a `ReplicatedState`: the app version that the log has reached, which is at most the one
  /// that this release declares. Otherwise 1.
  public var appVersion = 1
  /// What the leader has set for the entry, which each kind of machine reads in its own way.
  package var extra: UInt64 = 0
  /// For a `BoundedMachine`: the entry's limit on the size of the state.
  package var stateBytesMax: UInt64 {
    get { extra }
    set { extra = newValue }
  }
  /// For an app's machine: whether idempotency keys keep a digest of their command.
  package var keepsCommandDigests: Bool { extra == Self.latestAppRules }
  /// For an app's machine: whether a result, event or timer is refused if it would lose a subclass or a
  /// nested `nil`.
  @usableFromInline package var refusesLossyValues: Bool { extra == Self.latestAppRules }

  /// The `extra` of an app's entries from cluster version 9 on.
  package static let latestAppRules: UInt64 = 9

  /// For an app's machine that has no log.
  package static func latest(time: UInt64) -> ApplyContext {
    var context = ApplyContext(group: 0, slot: 0, time: time)
    context.extra = latestAppRules
    return context
  }

  /// Creates a context. Applications need this only to test a state machine.
  public init(group: UInt32, slot: UInt64, time: UInt64) {
    self.group = group
    self.slot = slot
    self.time = time
  }
}
