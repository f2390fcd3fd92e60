import CycladesPaxos
import CycladesReplication
import CycladesTransport

/// Where the commands for each shard come into the cluster, so that the shard can be led there.
///
/// At the plain port a client talks to one node, whoever leads. What that node passes on costs it about
/// as much as to carry it out, and then it costs the leader as much again. So a shard is led best by
/// the node where most of its commands come in; CockroachDB calls that *follow the workload*. Clients
/// of the cluster port go to the leader by themselves: of their commands it only counts how many there
/// are. Where no node stands out, shards are led as the plan spreads them.
///
/// Every reactor counts for itself and tells all others once a second. What gets lost on the way is told
/// again, and leads to no worse than a leader in another place.
struct ShardLoad {
  /// Commands per second for one shard: from clients that are bound to a node, and from others.
  struct Rate: Equatable {
    var bound: UInt32 = 0
    var free: UInt32 = 0
  }

  /// One reactor of a node.
  private struct Source: Hashable {
    var node: NodeID
    var reactor: UInt8
  }

  private let own: Source
  private var counts: [Rate]
  private var rates: [Source: (rates: [UInt32: Rate], at: Instant)] = [:]
  private var toldAt: Instant
  private var favourites: [UInt32: NodeID] = [:]

  private static let interval = Duration.seconds(1)
  private static let validity = Duration.seconds(3)
  /// Below so many commands per second a shard may as well be led anywhere.
  private static let least = 50

  /// Made on the reactor `reactor` of `node`, for shards below `shardCount`.
  init(_ node: NodeID, reactor: Int, shardCount: Int, now: Instant) {
    own = Source(node: node, reactor: UInt8(truncatingIfNeeded: reactor))
    counts = Array(repeating: Rate(), count: shardCount)
    toldAt = now
  }

  /// Counts a command for a shard.
  mutating func note(_ shard: UInt32, isBound: Bool) {
    if isBound { counts[Int(shard)].bound &+= 1 } else { counts[Int(shard)].free &+= 1 }
  }

  /// Ends a second of counting; returns what the others are to be told, if anything.
  mutating func measure(now: Instant) -> [UInt8]? {
    let span = now - toldAt
    guard span >= Self.interval else { return nil }
    toldAt = now
    let seconds = max(span / .seconds(1), 1)
    let before = rates[own]?.rates ?? [:]
    var measured: [UInt32: Rate] = [:]
    for (shard, count) in counts.enumerated() {
      // Half of what was before: one lively second moves nothing.
      let last = before[UInt32(shard)] ?? Rate()
      let rate = Rate(
        bound: last.bound / 2 + UInt32(Double(count.bound) / seconds / 2),
        free: last.free / 2 + UInt32(Double(count.free) / seconds / 2))
      if rate != Rate() { measured[UInt32(shard)] = rate }
      counts[shard] = Rate()
    }
    rates[own] = (measured, now)
    rates = rates.filter { now - $0.value.at < Self.validity }
    return before.isEmpty && measured.isEmpty ? nil : notice(measured)
  }

  /// `{ u8 mark, u8 reactor }`, then `{ u32 shard, u32 bound, u32 free }` for each shard that has any.
  private func notice(_ rates: [UInt32: Rate]) -> [UInt8] {
    var notice = Reply()
    notice.append(NoticeKind.shardLoad.rawValue)
    notice.append(own.reactor)
    for (shard, rate) in rates.sorted(by: { $0.key < $1.key }) {
      for number in [shard, rate.bound, rate.free] { notice.append(littleEndian: number) }
    }
    return notice.bytes
  }

  /// Records the rates that another reactor has broadcast.
  mutating func receive(_ notice: RawSpan, from node: NodeID, now: Instant) {
    guard notice.byteCount % 12 == 2 else { return }
    var told: [UInt32: Rate] = [:]
    for offset in stride(from: 2, to: notice.byteCount, by: 12) {
      func number(_ place: Int) -> UInt32 {
        notice.littleEndianInteger(at: offset + 4 * place, as: UInt32.self)!
      }
      told[number(0)] = Rate(bound: number(1), free: number(2))
    }
    rates[Source(node: node, reactor: notice.byte(at: 1))] = (told, now)
  }

  /// The node where two thirds of a shard's commands come in, from clients that are bound to it; `nil` for none.
  ///
  /// It stays that as long as half of them do, and half as many as it took: a shard with just so many commands would
  /// go to and fro otherwise. So every node with a copy is to ask now and then, whoever leads the shard.
  mutating func favourite(of shard: UInt32) -> NodeID? {
    var byNode: [NodeID: Int] = [:]
    var total = 0
    for (source, told) in rates {
      guard let rate = told.rates[shard] else { continue }
      byNode[source.node, default: 0] += Int(rate.bound)
      total += Int(rate.bound) + Int(rate.free)
    }
    let held = favourites[shard].flatMap { byNode[$0] } ?? 0
    if 2 * total < Self.least || 2 * held < total { favourites[shard] = nil }
    if favourites[shard] == nil, total >= Self.least {
      favourites[shard] = byNode.first { 3 * $0.value >= 2 * total }?.key
    }
    return favourites[shard]
  }
}
