import CycladesPaxos
import CycladesReplication
import CycladesStore
import CycladesTransport

/// Whether this node, or another that said so lately, has as many keys and values as it may: because of its
/// memory, or of a disk that is almost full.
///
/// What a full disk means for all nodes is up to ``FullDisks``.
///
/// Where a policy lets keys go, those who lead shards remove some as soon as a node is over its limit. Commands
/// are taken meanwhile, unless memory grows in spite of it by more than a margin.
///
/// All that is asked before a command is under way. What it makes of a few bytes is looked at when it is carried
/// out, and ``growth(ofEachOf:used:)`` bounds it.
struct MemoryLimit {
  /// What there is too little of; its number is told to other nodes.
  enum Shortage: UInt8 {
    case memory = 1
    case disk = 2
    /// Of memory, but keys are going.
    case room = 3
  }

  /// What another node said, and when.
  private struct Report {
    var shortage: Shortage
    var policy: MemoryPolicy
    var time: Instant
  }

  /// In bytes; `nil` is none.
  var limit: Int? {
    didSet { if limit != oldValue { excess = -1 } }
  }
  /// Which keys may go when there is no more room.
  var policy: MemoryPolicy
  /// What there is memory for whatever the limit; `nil` when that is not known.
  private let ceiling: Int?
  /// What this node has too little of.
  private(set) var own: Shortage?
  /// The bytes that were used above the limit when that was last measured; below 0 when there was room.
  private(set) var excess = -1
  /// The least that this was since there was no room.
  private var leastExcess = 0
  private var others: [NodeID: Report] = [:]
  private var toldAt: Instant?
  private var measuredAt: Instant?
  /// Whether the disk was almost full when it was last looked at.
  private(set) var isDiskFull = false
  private var diskSeenAt: Instant?
  /// The disks of all nodes.
  private(set) var disks = FullDisks()

  /// How often a node that is full says so, and for how long it is believed.
  private static let interval = Duration.seconds(1)
  private static let validity = Duration.seconds(3)

  /// What may be taken above the limit while keys are going, at least: the longest value, as it comes.
  private static let marginMin = 16 << 20

  init(_ limit: Int?, policy: MemoryPolicy = .noEviction, ceiling: Int? = nil) {
    self.limit = limit
    self.policy = policy
    self.ceiling = ceiling
  }

  /// What commands may make of keys and values that take more than they bring: the limit, or what there was above it
  /// already. Where keys can go, these make room afterwards, and so there may be as much again. `nil` is without a
  /// bound.
  private var bytesMax: Int? {
    guard let limit else { return ceiling }
    let kept = min(limit, .max / 4) + max(leastExcess, 0)
    return min(kept + (policy == .noEviction ? 0 : max(margin, kept)), ceiling ?? .max)
  }

  /// By how much such commands may let each of so many shards grow until the next measurement: by all that is left, if
  /// there is memory for it even when all of them do.
  func growth(ofEachOf shardCount: Int, used: Int) -> Int? {
    guard let bytesMax else { return nil }
    let left = bytesMax - used
    return left > 0 ? min(left, ((ceiling ?? bytesMax) - used) / shardCount) : left / shardCount
  }

  private var margin: Int { max(Self.marginMin, (limit ?? 0) / 16) }

  /// Whether commands that may need more memory are refused.
  var isShort: Bool { shortage != nil }

  /// Why they are.
  var shortage: Shortage? {
    if own == .memory || others.values.contains(where: { $0.shortage == .memory }) {
      return .memory
    }
    return disks.isShort ? .disk : nil
  }

  /// Whether this node or another has too little of something, be commands refused or not.
  var isConcerned: Bool { own != nil || !others.isEmpty }

  /// By which policy the shards that this node leads are to make room now, if at all.
  var eviction: MemoryPolicy? {
    if excess >= 0, policy != .noEviction { return policy }
    return others.values.first { $0.policy != .noEviction }?.policy
  }

  /// What there is to know about disks beside what other nodes say of theirs.
  struct DiskReport {
    /// Whether that of this node is almost full.
    var isFull: Bool
    /// See ``FullDisks``.
    var away: Set<NodeID> = []
    var spareCount = 0
  }

  /// Asks for a report now and then; `node` is this one.
  mutating func lookAtDisk(of node: NodeID, now: Instant, _ report: () -> DiskReport) {
    if let diskSeenAt, now - diskSeenAt < Self.interval { return }
    diskSeenAt = now
    let report = report()
    isDiskFull = report.isFull
    disks.note(node, isFull: report.isFull, now: now)
    disks.note(away: report.away, spareCount: report.spareCount, now: now)
  }

  /// Whether it is time to ask so many shards how much they use: of a few each turn, or that would take longer than
  /// what the turn is for.
  func isDue(_ shardCount: Int, now: Instant) -> Bool {
    shardCount <= Self.shardsAtOnce
      || measuredAt.map { now - $0 >= Self.measureInterval } ?? true
  }

  private static let shardsAtOnce = 32
  private static let measureInterval = Duration.milliseconds(20)

  /// Takes in how much is used; returns what the other nodes are to be told, if anything: the mark, the
  /// shortage or 0, and where keys are to go by which policy.
  mutating func measure(_ used: Int, now: Instant) -> [UInt8]? {
    if !others.isEmpty { others = others.filter { now - $0.value.time < Self.validity } }
    measuredAt = now
    let before = own
    let wasFull = excess >= 0
    excess = limit.map { used - $0 } ?? -1
    leastExcess = wasFull ? max(min(excess, leastExcess), 0) : excess
    let isTooMuch = excess >= (policy == .noEviction ? 0 : leastExcess + margin)
    own = isTooMuch ? .memory : isDiskFull ? .disk : excess >= 0 ? .room : nil
    guard own != before || own != nil && now - (toldAt ?? now) >= Self.interval else { return nil }
    toldAt = now
    let notice = [NoticeKind.memory.rawValue, own?.rawValue ?? 0]
    return excess >= 0 && policy != .noEviction ? notice + [policy.number] : notice
  }

  /// Records the shortage that another node has broadcast.
  mutating func receive(_ notice: RawSpan, from node: NodeID, now: Instant) {
    guard (2...3).contains(notice.byteCount) else { return }
    let policy = notice.byteCount == 3 ? MemoryPolicy(number: notice.byte(at: 2)) : nil
    let shortage = Shortage(rawValue: notice.byte(at: 1))
    others[node] = shortage.map {
      Report(shortage: $0, policy: policy ?? .noEviction, time: now)
    }
    disks.note(node, isFull: shortage == .disk, now: now)
  }
}
