internal import CycladesReplication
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
  var transactions = TransactionState()
  /// Reads are not logged, so their fences are this replica's own.
  var readFences = Fences()
  var recentWrites: RecentWrites? {
    didSet {
      events.recentWrites = recentWrites
      updateEventRecording()
    }
  }
  var meter: ShardMeter?
  var plantedBug: TransactionBug?
  var scope = CommandScope()
  /// Why the current command goes back to its sender, if it does.
  var deferral: StepResult.Status?
  /// The blocked clients of all nodes, from cluster version 3.
  var waiters = WaitQueues()
  /// The keys that blocked clients of this node watch.
  let awaited = KeyWatch()
  /// The collector of keyspace events. The table has it only while it is needed.
  let events = KeyEvents()
  /// Whether this replica announces the current entry; see `AnnouncingMachine`.
  var isAnnouncing = true {
    didSet { events.isAnnouncing = isAnnouncing }
  }
  /// Set while this replica leads.
  var leaderOutbox: Outbox?
  /// Where the current script publishes.
  var outbox: Outbox? { isAnnouncing ? leaderOutbox : nil }
  var keyspaceStats = KeyspaceStats()
  /// Counts random draws, so that consecutive ones differ.
  var draws = DrawCount()
  /// The hash slots that this shard owns.
  var ownership = SlotOwnership() {
    didSet {
      isMoving =
        !ownership.isOwner || ownership.wasSplit || ownership.migratingFrom != nil
        || ownership.assignment.slots.map { $0.count < KeySlot.count } == true
      events.patterns = ownership.assignment.patterns
      events.ownedSlotsEnd = ownership.isOwner ? ownership.end : 0
      if ownership.departing != oldValue.departing || ownership.assignment != oldValue.assignment {
        table.countDeparting(from: ownership.departing, keeping: ownership.assignment.patterns)
      }
    }
  }
  var changes: ChangedKeys?
  /// The steps that scripts have taken so far, converted to bytes, for the work budget of
  /// transactions before cluster version 3.
  var scriptBytes = 0
  var scripts = ScriptState()
  var scriptLimits = ScriptLimits()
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

/// A command being executed. Argument 0 is the first one after the command's name.
struct Invocation: ~Escapable {
  let command: Command
  let arguments: Arguments
  /// Log time in milliseconds.
  let time: Int64
  /// The slot of the log entry, or the last one applied.
  let slot: UInt64
  let version: RESPVersion
  /// Whether it is applied from the log, and so must give the same result on all replicas.
  let isLogged: Bool
  /// Whether it is the retry of a blocked command; see ``PackedCommand/noteWait(in:)``.
  let hasWaited: Bool
  /// Whether it is a script whose commands must not allocate.
  let isShortOfMemory: Bool
  /// The selected database, for scripts and for commands without keys.
  let database: Int

  @_lifetime(copy arguments)
  init(
    command: Command, arguments: Arguments, time: Int64, slot: UInt64, version: RESPVersion,
    isLogged: Bool, hasWaited: Bool = false, isShortOfMemory: Bool = false,
    database: Int = 0
  ) {
    self.command = command
    self.arguments = arguments
    self.time = time
    self.slot = slot
    self.version = version
    self.isLogged = isLogged
    self.hasWaited = hasWaited
    self.isShortOfMemory = isShortOfMemory
    self.database = database
  }

  var count: Int { arguments.count }

  subscript(_ index: Int) -> RawSpan {
    @_lifetime(copy self)
    get { arguments[index] }
  }
}
