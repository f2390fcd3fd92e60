import CycladesPaxos
import CycladesReplication
import CycladesStore
import CycladesTransport

/// Tracks whether this node, or another that has recently reported it, is out of memory or disk
/// space.
///
/// `FullDisks` decides what a full disk means for the cluster.
///
/// With an eviction policy, a node over its limit is short of memory only if it has no evictable
/// key. Writers wait while memory has grown by more than a margin despite eviction.
///
/// These checks happen before a command is submitted. Commands that turn a few bytes into large
/// values are checked when they are applied, against `growth` or `burst`.
struct MemoryLimit {
  /// What a node is short of. The raw values are part of the wire format.
  enum Shortage: UInt8 {
    case memory = 1
    case disk = 2
    case diskExhausted = 4
  }

  /// Another node's latest report.
  private struct Report {
    var shortage: Shortage
    var time: Instant
  }

  /// In bytes; `nil` for no limit.
  var limit: Int? {
    didSet {
      if limit == oldValue { return }
      excess = -1
      inheritedExcess = .max / 4
    }
  }
  /// Which keys are evicted at the limit.
  var policy: MemoryPolicy
  /// The memory available for data regardless of the limit; `nil` if unknown.
  let ceiling: Int?
  /// This node's shortage.
  private(set) var own: Shortage?
  /// The bytes above the limit at the last measurement; negative if below it.
  private(set) var excess = -1
  /// The lowest `excess` since the limit was reached.
  private var leastExcess = 0
  /// What is left of the excess that the node had when the limit was set.
  private var inheritedExcess = Int.max / 4
  private var others: [NodeID: Report] = [:]
  private var broadcastAt: Instant?
  private var measuredAt: Instant?
  /// Of this node's disk, at the last check.
  private var diskPressure = DiskPressure.normal
  var isDiskFull: Bool { diskPressure != .normal }
  private var diskCheckedAt: Instant?
  /// The disks of all nodes.
  private(set) var disks = FullDisks()

  /// How often a shortage is broadcast, and how long a report holds.
  private static let interval = Duration.seconds(1)
  private static let validity = Duration.seconds(3)

  /// The least by which commands such as COPY may exceed the limit of a cache together.
  private static let overshootMin = 16 << 20

  init(_ limit: Int?, policy: MemoryPolicy = .noEviction, ceiling: Int? = nil) {
    self.limit = limit
    self.policy = policy
    self.ceiling = ceiling
  }

  /// The size to which commands that create more than they carry may grow the data: the limit plus
  /// any excess that existed already. With eviction, which frees memory afterwards, it is twice
  /// that. `nil` for no bound.
  private var bytesMax: Int? {
    guard let limit else { return ceiling }
    let kept = min(limit, .max / 4) + max(leastExcess, 0)
    return min(kept + (policy == .noEviction ? 0 : max(Self.overshootMin, kept)), ceiling ?? .max)
  }

  /// How much such commands may grow each shard until the next measurement: by all that is left, if
  /// memory suffices even when every shard does so.
  func growth(ofEachOf shardCount: Int, used: Int) -> Int? {
    guard let bytesMax else { return nil }
    let left = bytesMax - used
    return left > 0
      ? min(left, limit ?? .max, ((ceiling ?? bytesMax) - used) / shardCount) : left / shardCount
  }

  /// What each such command may add to a cache, and all of one shard until the next measurement;
  /// `nil` if nothing is evictable. They cannot wait once they are in the log, so together
  /// they may use the memory that there is.
  func burst(ofEachOf shardCount: Int, used: Int) -> (each: Int, total: Int)? {
    guard let limit, canEvict, let total = ceiling ?? bytesMax else {
      return nil
    }
    return (limit, (total - used) / shardCount)
  }

  /// How far writes may outrun eviction.
  private var margin: Int { limit.map { max($0 / 32, min($0 / 16, 256 << 10), 1) } ?? 0 }

  /// Whether the node is over its limit, and can evict keys.
  private(set) var mustEvict = false
  private var canEvict = false

  /// Whether writes have outrun eviction. After the limit was lowered, they need not wait for all
  /// of the difference.
  var isBeyondMargin: Bool { mustEvict && excess >= inheritedExcess + margin }

  /// Whether writes have added far more than they were presumed to.
  var isOverrun: Bool { mustEvict && (excess - inheritedExcess) / 8 >= margin }

  /// What the writes in flight on this node may add; `nil` unless it evicts at a limit.
  var writeAllowance: Int? {
    if limit == nil || policy == .noEviction { return nil }
    // Only a lag stops all writes, because this node's replicas may be behind.
    return max(margin + min(inheritedExcess - excess, margin), margin / 4)
  }

  /// Whether commands that may need more memory are refused.
  var refusesCommands: Bool { shortage != nil }

  /// Why commands are refused.
  var shortage: Shortage? {
    if disks.refusesDeletions { return .diskExhausted }
    if own == .memory || others.values.contains(where: { $0.shortage == .memory }) {
      return .memory
    }
    return disks.refusesCommands ? .disk : nil
  }

  /// Whether any node has a shortage, even one that refuses no commands.
  var hasAnyShortage: Bool { own != nil || !others.isEmpty }

  /// The local inputs to `FullDisks`.
  struct DiskReport {
    var away: Set<NodeID> = []
    var faultTolerance = 0
  }

  /// Calls `report` if a check is due or the pressure has changed; `node` is this node.
  mutating func checkDisk(
    of node: NodeID, _ pressure: DiskPressure, now: Instant, _ report: () -> DiskReport
  ) {
    if pressure == diskPressure, let diskCheckedAt, now - diskCheckedAt < Self.interval { return }
    diskCheckedAt = now
    let report = report()
    diskPressure = pressure
    disks.note(node, pressure, now: now)
    disks.note(away: report.away, faultTolerance: report.faultTolerance, now: now)
  }

  /// Whether a measurement is due. A few shards are measured in every iteration; many would take
  /// longer than the iteration's own work.
  func isDue(_ shardCount: Int, now: Instant) -> Bool {
    shardCount <= Self.shardsAtOnce
      || measuredAt.map { now - $0 >= Self.measureInterval } ?? true
  }

  private static let shardsAtOnce = 32
  private static let measureInterval = Duration.milliseconds(20)

  /// Records the memory in use, and returns the notice to broadcast, if any: the `NoticeKind`, and
  /// the shortage or 0.
  mutating func measure(_ used: Int, canEvict: Bool = false, now: Instant) -> [UInt8]? {
    if !others.isEmpty { others = others.filter { now - $0.value.time < Self.validity } }
    measuredAt = now
    let before = own
    let wasFull = excess >= 0
    excess = limit.map { used - $0 } ?? -1
    leastExcess = wasFull ? max(min(excess, leastExcess), 0) : excess
    inheritedExcess = max(min(excess, inheritedExcess), 0)
    self.canEvict = canEvict
    mustEvict = excess >= 0 && canEvict
    own = excess >= 0 && !canEvict ? .memory : isDiskFull ? .disk : nil
    if diskPressure == .exhausted { own = .diskExhausted }
    guard own != before || own != nil && now - (broadcastAt ?? now) >= Self.interval else {
      return nil
    }
    broadcastAt = now
    return [NoticeKind.memory.rawValue, own?.rawValue ?? 0]
  }

  /// Records the shortage that another node has broadcast.
  mutating func receive(_ notice: RawSpan, from node: NodeID, now: Instant) {
    guard notice.byteCount == 2 else { return }
    let shortage = Shortage(rawValue: notice.byte(at: 1))
    others[node] = shortage.map { Report(shortage: $0, time: now) }
    disks.note(
      node, shortage == .diskExhausted ? .exhausted : shortage == .disk ? .full : .normal, now: now)
  }
}
