import CycladesPaxos
import CycladesReplication
import CycladesStore
import CycladesTransport

/// Evicts keys from the shards of a node that is over its limit. It runs on the first reactor.
///
/// In each round it asks the shards' leaders for their sizes and their coldest keys, and then writes
/// the evictions. So no node evicts on behalf of another, which may have died, or by the size of
/// its own replicas alone, which may lag.
///
/// Nodes with the same shards fill up together, and one round serves them all. The node that leads
/// the first shard goes at once, and the others only if they see no evictions.
final class Evictor {
  /// What the node has to do, by its own replicas.
  struct Demand {
    var policy: MemoryPolicy
    var usedBytes: Int
    var limit: Int
    /// Whether writers are waiting.
    var isUrgent: Bool

    var excess: Int { usedBytes - limit + 1 }
    /// Freed in addition, so that not every write is followed by an eviction.
    var slack: Int { limit / 256 }

    /// How much of an excess one round frees. Other nodes may be evicting other keys for it.
    func portion(of excess: Int) -> Int { min(excess, max(excess / 3, limit / 64, 1)) }
  }

  private final class Round {
    let groups: [UInt32]
    var offers: [UInt32: EvictionOffer] = [:]
    var isWriting = false
    var awaited: Set<UInt32> = []
    /// When to go on without the shards that have not answered.
    var deadline: Instant?
    var chosenCount = 0
    var evictedCount = 0

    init(_ groups: [UInt32]) { self.groups = groups }
  }

  /// Whether the leaders have already freed what this node's replicas are over the limit.
  private(set) var isSatisfied = false
  /// When keys were last evicted, or none had to be.
  private(set) var progressAt = Instant(nanoseconds: 0)

  private let cluster: ClusterView
  private var round: Round?
  private var nextRoundAt = Instant(nanoseconds: 0)
  /// Whether no other node took the victims of the last round.
  private var wasAlone = false
  /// The shards that owe an answer, which rounds skip, and their expected sizes.
  private var busy: [UInt32: Int] = [:]
  /// The shards that have not answered since a round gave up on them. No round waits for them.
  private var silent: Set<UInt32> = []
  /// Each shard's share of the last evicted bytes.
  private var shares: [UInt32: Double] = [:]

  private static let standbyDelay = Duration.milliseconds(100)
  private static let retryDelay = Duration.milliseconds(10)
  /// Long enough for a failover.
  private static let stragglerTimeout = Duration.seconds(1)

  init(_ cluster: ClusterView) { self.cluster = cluster }

  /// Call after each measurement.
  ///
  /// - Parameters:
  ///   - demand: `nil` below the limit.
  ///   - sawEvictions: Whether a local replica has evicted keys since the last call.
  func update(_ demand: Demand?, sawEvictions: Bool) {
    let now = cluster.reactor.now
    if sawEvictions || demand == nil { progressAt = now }
    if demand == nil { isSatisfied = false }
    if let round {
      guard round.awaited.isEmpty || round.deadline.map({ now >= $0 }) == true else { return }
      silent.formUnion(round.awaited)
      if !round.isWriting, let demand, write(round, demand) { return }
      self.round = nil
      if round.isWriting { wasAlone = 4 * round.evictedCount > 3 * round.chosenCount }
      if round.evictedCount == 0, demand != nil { nextRoundAt = now + Self.retryDelay }
    }
    guard let demand, now >= nextRoundAt else { return }
    let groups = cluster.table.shards.lazy.map(UInt32.init).filter(cluster.host.isHeld)
    guard let first = groups.first else { return }
    let goesAtOnce = wasAlone || cluster.host.leader(of: first) == cluster.id
    if goesAtOnce || now - progressAt >= Self.standbyDelay { ask(Array(groups), demand) }
  }

  private func ask(_ groups: [UInt32], _ demand: Demand) {
    let round = Round(groups)
    self.round = round
    for group in groups where busy[group] == nil {
      // Twice its expected share, so that there is a choice.
      let share = max(shares[group] ?? 0, 1 / Double(groups.count))
      let byteCount = Int(2 * share * Double(demand.portion(of: demand.excess) + demand.slack))
      // A replica on another reactor is taken to be of the mean size.
      busy[group] = cluster.host.shard(group)?.storedBytes ?? demand.usedBytes / groups.count
      if !silent.contains(group) { round.awaited.insert(group) }
      cluster.read(EvictionOffer.query(byteCount, demand.policy), from: group) { [self] in
        answered(group, in: round)
        guard $0 == .done else { return }
        silent.remove(group)
        round.offers[group] = EvictionOffer(decoding: $1)
      }
    }
  }

  /// Submits the evictions of a round; false if there are none.
  private func write(_ round: Round, _ demand: Demand) -> Bool {
    let usedBytes = round.groups.reduce(0) { sum, group in
      let known = round.offers[group]?.storedBytes ?? busy[group]
      let size = known ?? cluster.host.shard(group)?.storedBytes
      return sum + (size ?? demand.usedBytes / round.groups.count)
    }
    isSatisfied = usedBytes < demand.limit
    if isSatisfied {
      progressAt = cluster.reactor.now
      return false
    }
    // A shard that has not answered may have far colder keys.
    guard round.offers.count == round.groups.count || demand.isUrgent else {
      return false
    }
    let offers = round.offers.sorted { $0.key < $1.key }
    // Around a split, two leaders can count the same keys.
    let excess = demand.portion(of: min(usedBytes - demand.limit + 1, demand.excess))
    let counts = EvictionPlan.counts(of: offers.map(\.value), excess: excess, slack: demand.slack)
    let chosen = zip(offers, counts).filter { $1 > 0 }
    if chosen.isEmpty { return false }
    // Late offers must not count as its answers.
    let writes = Round(round.groups)
    writes.isWriting = true
    writes.awaited = Set(chosen.map(\.0.key))
    writes.chosenCount = counts.reduce(0, +)
    self.round = writes
    let total = chosen.reduce(0) { $0 + $1.0.value.byteCount(ofFirst: $1.1) }
    shares = [:]
    for ((group, offer), count) in chosen {
      let byteCount = offer.byteCount(ofFirst: count)
      shares[group] = Double(byteCount) / Double(total)
      busy[group] = offer.storedBytes - byteCount
      cluster.write(offer.eviction(ofFirst: count), to: group) { [self] outcome, reply in
        answered(group, in: writes)
        guard outcome == .done, let count = RESPReader.integer(reply.rawSpan), count > 0 else {
          return
        }
        writes.evictedCount += Int(count)
        progressAt = cluster.reactor.now
      }
    }
    return true
  }

  private func answered(_ group: UInt32, in round: Round) {
    busy[group] = nil
    round.awaited.remove(group)
    round.deadline = cluster.reactor.now + Self.stragglerTimeout
    // Shards cannot be measured during a completion.
    if round.awaited.isEmpty { cluster.reactor.schedule(after: .zero) {} }
  }
}
