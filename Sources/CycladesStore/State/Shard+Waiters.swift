extension Shard {
  /// Whether the current command must leave a key's elements to clients that have waited longer.
  func withholds(_ key: RawSpan) -> Bool {
    !waiters.withheld.isEmpty && waiters.withheld.contains(HashedKey(key.array))
  }

  /// Notes that a command has added elements to a list or a sorted set, for clients that are
  /// blocked on several keys.
  @inline(__always)
  mutating func signalReady(_ key: RawSpan) {
    if let journal = table.events?.journal { journal.note([], "", key) }
    if !waiters.isEmpty { waiters.noteFilled(key) }
  }

  /// Wakes the clients that are blocked on keys of one database, or with `nil` of all. Commands
  /// that emit a keyspace event for each key need not call it.
  func signalKeys(inDatabase database: Int?) {
    observers.awaited.noteAll(inDatabase: database)
    waiters.watch.noteAll(inDatabase: database)
  }
}
