internal import CCycladesTable
internal import CycladesStateMachine

/// The new values of a trial run, so that its commit need not run the commands again.
///
/// It is not replicated. A replica without it, such as one restored since the trial, runs the
/// transaction's writes, with the same result.
@safe final class WriteSet {
  fileprivate let values: OpaquePointer

  fileprivate init(_ values: OpaquePointer) { unsafe self.values = values }

  deinit { unsafe cyc_write_set_free(values) }

  /// Moves each key into a set of its own.
  func split() -> [[UInt8]: WriteSet] {
    var (sets, key) = unsafe ([[UInt8]: WriteSet](), cyc_table_key())
    while let single = unsafe cyc_write_set_split(values, &key) {
      let name = unsafe Array(UnsafeBufferPointer(start: key.bytes, count: Int(key.length)))
      sets[name] = unsafe WriteSet(single)
    }
    return sets
  }
}

/// What commands on trial do besides changing values.
final class EventJournal {
  /// Keyspace events. One without a kind says that a key has got elements.
  fileprivate var events: [(kind: KeyEvents.Kinds, name: StaticString, end: Int)] = []
  fileprivate var keys = Reply()
  /// One for each change of a watched key. WATCH waits for locks, so it adds no key before the commit.
  var watchedKeys: [[UInt8]] = []

  func note(_ kind: KeyEvents.Kinds, _ name: StaticString, _ key: RawSpan) {
    keys.append(key)
    events.append((kind, name, keys.byteCount))
  }
}

extension Shard {
  /// Set during a trial whose writes can be kept.
  var journal: EventJournal? {
    get { observers.events.journal }
    set {
      (observers.events.journal, table.watched.journal) = (newValue, newValue)
      updateEventRecording()
    }
  }

  /// Begins commands that ``endTrial(keepsWrites:)`` undoes.
  mutating func beginTrial() {
    _ = beginCheckpoint()
    // Which expired keys a run removes depends on its reads too, and redo has none of those.
    if !table.hasExpiredKeys { journal = EventJournal() }
  }

  mutating func endTrial(keepsWrites: Bool) -> (values: WriteSet, journal: EventJournal)? {
    let kept = journal
    defer {
      rollBack()
      journal = nil
    }
    guard keepsWrites, let kept else { return nil }
    let values = unsafe cyc_table_undo_detach(table.raw)
    // The checkpoint has more to undo than keys, and ends an undo log.
    unsafe cyc_table_undo_begin(table.raw)
    guard let values = unsafe values else { return nil }
    return (unsafe WriteSet(values), kept)
  }

  /// Moves the values of a set into the table.
  mutating func install(_ writes: WriteSet) { unsafe cyc_table_install(table.raw, writes.values) }

  mutating func replay(_ journal: EventJournal) {
    for key in journal.watchedKeys { table.watched.note(key.rawSpan) }
    if table.events == nil && waiters.isEmpty { return }
    let keys = journal.keys.bytes
    var start = 0
    for (kind, name, end) in journal.events {
      let key = keys.rawSpan.extracting(start..<end)
      if kind.isEmpty { signalReady(key) } else { notify(kind, name, key) }
      start = end
    }
  }
}
