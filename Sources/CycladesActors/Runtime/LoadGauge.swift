import CycladesPaxos
import CycladesReplicated
import CycladesTransport

/// Decides from the calls that a reactor leads whether the cluster's leaders are in the right place.
///
/// One leader for all shards takes the least CPU time, because their commits share entries, syncs and messages.
/// That stops paying when its methods or its reactor keep it busy.
struct LoadGauge {
  /// CPU time so far, in nanoseconds.
  struct Usage {
    var reactor: UInt64
    var methods: UInt64
  }

  private let node: NodeID
  /// Since the last sample.
  private var callsByShard: [Int]
  private var callsByOrigin: [(node: NodeID, count: Int)] = []
  private var last: (usage: Usage, at: Instant)?
  /// For how many samples in a row each has held.
  private var busyCount = 0
  private var majority: (node: NodeID, count: Int)?

  private static let interval = Duration.seconds(1)
  /// Forks cannot be undone, so a burst must not cause one.
  private static let busySamplesMin = 5
  private static let majoritySamplesMin = 10
  /// In nanoseconds. Shorter methods take less than spread leaders add to each call.
  private static let longMethod: UInt64 = 100_000
  /// In cores: when to spread the leaders, and how long to keep them spread.
  private static let methodLoads = (busy: 0.3, light: 0.05)
  private static let reactorLoads = (busy: 0.9, light: 0.4)
  /// Fewer calls in a sample are not worth a transfer.
  private static let followedCallsMin = 100

  init(shardCount: Int, node: NodeID) {
    self.node = node
    callsByShard = Array(repeating: 0, count: shardCount)
  }

  @inline(__always) mutating func noteRun(in shard: UInt32) { callsByShard[Int(shard)] += 1 }

  @inline(__always) mutating func noteCall(from origin: NodeID) {
    for index in callsByOrigin.indices where callsByOrigin[index].node == origin {
      return callsByOrigin[index].count += 1
    }
    callsByOrigin.append((origin, 1))
  }

  func isDue(at now: Instant) -> Bool { last.map { now - $0.at >= Self.interval } ?? true }

  mutating func sample(_ usage: Usage, at now: Instant) -> LayoutRequest? {
    defer {
      callsByShard = callsByShard.map { _ in 0 }
      callsByOrigin = []
    }
    guard let (before, start) = exchange(&last, with: (usage, now)) else { return nil }
    let elapsed = Double(now.nanoseconds - start.nanoseconds)
    let runs = callsByShard.reduce(0, +)
    // A thread that exits takes its time with it.
    let methodTime = usage.methods - min(usage.methods, before.methods)
    let methods = methodTime >= UInt64(runs) * Self.longMethod ? Double(methodTime) / elapsed : 0
    let reactor = Double(usage.reactor - before.reactor) / elapsed
    // One hot shard would be as hot anywhere.
    let isDivisible = runs > 0 && 3 * callsByShard.max()! <= 2 * runs
    let isBusy =
      isDivisible && (methods >= Self.methodLoads.busy || reactor >= Self.reactorLoads.busy)
    busyCount = isBusy ? busyCount + 1 : 0

    let calls = callsByOrigin.reduce(0) { $0 + $1.count }
    let origin = callsByOrigin.first {
      3 * $0.count >= 2 * calls && $0.count >= Self.followedCallsMin
    }?.node
    majority = origin.map { ($0, majority?.node == $0 ? majority!.count + 1 : 1) }

    if busyCount >= Self.busySamplesMin { return .spreadLeaders }
    if runs > 0, methods >= Self.methodLoads.light { return .keepLeadersSpread }
    if let majority, majority.node != node, majority.count.isMultiple(of: Self.majoritySamplesMin) {
      return .gatherLeaders(on: majority.node)
    }
    return runs > 0 && reactor >= Self.reactorLoads.light ? .keepLeadersSpread : nil
  }
}
