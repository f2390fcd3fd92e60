import CycladesPaxos
import CycladesReplication
import CycladesTransport

/// Tracks at which node each shard's commands arrive, so that this node can lead the shard.
///
/// A client of the plain port talks to one node, whichever leads. Forwarding a command costs that
/// node about as much as executing it, and the leader pays the same again. So the best leader is
/// the node at which most commands arrive; CockroachDB calls this *follow the workload*. Clients of
/// the cluster port go to the leader by themselves, so their commands count only towards the total.
/// If no node dominates, leaders are spread by the plan.
///
/// Every reactor counts its own commands and broadcasts the rates once a second. A lost broadcast
/// at worst causes a worse choice of leader until the next one.
struct ShardLoad {
  /// Commands per second for one shard: from clients pinned to a node (plain port), and from
  /// clients that follow redirects (cluster port).
  struct Rate: Equatable {
    var pinned: UInt32 = 0
    var redirectable: UInt32 = 0
  }

  /// One reactor of a node.
  private struct Source: Hashable {
    var node: NodeID
    var reactor: UInt8
  }

  private let own: Source
  private var counts: [Rate]
  private var rates: [Source: (rates: [UInt32: Rate], at: Instant)] = [:]
  private var measuredAt: Instant
  private var preferredLeaders: [UInt32: NodeID] = [:]

  private static let interval = Duration.seconds(1)
  private static let validity = Duration.seconds(3)
  /// Below this many commands per second, it does not matter which node leads a shard.
  private static let rateMin = 50

  /// Creates the tracker of one reactor of `node`.
  init(_ node: NodeID, reactor: Int, shardCount: Int, now: Instant) {
    own = Source(node: node, reactor: UInt8(truncatingIfNeeded: reactor))
    counts = Array(repeating: Rate(), count: shardCount)
    measuredAt = now
  }

  /// Counts a command for a shard.
  mutating func note(_ shard: UInt32, isPinned: Bool) {
    while counts.count <= shard { counts.append(Rate()) }
    if isPinned { counts[Int(shard)].pinned &+= 1 } else { counts[Int(shard)].redirectable &+= 1 }
  }

  /// Ends a measuring interval if it is over, and returns the notice to broadcast, if any.
  mutating func measure(now: Instant) -> [UInt8]? {
    let span = now - measuredAt
    guard span >= Self.interval else { return nil }
    measuredAt = now
    let seconds = max(span / .seconds(1), 1)
    let before = rates[own]?.rates ?? [:]
    var measured: [UInt32: Rate] = [:]
    for (shard, count) in counts.enumerated() {
      // A moving average, so that one busy second moves no leader.
      let last = before[UInt32(shard)] ?? Rate()
      let rate = Rate(
        pinned: last.pinned / 2 + UInt32(Double(count.pinned) / seconds / 2),
        redirectable: last.redirectable / 2 + UInt32(Double(count.redirectable) / seconds / 2))
      if rate != Rate() { measured[UInt32(shard)] = rate }
      counts[shard] = Rate()
    }
    rates[own] = (measured, now)
    rates = rates.filter { now - $0.value.at < Self.validity }
    return before.isEmpty && measured.isEmpty ? nil : notice(measured)
  }

  /// `{ u8 NoticeKind, u8 reactor }`, then `{ u32 shard, u32 pinned, u32 redirectable }` for each
  /// active shard.
  private func notice(_ rates: [UInt32: Rate]) -> [UInt8] {
    var notice = Reply()
    notice.append(NoticeKind.shardLoad.rawValue)
    notice.append(own.reactor)
    for (shard, rate) in rates.sorted(by: { $0.key < $1.key }) {
      for number in [shard, rate.pinned, rate.redirectable] { notice.append(littleEndian: number) }
    }
    return notice.bytes
  }

  /// Records the rates that another reactor has broadcast.
  mutating func receive(_ notice: RawSpan, from node: NodeID, now: Instant) {
    guard notice.byteCount % 12 == 2 else { return }
    var reported: [UInt32: Rate] = [:]
    for offset in stride(from: 2, to: notice.byteCount, by: 12) {
      func number(_ place: Int) -> UInt32 {
        notice.littleEndianInteger(at: offset + 4 * place, as: UInt32.self)!
      }
      reported[number(0)] = Rate(pinned: number(1), redirectable: number(2))
    }
    rates[Source(node: node, reactor: notice.byte(at: 1))] = (reported, now)
  }

  /// The node whose pinned clients send two thirds of a shard's commands; `nil` if there is none.
  ///
  /// With hysteresis, so that leadership does not flap: the node stays preferred while it has half
  /// of the commands and the total is at least half the minimum. Because this is stateful, every
  /// replica must call it periodically, whichever node leads.
  mutating func preferredLeader(of shard: UInt32) -> NodeID? {
    var byNode: [NodeID: Int] = [:]
    var total = 0
    for (source, reported) in rates {
      guard let rate = reported.rates[shard] else { continue }
      byNode[source.node, default: 0] += Int(rate.pinned)
      total += Int(rate.pinned) + Int(rate.redirectable)
    }
    let held = preferredLeaders[shard].flatMap { byNode[$0] } ?? 0
    if 2 * total < Self.rateMin || 2 * held < total { preferredLeaders[shard] = nil }
    if preferredLeaders[shard] == nil, total >= Self.rateMin {
      preferredLeaders[shard] = byNode.first { 3 * $0.value >= 2 * total }?.key
    }
    return preferredLeaders[shard]
  }
}
