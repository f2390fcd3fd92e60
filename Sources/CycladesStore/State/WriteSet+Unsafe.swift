internal import CCycladesTable
internal import CycladesStateMachine

/// The new values and the events of a trial run, so that its commit need not run the commands again.
///
/// It is not replicated. A replica without it, such as one restored since the trial, runs the
/// transaction's redo commands, with the same result.
@safe final class WriteSet {
  fileprivate let values: OpaquePointer
  fileprivate let events: EventJournal
  let version: ClusterVersion

  fileprivate init(_ values: OpaquePointer, _ events: EventJournal, _ version: ClusterVersion) {
    unsafe self.values = values
    (self.events, self.version) = (events, version)
  }

  deinit { unsafe cyc_write_set_free(values) }
}

/// Keyspace events that are held back. One without a kind says that a key has got elements.
final class EventJournal {
  fileprivate var events: [(kind: KeyEvents.Kinds, name: StaticString, end: Int)] = []
  fileprivate var keys = Reply()

  func note(_ kind: KeyEvents.Kinds, _ name: StaticString, _ key: RawSpan) {
    keys.append(key)
    events.append((kind, name, keys.byteCount))
  }
}

extension Shard {
  /// Begins commands that ``endTrial(keepsWrites:)`` undoes.
  mutating func beginTrial() {
    _ = beginCheckpoint()
    // Which expired keys a run removes depends on its reads too, and redo has none of those.
    guard !table.hasExpiredKeys else { return }
    observers.events.journal = EventJournal()
    updateEventRecording()
  }

  mutating func endTrial(keepsWrites: Bool) -> WriteSet? {
    let journal = observers.events.journal.take()
    defer {
      rollBack()
      updateEventRecording()
    }
    guard keepsWrites, let journal else { return nil }
    let values = unsafe cyc_table_undo_detach(table.raw)
    // The checkpoint has more to undo than keys, and ends an undo log.
    unsafe cyc_table_undo_begin(table.raw)
    guard let values = unsafe values else { return nil }
    return unsafe WriteSet(values, journal, clusterVersion)
  }

  mutating func install(_ writes: WriteSet) {
    unsafe cyc_table_install(table.raw, writes.values)
    if table.events == nil && waiters.isEmpty { return }
    let keys = writes.events.keys.bytes
    var start = 0
    for (kind, name, end) in writes.events.events {
      let key = keys.rawSpan.extracting(start..<end)
      if kind.isEmpty { signalReady(key) } else { notify(kind, name, key) }
      start = end
    }
  }
}
