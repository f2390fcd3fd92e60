import CycladesOperations
import CycladesReplicated
import CycladesReplication
import CycladesState
import CycladesTransport
import DequeModule
import HashTreeCollections

/// Takes the figures of a node's actors. Its reactors only copy counts.
struct ActorSampler: MonitoredActors {
  let storedBytesMax: Int?
  private let memoryBudget: Int
  private let runtimes: [RuntimeHandle]
  private let typeNames: [String]
  private let scanner: MailboxScanner
  private let releaseCheck: ReleaseCheck?

  init(_ cluster: ActorCluster) {
    storedBytesMax = cluster.options.storedBytesMax
    memoryBudget = cluster.memoryBudget
    runtimes = cluster.runtimes
    typeNames = cluster.types.all.map(\.name)
    scanner = MailboxScanner(runtimes)
    releaseCheck = cluster.releaseCheck
  }

  func shards() async -> [UInt32: AppStatus.Actors] {
    var shards: [UInt32: AppStatus.Actors] = [:]
    var time: UInt64 = 0
    for runtime in runtimes {
      guard let part = await runtime.call({ (shards: $0.shardFigures, time: $0.time) }) else {
        return [:]
      }
      shards.merge(part.shards) { $1 }
      time = part.time
    }
    let backlogged = shards.filter { $1.mailboxCount > 0 }.map(\.key)
    let count = shards.values.reduce(0) { $0 + $1.mailboxCount }
    let scans = await scanner.scans(of: backlogged, mailboxCount: count, at: time)
    for shard in backlogged { scans[shard]?.complete(&shards[shard]!) }
    for shard in shards.keys { shards[shard]?.releaseCheck = releaseCheck?.findings(in: shard) }
    return shards
  }

  /// Adds nothing if the node has stopped. Keys are never labels, because each would be a time series.
  func addMetrics(of shards: [UInt32: AppStatus.Actors], to set: inout MetricSet) async {
    var all: [ActorCounts] = []
    var ledShards: [UInt32: AppStatus.Actors] = [:]
    for runtime in runtimes {
      let part = await runtime.call { runtime in
        (
          counts: runtime.currentCounts,
          led: runtime.shards.filter { runtime.access.term(of: $0) != nil }
        )
      }
      guard let part else { return }
      all.append(part.counts)
      for shard in part.led { ledShards[shard] = shards[shard] }
    }
    func sum(_ count: (ActorCounts) -> Int) -> Int { all.reduce(0) { $0 + count($1) } }
    set.counter("actor_calls_total", "Calls that ran on this node.", sum(\.calls))
    set.counter("actor_messages_total", "Runs of messages and timers.", sum(\.messages))
    set.counter("actor_failures_total", "Runs whose changes were discarded.", sum(\.failures))
    set.counter("actor_commits_total", "Commits that were proposed.", sum(\.commits))
    set.counter("actor_activations_total", "States that were loaded.", sum(\.activations))
    set.counter("actor_retries_total", "Calls that this node sent again.", sum(\.retries))
    set.gauge("actors_active", "Actors in memory on this node.", sum(\.active))
    set.gauge("actors_stored", "Actors with a state in the shards that it leads.", sum(\.stored))
    set.gauge("actor_messages_set_aside", "Set-aside messages in those shards.", sum(\.setAside))
    let own = AppStatus.Actors(merging: shards)
    addMetrics(of: own.storage ?? .init(), to: &set)
    let check = own.releaseCheck ?? .init()
    set.gauge(
      "actors_unreadable", "States and timers on this node that it cannot read.",
      check.unreadableCount)
    set.gauge(
      "actor_types_unknown", "Types on this node that are neither listed nor retired.",
      check.unknownTypes.count)
    set.gauge(
      "actor_shards_unchecked", "Replicas that this node has yet to check.", check.uncheckedShards)
    let led = AppStatus.Actors(merging: ledShards)
    for type in Set(typeNames).union(led.countByType.keys).sorted() {
      set.gauge(
        "actors_by_type", "Actors with a state in the led shards.", led.countByType[type] ?? 0,
        [("type", type)])
    }
    let fills = led.indexFills ?? []
    set.gauge(
      "actors_unindexed", "Actors in the led shards that a new index has yet to visit.",
      fills.reduce(0) { $0 + $1.pendingActors })
    set.gauge(
      "actor_index_fills_stuck",
      "Types whose new indexes an actor in those shards keeps incomplete.",
      fills.count { $0.problem != nil })
    if let age = own.archiveAgeMilliseconds {
      set.gauge("actor_archive_age_seconds", "The age of the last restorable time.", age / 1000)
    }
    set.gauge("actor_mailboxes", "Mailboxes with messages in the led shards.", led.mailboxCount)
    set.gauge("actor_messages_waiting", "Messages in those mailboxes.", led.waitingMessages)
    set.gauge(
      "actor_messages_outgoing", "Messages in the outboxes of the led shards.", led.outgoingMessages
    )
    set.gauge(
      "actor_mailbox_depth_max", "The most messages in one mailbox.",
      led.deepestMailboxes.first?.depth ?? 0)
    set.gauge(
      "actor_oldest_message_age_seconds", "How long the oldest message in a mailbox has waited.",
      (led.oldestMailboxes.compactMap(\.ageMilliseconds).first ?? 0) / 1000)
  }

  private func addMetrics(of storage: AppStatus.Storage, to set: inout MetricSet) {
    set.gauge("actor_memory_budget_bytes", "`memoryBytesMax`, or its default.", memoryBudget)
    set.gauge("actor_buffer_bytes", "States and keys that are not in a run.", storage.bufferBytes)
    set.gauge("actor_active_bytes", "Estimated memory of active actors.", storage.activeBytes)
    set.gauge("actor_index_bytes", "Indexes and filters of the runs.", storage.indexBytes)
    set.gauge("actor_run_bytes", "The size of this node's runs on disk.", storage.diskBytes)
    set.gauge("actor_runs", "The number of those runs.", storage.runCount)
    set.gauge("actor_runs_damaged", "Runs that wait for a repair.", storage.damagedRuns)
    set.counter("actor_cold_reads_total", "Blocks that calls read from runs.", storage.coldReads)
    set.counter("actor_merges_total", "Merges of runs.", storage.merges)
    set.counter("actor_written_bytes_total", "Written to runs and snapshots.", storage.writtenBytes)
  }
}

extension ActorRuntime {
  /// The present, on the scale of log time.
  fileprivate var time: UInt64 { (access as? MemoryShard)?.time ?? reactor.wallClockMilliseconds }

  private func storage(of machine: TypedMachine<ActorShard>, _ shard: UInt32) -> AppStatus.Storage {
    let runs = machine.state.runs
    var storage = AppStatus.Storage()
    storage.bufferBytes = machine.bufferedByteCount + runs.unwrittenByteCount
    storage.indexBytes = runs.indexByteCount
    storage.activeBytes = leader(of: shard)?.scheduler.estimatedByteCount ?? 0
    storage.diskBytes = runs.byteCount - runs.unwrittenByteCount
    storage.runCount = runs.count
    storage.damagedRuns = runs.damagedCount
    storage.coldReads = coldReadCounts[Int(shard)]
    storage.merges = access.runCounters(of: shard).merges
    storage.writtenBytes = access.runCounters(of: shard).writtenBytes
    storage.isDiskFull = budget.isDiskFull
    return storage
  }

  private func indexFills(of state: ActorShard) -> [AppStatus.IndexFill]? {
    guard let catalog = state.indexes?.catalog, catalog.hasFills else { return nil }
    return catalog.types.compactMap { type, entry in
      guard let fill = entry.fill, !entry.incomplete.isEmpty else { return nil }
      return AppStatus.IndexFill(
        type: type.text, indexes: entry.incomplete.map(\.name).sorted(),
        pendingActors: max(0, (state.countByType[type.text] ?? 0) - fill.visitedCount),
        problem: fill.problem)
    }
  }

  fileprivate var shardFigures: [UInt32: AppStatus.Actors] {
    shards.reduce(into: [:]) { all, shard in
      guard let machine = access.machine(of: shard) else { return }
      let state = machine.state
      var figures = AppStatus.Actors()
      figures.countByType = state.countByType
      figures.countByType[UniqueClaim.typeName] = nil
      figures.indexFills = indexFills(of: state)
      figures.archiveAgeMilliseconds = state.archive?.age(at: time)
      figures.storage = storage(of: machine, shard)
      figures.storedBytes = machine.storedByteCount
      figures.mailboxCount = state.mailboxes.count
      // A lower bound, until a scan has counted them.
      figures.waitingMessages = figures.mailboxCount
      if let held = state.held {
        figures.outgoingMessages = held.outbox.queues.values.reduce(0) { $0 + $1.messages.count }
        figures.setAsideCount = held.setAside.entries.count
        figures.setAside = held.setAside.entries.prefix(AppStatus.Actors.rowsMax).map {
          AppStatus.SetAsideMessage(
            id: EventPosition(shard: Int(shard), index: $0.number).description,
            type: $0.envelope.actor.type, key: $0.envelope.actor.key,
            method: $0.envelope.invocation.method, reason: $0.reason)
        }
      }
      all[shard] = figures
    }
  }
}
