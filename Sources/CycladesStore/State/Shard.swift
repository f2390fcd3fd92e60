internal import CycladesReplication
internal import CycladesTransport

/// The state that commands work on; extensions beside this file hold the commands.
struct Shard: ~Copyable {
  var table: Table
  /// The rules by which commands are applied at this position of the log.
  var clusterVersion = ClusterVersion.v1
  /// The longest value that a command may make.
  let valueBytesMax: Int
  /// What keys and values may come to by the command at hand.
  var bytesMax = boundless
  /// Whether no other shard had slots when this one was made.
  let isAlone: Bool
  /// Whether every key there can be is this shard's.
  var hasAllSlots: Bool { isAlone && !custody.isCut }
  /// Keys that somebody on this node waits for, and those of them that were written to.
  var awaited: Set<[UInt8]> = []
  var ready: [[UInt8]] = []
  /// Where scripts publish.
  var outbox: Outbox?
  var keyUse = KeyUse()
  /// Counts what was drawn at random, so that the next draw differs.
  var draws = DrawCount()
  /// Which of the keys are the shard's own.
  var custody = Custody() {
    didSet {
      isMoving = !custody.isOwner || custody.isCut || custody.leaving != nil
      if custody.departing != oldValue.departing { table.countDeparting(from: custody.departing) }
    }
  }
  var changes: ChangedKeys?
  /// What scripts have gone through by their steps, in bytes: so it is known afterwards what one did.
  var scriptBytes = 0
  /// Whether commands are to be looked at before they are carried out: slots come, go or went.
  private(set) var isMoving = false

  /// A database's keys that no other shard has as well. Replicas may have counted more or fewer of
  /// those; but while there are any, a command of the log that asks for the number is refused.
  func ownCounts(of database: Int) -> KeyCounts {
    guard custody.isOwner else { return KeyCounts() }
    var counts = table.counts(of: database)
    if custody.hasRemains { counts -= table.departingCounts(of: database) }
    return counts
  }

  /// Notes what a command did to a key, where somebody wants to know.
  @inline(__always)
  func note(_ kind: KeyEvents.Kinds, _ event: StaticString, _ key: RawSpan) {
    if let events = table.events { events.note(kind, event, key) }
  }

  /// As `note`, for what may have taken the last of a key, and the key with it.
  func noteTaken(_ kind: KeyEvents.Kinds, _ event: StaticString, _ key: RawSpan) {
    guard let events = table.events else { return }
    events.note(kind, event, key)
    if !table.contains(key) { events.note(.generic, "del", key) }
  }

  /// Notes that there may be something to pop from a key.
  @inline(__always)
  mutating func noteReady(_ key: RawSpan) {
    if !awaited.isEmpty { noteAwaited(key) }
  }

  private mutating func noteAwaited(_ key: RawSpan) {
    let key = key.array
    if awaited.contains(key), !ready.contains(key) { ready.append(key) }
  }
}

/// A command that is being carried out. Arguments are counted without the command's name.
struct Invocation: ~Escapable {
  let command: Command
  let arguments: Arguments
  /// Log time in milliseconds.
  let time: Int64
  /// The slot of the log entry, or the last one applied.
  let slot: UInt64
  let version: RESPVersion
  /// Whether it is carried out as a part of the log, on all replicas alike.
  let isLogged: Bool
  /// Whether it is a pop that found nothing before; see ``PackedCommand/noteWait(in:)``.
  let hasWaited: Bool
  /// Whether it is a script whose commands must not need more memory.
  let isShortOfMemory: Bool
  /// The database that a command without keys, or a script, is about.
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
