import CycladesPaxos
import CycladesPlanted
import CycladesTransport
import Logging

/// Keeps the files of a host's runs: writes sealed runs, merges them, and deletes those that neither a
/// machine, a snapshot nor a reader refers to.
final class RunStore: SnapshotWriterOwner {
  private enum Job {
    case flush(Run)
    case merge(RunMerge, byteCount: Int)
  }

  private unowned let host: ReplicaHost
  /// Several runs share a file when a group has two machines for a while.
  private var files: [SnapshotID: [Run]] = [:]
  private var jobs: [SnapshotID: (job: Job, writer: SnapshotWriter)] = [:]
  /// By shard, after a failure.
  private var mergeAgainAt: [Int: UInt64] = [:]
  private var flushAgainAt: UInt64 = 0
  private var isFlushFailing = false
  private var progressAt: UInt64 = 0
  private var sweepAt: UInt64 = 0
  private(set) var status = RunStatus()
  /// By shard.
  var counters: [Int: RunCounters] = [:]
  private var usage = RunUsage()
  private var gauge = DiskGauge()
  /// What the files lack of their runs.
  private var shortfalls: (bytes: [SnapshotID: Int], checkAt: UInt64) = ([:], 0)
  /// The part of the backlog that a catch-up has left.
  private var excused = (bytes: 0, runs: 0)
  /// Until then the replay of the log may add to it.
  private var replayEndsAt: UInt64?
  private(set) lazy var transfers = RunTransfers(self, host)
  private(set) lazy var repairs = RunRepairs(self, host)
  private(set) lazy var scrubber = RunScrubber(self, host)

  private static let flushesMax = 4
  /// Two, so that a long merge does not hold up those of all other groups.
  private static let mergesMax = 2
  private static let sweepInterval: UInt64 = 100_000_000
  private static let retryInterval: UInt64 = 1_000_000_000
  private static let progressTimeout: UInt64 = 3_000_000_000
  private static let replayTime: UInt64 = 2_000_000_000
  /// A replica that lacks more decided entries is catching up.
  private static let lagMax: Slot = 8

  init(_ host: ReplicaHost) { self.host = host }

  /// Takes over the runs of the snapshots that the groups start from, and removes all others.
  func open(keeping snapshots: [StoredSnapshot]) throws(ReplicationError) {
    for snapshot in snapshots {
      for named in snapshot.runs { keep(named, in: snapshot.id.group) }
    }
    let kept = Set(files.keys.map(SnapshotFormat.name))
    for name in try Files.names(in: host.folder.path)
    where SnapshotFormat.isRun(name) && !kept.contains(name) {
      try Files.removeSoon(host.folder.path + "/" + name)
    }
  }

  func stop() {
    for (_, writer) in exchange(&jobs, with: [:]).values { writer.cancel() }
    transfers.stop()
  }

  // MARK: Files

  /// In a fixed order, so that simulations repeat.
  func ids(where isIncluded: (Run) -> Bool = { _ in true }) -> [SnapshotID] {
    files.filter { $0.value.contains(where: isIncluded) }.keys.sorted {
      ($0.group, $0.slot, $0.number) < ($1.group, $1.slot, $1.number)
    }
  }

  func runs(_ id: SnapshotID) -> [Run] { files[id] ?? [] }
  func intactRun(_ id: SnapshotID) -> Run? { runs(id).first { $0.health == .intact } }
  func isWriting(_ id: SnapshotID) -> Bool { jobs[id] != nil }

  /// Takes over a run whose file is in the folder.
  func keep(_ named: NamedRun, in group: UInt32) {
    let id = SnapshotID(named, in: group)
    if !runs(id).contains(where: { $0 === named.run }) { files[id, default: []].append(named.run) }
  }

  /// Notes that a run's file is durable and intact, also for the runs that share it.
  func add(_ run: Run, of shard: Int, index: RunIndex?) {
    let id = SnapshotID(run: run.info, of: shard)
    keep(NamedRun(run: run), in: id.group)
    shortfalls.bytes[id] = nil
    for sharer in runs(id) { sharer.attach(to: host.folder.path(of: id), index: index) }
  }

  private var shards: [ShardRuns] { host.held.flatMap { host.member($0)?.shardRuns ?? [] } }

  /// The replicas that have the runs of a shard, with the one that serves it first. During a fork there are two.
  func owners(of shard: Int) -> [(replica: Group, machine: any RunMachine)] {
    host.held.reversed().compactMap(host.member).compactMap { replica in
      replica.shardRuns.first { $0.shard == shard }.map { (replica, $0.machine) }
    }
  }

  /// Puts a run in the place of those that it covers.
  func adopt(_ run: Run, of shard: Int) {
    for owner in owners(of: shard) { owner.machine.runs.adopt(run) }
  }

  private func removeUnusedFiles() {
    // A copy of the table or of a list would itself refer to the runs.
    for id in Array(files.keys) {
      for place in (0..<files[id]!.count).reversed()
      where isKnownUniquelyReferenced(&files[id]![place]) {
        files[id]!.remove(at: place)
      }
      // A file that is being replaced may have its new content already.
      guard files[id]!.isEmpty, !isWriting(id), !transfers.isFetching(id) else { continue }
      files[id] = nil
      try? Files.removeSoon(host.folder.path(of: id))
      host.folder.ballast?.refill()
    }
  }

  // MARK: Disk space

  /// Returns the room that flushes and merges need. Call `noteSpace` with the same measurement.
  func measure() -> Int {
    if host.snapshots.space.isShort, host.now >= shortfalls.checkAt { findShortfalls() }
    let stored = files.reduce(0) {
      $0 + ($1.value.first?.info.byteCount ?? 0) - (shortfalls.bytes[$1.key] ?? 0)
    }
    let merging = jobs.values.reduce(0) {
      guard case .merge(_, let byteCount) = $1.job else { return $0 }
      return $0 + max(0, byteCount - $1.writer.byteCount)
    }
    usage = RunUsage(
      shards.filter { !$0.hasLeft }.map(\.machine),
      fileBytes: jobs.values.reduce(stored) { $0 + $1.writer.byteCount },
      mergingBytes: merging, snapshotBytes: host.snapshots.byteCount)
    return usage.unwrittenBytes + usage.mergeBytes
  }

  /// Someone may have removed a file to make room. That room is not the data's, because the repair needs it.
  private func findShortfalls() {
    shortfalls = ([:], host.now + Self.retryInterval)
    for (id, runs) in files {
      guard let run = runs.first, run.path != nil else { continue }
      let byteCount: Int
      do { byteCount = try Files.size(of: host.folder.path(of: id)) } catch {
        if Files.isOutOfResources(error) { continue }
        byteCount = 0
      }
      guard byteCount < run.info.byteCount else { continue }
      shortfalls.bytes[id] = run.info.byteCount - byteCount
      if run.health == .intact { _ = run.fail("its file is missing or cut short") }
    }
  }

  func noteSpace(_ space: DiskSpace, isExhausted: Bool, now: UInt64) {
    let before = gauge.level
    defer {
      if gauge.level != before, max(gauge.level, before) >= .full {
        host.logger.notice(
          "the room for actors on this disk has changed",
          metadata: [
            "level": "\(gauge.level)", "free": "\(space.free)", "data": "\(usage.liveBytes)",
          ])
      }
    }
    gauge.update(
      space,
      reclaimableBytes: host.siblings?.total(reclaimableBytes: usage.reclaimableBytes)
        ?? usage.reclaimableBytes,
      liveBytes: usage.liveBytes * host.configuration.share.count,
      isOutOfSpace: isExhausted || isFlushFailing, now: now)
  }

  /// Whether the disk is to be measured on every tick.
  var isShortOfSpace: Bool { gauge.level != .normal || gauge.isReclaiming || isFlushFailing }

  var holdsWritersBack: Bool { gauge.isReclaiming || gauge.level == .exhausted }

  // MARK: Flushes and merges

  func tick(_ now: UInt64) {
    transfers.tick(now)
    if !host.isCalm || now >= sweepAt { startFlushes(now) }
    guard now >= sweepAt else { return }
    sweepAt = now + Self.sweepInterval / (host.snapshots.space.isShort ? 4 : 1)
    removeUnusedFiles()
    if files.isEmpty { return }
    // Such a node may well fill its disk, and must still serve deletions after a restart.
    host.folder.ballast?.keep()
    startMerges(now)
    repairs.tick(now)
    scrubber.tick(now)
    for group in host.held {
      guard let shards = host.member(group)?.shardRuns, !shards.isEmpty else { continue }
      host.snapshots.release(runsOutside: shards, of: group, now: now)
    }
  }

  private var mergeCount: Int {
    jobs.values.count { if case .merge = $0.job { true } else { false } }
  }

  private func startFlushes(_ now: UInt64) {
    status = RunStatus()
    replayEndsAt = replayEndsAt ?? now + Self.replayTime
    var isCatchingUp = now < replayEndsAt!
    for group in host.held {
      guard let replica = host.member(group) else { continue }
      for own in replica.shardRuns {
        let runs = own.machine.runs.all
        if runs.isEmpty { continue }
        if replica.withCore({ $0.lag }) > Self.lagMax { isCatchingUp = true }
        if runs.count > status.runCountMax, !own.hasLeft,
          runs.allSatisfy({ $0.health == .intact }) || planted("damageBlocksMerges")
        {
          status.runCountMax = runs.count
        }
        for run in runs { flush(run, of: own.shard, now) }
      }
    }
    if status.unwrittenBytes == 0 { isFlushFailing = false }
    status.isProgressing = now < progressAt + Self.progressTimeout && !isFlushFailing
    excused.bytes = min(isCatchingUp ? .max : excused.bytes, status.unwrittenBytes)
    excused.runs = min(isCatchingUp ? .max : excused.runs, status.runCountMax)
    status.unwrittenBytes -= excused.bytes
    status.runCountMax -= excused.runs
    status.liveBytes = usage.liveBytes
    status.reserveBytes = host.snapshots.space.reserve
    status.burstBytes = gauge.burstBytes
    status.diskLevel = gauge.level
    status.isReclaiming = gauge.isReclaiming
    status.isBeyondHelp = gauge.isBeyondHelp
    status.lacksRunForPeer = now < transfers.lacksRunUntil
  }

  private func flush(_ run: Run, of shard: Int, _ now: UInt64) {
    guard let image = run.image else { return }
    status.unwrittenBytes += image.count
    let id = SnapshotID(run: run.info, of: shard)
    if intactRun(id) != nil {
      add(run, of: shard, index: nil)
      host.snapshots.runWasWritten(of: shard, error: nil)
    } else if now >= flushAgainAt, jobs.count - mergeCount < Self.flushesMax {
      start(.flush(run), id, RunImage(image))
    }
  }

  private func startMerges(_ now: UInt64) {
    // The disk keeps room for one.
    let mergesMax = host.snapshots.space.isShort ? 1 : Self.mergesMax
    guard mergeCount < mergesMax else { return }
    let merging = jobs.compactMap { if case .merge = $1.job { Int($0.group) } else { nil } }
    let due = shards.filter {
      !$0.hasLeft && !merging.contains($0.shard) && now >= mergeAgainAt[$0.shard] ?? 0
    }
    // Measuring takes time for each run, and there may be hundreds of them and dozens of merges without room.
    var pinned: Set<RunInfo>?
    for own in due.sorted(by: { $0.machine.runs.count > $1.machine.runs.count }) {
      let machine = own.machine
      guard mergeCount < mergesMax,
        let inputs = machine.runs.nextIntactMerge(avoidsLostRuns: !planted("damageBlocksMerges"))
      else { continue }
      let merge = RunMerge(inputs, fold: machine.fold)
      let id = SnapshotID(run: merge.info, of: own.shard)
      if let run = intactRun(id) {
        machine.runs.adopt(run)
        continue
      }
      let byteCount = min(
        inputs.reduce(0) { $0 + $1.info.byteCount },
        merge.info.compacts ? machine.compactedByteCount : .max)
      if pinned == nil {
        host.snapshots.measureSpace(now)
        pinned = host.snapshots.space.isFull ? host.snapshots.runsAwaitingRelease() : []
      }
      // One snapshot keeps the inputs of all shards of a group, and further merges would take its room.
      let largest = inputs.max { $0.info.byteCount < $1.info.byteCount }!
      if !pinned!.contains(largest.info), hasRoom(toMerge: byteCount, compacts: merge.info.compacts)
      {
        start(.merge(merge, byteCount: byteCount), id, merge)
        pinned = nil
      }
    }
  }

  /// Its inputs are deleted only after the next flushes and a snapshot, so it must leave room for those.
  /// A compaction may spend a part of the ballast, because it gives more back.
  private func hasRoom(toMerge byteCount: Int, compacts: Bool) -> Bool {
    let space = host.snapshots.space
    let left = space.free - byteCount - (space.snapshotBytes - usage.mergeBytes)
    let isUrgent = compacts && gauge.level == .exhausted
    return left >= (isUrgent ? (host.folder.ballast?.capacity ?? 0) / 4 : space.reserve / 2)
  }

  private func start(_ job: Job, _ id: SnapshotID, _ source: any SnapshotSource) {
    if isWriting(id) || transfers.isFetching(id) { return }
    do {
      let writer = try SnapshotWriter(
        id, nil, source, cluster: host.cluster, node: host.node, folder: host.folder,
        reactor: host.reactor, owner: self)
      jobs[id] = (job, writer)
    } catch {
      failed(job, of: Int(id.group), error)
    }
  }

  func written(_ file: StoredSnapshot) {
    let shard = Int(file.id.group)
    switch jobs.removeValue(forKey: file.id)?.job {
    case nil: return
    case .flush(let run):
      isFlushFailing = false
      add(run, of: shard, index: try? run.index())
      host.snapshots.runWasWritten(of: shard, error: nil)
    case .merge(let merge, _):
      guard let run = merge.run else {
        try? Files.remove(file.path)
        return failed(
          .merge(merge, byteCount: 0), of: shard, ReplicationError(.ioFailed, "an input is damaged")
        )
      }
      add(run, of: shard, index: try? run.index())
      adopt(run, of: shard)
      counters[shard, default: .init()].merges += 1
    }
    counters[shard, default: .init()].writtenBytes += file.byteCount
    progressAt = host.now
    startFlushes(host.now)
    // On a short disk flushes go first, because the snapshot that makes room waits for them.
    if jobs.count == mergeCount || !host.snapshots.space.isShort { startMerges(host.now) }
  }

  func notWritten(_ id: SnapshotID, _ error: ReplicationError) {
    if let job = jobs.removeValue(forKey: id)?.job { failed(job, of: Int(id.group), error) }
  }

  private func failed(_ job: Job, of shard: Int, _ error: ReplicationError) {
    let metadata: Logger.Metadata = ["shard": "\(shard)", "error": "\(error)"]
    guard case .flush = job else {
      mergeAgainAt[shard] = host.now + (isShortOfSpace ? 1 : 5) * Self.retryInterval
      return host.logger.warning("cannot merge runs; retrying later", metadata: metadata)
    }
    flushAgainAt = host.now + Self.retryInterval / 4
    if !exchange(&isFlushFailing, with: true) {
      host.logger.error(
        "cannot write a run; actors cannot grow until a retry succeeds", metadata: metadata)
    }
    host.snapshots.runWasWritten(of: shard, error: error)
  }
}
