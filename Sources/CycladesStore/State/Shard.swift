internal import CycladesStateMachine
internal import CycladesTransport
internal import Synchronization

/// The state that commands operate on. The command handlers are its extensions in `Handlers`.
struct Shard: ~Copyable {
  var table: Table
  /// The rules by which commands are applied at this position of the log.
  var clusterVersion = ClusterVersion.v1
  /// The largest value that a command may create.
  let valueBytesMax: Int
  /// The limit on the size of all keys and values during the current command.
  var bytesMax = boundless
  /// Whether this was the only shard with slots when it was created.
  let isAlone: Bool
  /// Whether this shard owns the whole keyspace.
  var hasAllSlots: Bool {
    !ownership.wasSplit && ownership.assignment.slots.map { $0.count == KeySlot.count } ?? isAlone
  }
  /// The keys of prepared transactions.
  var locks = LockTable()
  var observers = ShardObservers()
  var scope = CommandScope()
  /// Why the current command goes back to its sender, if it does.
  var deferral: Deferral?
  /// The blocked clients of all nodes, from cluster version 3.
  var waiters = WaitQueues()
  /// Counts random draws, so that consecutive ones differ.
  var draws = DrawCount()
  /// The hash slots that this shard owns.
  var ownership = SlotOwnership() {
    didSet {
      isMoving =
        !ownership.isOwner || ownership.wasSplit || ownership.migratingFrom != nil
        || ownership.assignment.slots.map { $0.count < KeySlot.count } == true
      observers.events.patterns = ownership.assignment.patterns
      observers.events.ownedSlotsEnd = ownership.isOwner ? ownership.end : 0
      if ownership.departing != oldValue.departing || ownership.assignment != oldValue.assignment {
        table.countDeparting(from: ownership.departing, keeping: ownership.assignment.patterns)
      }
    }
  }
  var changes: ChangedKeys?
  var scripts = ScriptState()
  /// Set while a script or a transaction runs that may have to be undone.
  var checkpoint: Checkpoint?
  /// Whether commands must be checked against slot ownership, because a migration is running or has
  /// run.
  private(set) var isMoving = false
  /// Makes the type address-only. Otherwise `StoreShard.shard` yields a copy of all these fields,
  /// which a debug build of Swift 6.3 still reads after it has freed it.
  private let anchor = Atomic(false)

  /// Counts a database's keys, without the leftovers of migrated slots. Replicas may be at
  /// different points in counting those, but while any exist, a logged command that asks for the
  /// number is rejected.
  func ownCounts(of database: Int) -> KeyCounts {
    guard ownership.isOwner else { return KeyCounts() }
    var counts = table.counts(of: database)
    if ownership.hasLeftoverKeys { counts -= table.departingCounts(of: database) }
    return counts
  }

  /// Records a keyspace event, if events are enabled, and wakes the clients blocked on its key.
  @inline(__always)
  func notify(_ kind: KeyEvents.Kinds, _ event: StaticString, _ key: RawSpan) {
    if let events = table.events { events.note(kind, event, key) }
  }

  /// As `notify`, and also records `del` if the command removed the last item and with it the key.
  func notifyRemoval(_ kind: KeyEvents.Kinds, _ event: StaticString, _ key: RawSpan) {
    guard let events = table.events else { return }
    events.note(kind, event, key)
    if !table.contains(key) { events.note(.generic, "del", key) }
  }
}
