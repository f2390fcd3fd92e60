import CycladesPaxos
import CycladesReplication
import CycladesStore
import CycladesTransport
import Logging

/// Enforces `maxmemory` and the disk reserve: measures the shards, evicts keys, and has commands
/// refused.
final class MemoryManager: Feature {
  private let cluster: ClusterView
  private let statistics: Statistics
  private let admission: Admission
  private let sharedHost: SharedHost?
  private let state: Guarded<MemoryLimit>
  /// The most bytes of keys and values that were measured on this node.
  private(set) var peakBytes = 0
  /// When the shards were last given their growth bounds.
  private var boundedAt = Instant(nanoseconds: 0)
  /// The shards whose departing keys are being counted.
  private var splitting: [Int] = []
  /// Shards with an eviction in flight.
  private var evicting: Set<UInt32> = []

  /// How often growth bounds are renewed when there is no limit.
  private static let boundInterval = Duration.seconds(1)
  /// How much a shard evicts at a time for another node that is over its limit.
  private static let bytesForOthers = 64 << 10

  init(_ cluster: ClusterView, statistics: Statistics, admission: Admission, host: SharedHost?) {
    self.cluster = cluster
    self.statistics = statistics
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
    measure()
  }

  /// Takes a size that was measured elsewhere into account for `peakBytes`.
  func notePeak(_ used: Int) { peakBytes = max(peakBytes, used) }

  // MARK: - Feature

  var noticeKinds: [NoticeKind] { [.memory] }

  func receive(_ notice: RawSpan, from peer: NodeID) {
    state.value.receive(notice, from: peer, now: cluster.reactor.now)
    publishShortage()
  }

  func iterationEnding() { measure() }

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
    let ownBytes = cluster.localShards.reduce(0) { $0 + $1.ownBytes }
    let used = sharedHost?.totalBytes(own: ownBytes) ?? ownBytes
    notePeak(used)
    let notice = state.value.measure(used, now: now)
    publishShortage()
    if let notice { cluster.host.remind(notice.rawSpan) }
    if let policy = state.value.eviction { evict(policy, used: used) }
    let growth = state.value.growth(ofEachOf: cluster.table.shards.count, used: used)
    for shard in cluster.localShards { shard.bound(growth: growth) }
    splitting = cluster.host.held.filter {
      cluster.host.shard(UInt32($0))?.endWithLeftoverKeys != nil
    }
    boundedAt = now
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

  /// Evicts keys from the shards that this reactor leads, from each in proportion to its size.
  private func evict(_ policy: MemoryPolicy, used: Int) {
    // A thousandth of the limit more than needed, so that not every write is followed by an
    // eviction.
    let excess = Double(state.value.excess + (limit ?? 0) / 1024 + 1)
    for group in cluster.host.held.map(UInt32.init)
    where cluster.host.leader(of: group) == cluster.id && !evicting.contains(group) {
      guard let shard = cluster.host.shard(group) else { continue }
      let share = excess * Double(shard.ownBytes) / Double(max(used, 1))
      let byteCount = state.value.excess >= 0 ? Int(share.rounded(.up)) : Self.bytesForOthers
      guard let eviction = shard.eviction(of: byteCount, policy) else { continue }
      evicting.insert(group)
      cluster.write(eviction, to: group) { [self] outcome, reply in
        evicting.remove(group)
        // Another iteration measures whether that was enough.
        cluster.reactor.schedule(after: .zero) {}
        guard outcome == .done, let count = RESPReader.integer(reply.rawSpan) else { return }
        statistics.counters.evictedKeys += UInt64(clamping: count)
      }
    }
  }
}
