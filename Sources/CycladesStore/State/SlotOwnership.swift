internal import CycladesStateMachine

/// Slot ownership and migration state: which hash slots a shard serves. Replicated with its keys.
///
/// A shard is split by migrating its upper slots to a spare shard, which has none. Each shard has
/// its own log, so the migration is a protocol between two logs, driven by the source's leader
/// (`ShardSplitter`). After a failover the new leader continues from what the two logs say.
///
/// ```
///   source                                   target
///     leave    attempt n: changes are recorded
///                                              receive  attempt n: drops earlier attempts
///                                              take     keys as they are, part after part,
///     (keys change)                                     and again those that changed
///     freeze   the slots are not served here
///                                              take     what changed last, and sessions;
///                                                       with the last part the slots are its own
///     forget   the keys, a few at a time
/// ```
///
/// The last `take` is the commit point: the target owns the slots if and only if that entry is in
/// its log. Until then the source keeps every key, and the migration can be cancelled:
///
/// ```
///                                              refuse   it will never take the slots
///     resume   they are served here again
/// ```
///
/// So the target's log has the last `take` or `refuse`, never both, and the source follows that
/// decision.
///
/// Stale steps are rejected. A superseded attempt can neither freeze the source nor start at the
/// target, and a part is accepted only in the order of its stream. Each step also names the round
/// of its split (`SlotTable.Split.round`): after a cancellation, the next migration of either
/// shard has a later round.
struct SlotOwnership: Equatable {
  /// False for a spare shard until it has received slots.
  var isOwner = true
  /// The slots from here on belong to another shard.
  var end = KeySlot.count
  /// Whether keys of those slots are still in the table.
  var hasLeftoverKeys = false
  /// The first slot that is being migrated away, and whose changes are recorded; `nil` if none is.
  var migratingFrom: Int?
  /// The latest migration attempt, out of this shard or into it.
  var attempt: UInt64 = 0
  /// The latest stream of parts into this shard, and the number of its parts applied.
  var stream: UInt64 = 0
  var taken: UInt64 = 0
  /// The source's log time when the slots moved. Keys that had expired there must not reappear here.
  var time: UInt64 = 0
  /// Migrations of earlier rounds into this shard, and out of it, are over. Once the shard has
  /// slots, `arrivalRound` stays at the round that brought them.
  var arrivalRound: UInt32 = 0
  var departureRound: UInt32 = 0
  var assignment = SlotAssignment()

  /// Whether the shard has given slots away.
  var wasSplit: Bool { end < KeySlot.count }

  /// The first slot that is migrating, or has left keys in the table; `nil` if there is none.
  var departing: Int? { hasLeftoverKeys ? end : migratingFrom }

  /// Whether a key in the table belongs to this shard's slots.
  func owns(_ key: RawSpan) -> Bool { !hasLeftoverKeys || slot(of: key).rawValue < end }

  /// The slot that decides a key's shard.
  func slot(of key: RawSpan) -> KeySlot { KeySlot(key, keepingTogether: assignment.patterns) }

  /// Whether commands for a slot may run here.
  func serves(_ slot: KeySlot) -> Bool {
    isOwner && slot.rawValue < end && assignment.slots?.contains(Int(slot.rawValue)) != false
  }

  /// The end of its slots, if it knows it.
  var knownEnd: Int? { wasSplit ? end : assignment.slots?.upperBound }

  /// Whether these may be exactly its slots.
  func mayBe(_ slots: Range<Int>) -> Bool {
    isOwner && slots.upperBound == knownEnd ?? slots.upperBound
      && slots.lowerBound == assignment.slots?.lowerBound ?? slots.lowerBound
  }
}

/// The keys of migrating slots that were written since the attempt began. Every replica records
/// them, so that a new leader can continue. They are not replicated state: a replica restored from
/// a snapshot has none, and only some replicas have had theirs consumed.
struct ChangedKeys {
  let attempt: UInt64
  let firstSlot: Int
  /// Whether some of the keys were consumed by `take`.
  var isTaken = false
  private var known: Set<[UInt8]> = []
  private var keys: [[UInt8]] = []

  init(attempt: UInt64, firstSlot: Int) {
    self.attempt = attempt
    self.firstSlot = firstSlot
  }

  var count: Int { keys.count }

  func contains(_ key: [UInt8]) -> Bool { known.contains(key) }

  mutating func note(_ key: RawSpan) {
    let key = key.array
    if known.insert(key).inserted { keys.append(key) }
  }

  mutating func take() -> [[UInt8]] {
    defer { (keys, known, isTaken) = ([], [], true) }
    return keys
  }
}

// MARK: - Snapshots

extension Shard {
  /// Records that a key is written, if its slot is migrating.
  ///
  /// A write to a frozen slot is refused. Recording it would resend its key at every retry, and keep
  /// the slot frozen for as long as the client retries.
  mutating func noteChange(of key: RawSpan) {
    guard let first = changes?.firstSlot else { return }
    let slot = ownership.slot(of: key).rawValue
    if slot >= first, slot < ownership.end { changes?.note(key) }
  }

  /// Starts a new attempt at a running migration. A flush invalidates all that was sent, and
  /// recording every key would cost as much as resending them.
  mutating func restartMigration() {
    guard ownership.migratingFrom != nil else { return }
    ownership.attempt += 1
    ownership.migratingFrom = nil
    changes = nil
  }
}
