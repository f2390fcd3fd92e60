/// What one replica records about the commands that it runs. None of it is replicated.
struct ShardObservers {
  var meter: ShardMeter?
  var keyspaceStats = KeyspaceStats()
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
  fileprivate var recentWrites: RecentWrites?
}

extension Shard {
  /// Where the current script publishes.
  var outbox: Outbox? { observers.isAnnouncing ? observers.leaderOutbox : nil }

  var recentWrites: RecentWrites? {
    get { observers.recentWrites }
    set {
      (observers.recentWrites, observers.events.recentWrites) = (newValue, newValue)
      updateEventRecording()
    }
  }

  /// Has the table report changes only while someone needs them.
  mutating func updateEventRecording() {
    observers.events.watches = (
      observers.awaited.isEmpty ? nil : observers.awaited, waiters.isEmpty ? nil : waiters.watch
    )
    if observers.events.isNeeded != (table.events != nil) {
      table.events = observers.events.isNeeded ? observers.events : nil
    }
  }
}
