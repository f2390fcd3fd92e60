import CycladesPaxos
import CycladesPlanted
import CycladesReplication
import CycladesStore
import CycladesTransport
import Logging

/// Enforces `maxmemory` and the disk reserve: measures the shards, evicts keys, and has commands
/// wait or be refused.
final class MemoryManager: IterationFeature {
  private let cluster: ClusterView
  private let statistics: Statistics
  private let admission: Admission
  private let sharedHost: SharedHost?
  private let siblings: Siblings<MemoryManager>?
  private let state: Guarded<MemoryLimit>
  /// The most bytes of keys and values that were measured on this node.
  private(set) var peakBytes = 0
  /// When the shards were last given their growth bounds.
  private var boundedAt = Instant(nanoseconds: 0)
  /// The shards whose departing keys are being counted.
  private var splitting: [Int] = []
  private let throttle: WriteThrottle
  /// Only the first reactor has one.
  private let evictor: Evictor?
  private var lag = EvictionLag()
  private let trimmer: HeapTrimmer
  /// Of this reactor's shards, at the last measurement.
  private var ownBytes = 0
  /// What transactions have staged, if `ownBytes` leaves that out.
  private var stagedBytes = 0
  private var sawEvictions = false

  /// How often growth bounds are renewed when there is no limit.
  private static let boundInterval = Duration.seconds(1)
  /// Smaller requests are accepted whatever the limit.
  private static let requestBytesMin = 16 << 10
  /// A node whose eviction is stuck for so long no longer holds up the writers of the others.
  private static let stuckDelay = Duration.seconds(2)
  private static let trimPollInterval = Duration.milliseconds(10)

  init(
    _ clients: Clients, admission: Admission, host: SharedHost?, siblings: Siblings<MemoryManager>?
  ) {
    self.siblings = siblings
    cluster = clients.cluster
    statistics = clients.statistics
    throttle = clients.throttle
    trimmer = HeapTrimmer(cluster.reactor)
    evictor = cluster.share.index == 0 ? Evictor(cluster) : nil
    self.admission = admission
    sharedHost = host
    let configuration = cluster.configuration
    state = Guarded(
      MemoryLimit(
        configuration.maximumMemoryBytes, policy: configuration.memoryPolicy,
        ceiling: configuration.memoryCeiling))
  }

  /// `maxmemory` in bytes; `nil` for no limit.
  var limit: Int? { state.value.limit }
  /// The most bytes of data that this node can hold.
  var capacity: Int { limit ?? state.value.ceiling ?? .max }
  var policy: MemoryPolicy { state.value.policy }
  /// Whether this node's disk is almost full.
  var isDiskFull: Bool { state.value.isDiskFull }
  /// The nodes whose disks are almost full.
  var fullDisks: Set<NodeID> { state.value.disks.nodes }

  func configure(limit: Int?, policy: MemoryPolicy) {
    state.value.limit = limit
    state.value.policy = policy
    boundedAt = Instant(nanoseconds: 0)
    measure()
  }

  /// Takes a size that was measured elsewhere into account for `peakBytes`.
  func notePeak(_ used: Int) { peakBytes = max(peakBytes, used) }

  /// Adds the shards' latest evictions to the statistics.
  func collectEvictions() {
    for shard in cluster.localShards { collectEvictions(of: shard) }
  }

  private func collectEvictions(of shard: StoreShard) {
    let counts = shard.takeEvictionCounts()
    guard counts.all > 0 else { return }
    sawEvictions = true
    statistics.counters.evictedKeys += UInt64(counts.led)
    throttle.noteProgress(at: cluster.reactor.now)
  }

  /// MEMORY PURGE. Has all reactors return their freed memory, and calls `done` in a later iteration.
  func purge(_ done: @escaping () -> Void) {
    siblings?.tellOthers { $0.trimmer.trim {} }
    trimmer.trim { [weak self] in self?.awaitSiblingTrims(done) }
  }

  private func awaitSiblingTrims(_ done: @escaping () -> Void) {
    guard let siblings else { return done() }
    siblings.askOthers({ $0.trimmer.isTrimming }) { [weak self] areTrimming in
      guard areTrimming.contains(true) else { return done() }
      self?.cluster.reactor.schedule(after: Self.trimPollInterval) { self?.awaitSiblingTrims(done) }
    }
  }

  // MARK: - Feature

  func release() { trimmer.release() }

  var noticeKinds: [NoticeKind] { [.memory, .evictionLag] }

  func receive(_ notice: RawSpan, from peer: NodeID) {
    guard NoticeKind(of: notice) == .memory else {
      // Only a node whose eviction makes progress sends it.
      throttle.noteProgress(at: cluster.reactor.now)
      if EvictionLag.isOverrun(notice) { throttle.noteOverrun() }
      return lag.receive(notice, from: peer, now: cluster.reactor.now)
    }
    state.value.receive(notice, from: peer, now: cluster.reactor.now)
    publishShortage()
  }

  func iterationEnding() {
    measure()
    let now = cluster.reactor.now
    let allowance = state.value.writeAllowance.map { max($0 / cluster.share.count, 1) }
    throttle.update(
      allowance: isLagging || lag.isReported(of: now) ? 0 : allowance ?? .max, now: now)
  }

  // MARK: - Measuring

  /// Keys that a split has copied exist twice for a while. They count once, so nothing is evicted
  /// for them.
  private func measure() {
    let now = cluster.reactor.now
    countDepartingKeys()
    checkDisk(now)
    let isLimited = limit != nil || state.value.hasAnyShortage || isDiskFull
    guard
      isLimited && state.value.isDue(cluster.configuration.shardGroups, now: now)
        || now - boundedAt >= Self.boundInterval
    else { return }
    let (used, evictableCount) = measureShards(now)
    notePeak(used)
    let notice = state.value.measure(used, canEvict: evictableCount > 0, now: now)
    admission.requestBytesMax =
      limit.map { max($0 - 2 * WriteThrottle.keyOverhead, Self.requestBytesMin) } ?? .max
    publishShortage()
    if let notice { cluster.host.remind(notice.rawSpan) }
    evict(used: used, now)
    trimmer.trimIfDue(
      usedBytes: used, allocatedBytes: cluster.localShards.reduce(0) { $0 + $1.allocatedBytes })
    // A cache can stage any value that it could store.
    let overstaged = max(0, stagedBytes - (limit ?? 0))
    let growth = state.value.growth(ofEachOf: cluster.table.shards.count, used: used + overstaged)
    let burst = state.value.burst(ofEachOf: cluster.table.shards.count, used: used + overstaged)
    for shard in cluster.localShards { shard.bound(growth: growth, burst: burst) }
    if state.value.isOverrun { throttle.noteOverrun() }
    splitting = cluster.host.held.filter {
      cluster.host.shard(UInt32($0))?.endWithLeftoverKeys != nil
    }
    boundedAt = now
  }

  /// Returns the totals of all reactors.
  private func measureShards(_ now: Instant) -> (usedBytes: Int, evictableCount: Int) {
    let before = exchange(&ownBytes, with: 0)
    var evictableCount = 0
    let evicts = state.value.writeAllowance != nil
    stagedBytes = 0
    for shard in cluster.localShards {
      shard.track(policy, now: now.nanoseconds / 1_000_000)
      ownBytes += evicts ? shard.storedBytes : shard.ownBytes
      if evicts { stagedBytes += shard.stagedBytes }
      evictableCount += shard.evictableCount(policy)
      collectEvictions(of: shard)
    }
    guard let sharedHost else { return (ownBytes, evictableCount) }
    // The first reactor may be idle, and would notice only at its next tick.
    if evictor == nil, state.value.mustEvict, ownBytes != before { sharedHost.tell(0) { _ in } }
    return sharedHost.totals(usedBytes: ownBytes, evictableCount: evictableCount)
  }

  private func publishShortage() {
    admission.exhausted = state.value.shortage.map {
      $0 == .memory ? .memory : $0 == .disk ? .disk : .diskReserve
    }
    cluster.rebalancer?.fullDisks = fullDisks
  }

  /// Counts some of the keys that leave a splitting shard, and asks for another iteration if more
  /// remain.
  private func countDepartingKeys() {
    for split in cluster.table.splits where !split.isDone && !splitting.contains(split.source) {
      splitting.append(split.source)
    }
    if splitting.isEmpty { return }
    splitting.removeAll { cluster.host.shard(UInt32($0))?.countDeparting() != true }
    if !splitting.isEmpty { cluster.reactor.schedule(after: .zero) {} }
  }

  private func checkDisk(_ now: Instant) {
    let wasFull = isDiskFull
    var hasChecked = false
    state.value.checkDisk(of: cluster.id, cluster.host.diskPressure, now: now) {
      hasChecked = true
      return diskReport
    }
    guard hasChecked else { return }
    publishShortage()
    if isDiskFull == wasFull { return }
    if wasFull { return cluster.logger.notice("the disk has room again") }
    cluster.logger.warning(
      """
      the disk is almost full: all nodes reject commands that may need more space, for at \
      least ten seconds. Free some space, or delete keys
      """,
      metadata: ["folder": "\(cluster.configuration.directory)"])
  }

  private var diskReport: MemoryLimit.DiskReport {
    let map = cluster.map
    let nodes = map?.nodes.filter { !$0.isAway }.map { NodeID($0.id) } ?? cluster.knownNodes
    let voters = cluster.host.heldGroups.compactMap {
      $0.membership?.members.count(where: \.kind.votes)
    }
    let replicas = voters.reduce(min(ClusterMap.replicas, nodes.count), min)
    return MemoryLimit.DiskReport(
      away: Set(nodes.filter { !cluster.directory.isConnected(to: $0) }),
      faultTolerance: (replicas - 1) / 2)
  }

  // MARK: - Evicting

  private var isLagging: Bool { state.value.isBeyondMargin && evictor?.isSatisfied == false }

  private func evict(used: Int, _ now: Instant) {
    guard let evictor else { return }
    var target = state.value.mustEvict ? limit : nil
    if planted("evictsForSilentNode"),
      lag.isReported(within: .seconds(3), of: now), !lag.isReported(of: now)
    {
      target = used - used / 16
    }
    evictor.update(
      target.map {
        Evictor.Demand(
          policy: policy, usedBytes: used, limit: $0, isUrgent: state.value.isBeyondMargin)
      },
      sawEvictions: exchange(&sawEvictions, with: false))
    let lags = isLagging && now - evictor.progressAt < Self.stuckDelay
    if let notice = lag.note(lags: lags, isOverrun: state.value.isOverrun, now: now) {
      cluster.host.remind(notice.rawSpan)
    }
  }
}
