import CycladesOperations
import CycladesPaxos
import CycladesReplication
import CycladesStore
import CycladesTransport
import Logging

/// `--shards auto`: asks the cluster map to split or merge the shards that this reactor leads.
///
/// More shards batch worse, so a shard is split only if other nodes or reactors can take a half.
final class ShardScaler: Feature {
  /// Counts of intervals.
  private struct History {
    var (hot, cold) = (0, 0)
    /// Until then the shard is not split, because scripts have used undeclared keys.
    var pinnedUntil = 0
    var warnedAt: Int?
    /// The mean time of a command in the last interval.
    var commandTime = Duration.zero
  }

  private struct ReactorID: Hashable {
    let node: NodeID
    let index: UInt8
  }

  private let cluster: ClusterView
  private let traffic: Traffic
  private let memory: MemoryManager
  private let policy: ScalingPolicy
  private let merger: ShardMerger
  private var histories: [Int: History] = [:]
  /// The interval in which each reactor of the cluster was last busy.
  private var busy: [ReactorID: Int] = [:]
  /// The requests that each reactor has lately had in an interval, and how many were in pipelines.
  private var requests: [ReactorID: (all: Int, pipelined: Int, at: Int)] = [:]
  private var requestTotal = 0
  private var intervalCount = 0
  private var mustEnable: Bool
  private var isStopped = false

  /// Loads: a hot shard takes half of a busy reactor, and two cold ones a quarter.
  private static let (hotLoad, coldLoad) = (0.5, 0.125)
  private static let reportedLoad = 0.01
  private static let pinIntervals = 3600
  /// Asking a neighbour for its size wakes its group, so that is done less often.
  private static let mergeIntervals = 3

  init(_ cluster: ClusterView, traffic: Traffic, memory: MemoryManager) {
    (self.traffic, self.memory) = (traffic, memory)
    self.cluster = cluster
    policy = cluster.configuration.scaling
    merger = ShardMerger(cluster)
    mustEnable = cluster.configuration.hasAutomaticShards && cluster.share.index == 0
  }

  var noticeKinds: [NoticeKind] { [.busy] }

  func start() { tick() }

  func release() { isStopped = true }

  /// `| kind u8 | reactor u8 |` says that it is busy. With `| requests u32 | pipelined u32 |` after that, which
  /// earlier releases ignore, it reports its clients' traffic instead.
  func receive(_ notice: RawSpan, from peer: NodeID) {
    var reader = ByteReader(notice, at: 1)
    guard let index = reader.read(UInt8.self) else { return }
    let id = ReactorID(node: peer, index: index)
    guard let all = reader.read(UInt32.self), let pipelined = reader.read(UInt32.self) else {
      return busy[id] = intervalCount
    }
    requests[id] = (Int(all), Int(pipelined), intervalCount)
  }

  private func reportTraffic() {
    let all = traffic.totals.requests - exchange(&requestTotal, with: traffic.totals.requests)
    let pipelined = exchange(&traffic.pipelinedCount, with: 0)
    requests = requests.filter { intervalCount - $0.value.at <= 2 }
    guard policy.load(count: all, time: .zero) >= Self.reportedLoad else { return }
    var notice = Reply()
    notice.append(contentsOf: [
      NoticeKind.busy.rawValue, UInt8(truncatingIfNeeded: cluster.share.index),
    ])
    for count in [all, pipelined] { notice.append(littleEndian: UInt32(clamping: count)) }
    let bytes = notice.bytes
    receive(bytes.rawSpan, from: cluster.id)
    cluster.host.remind(bytes.rawSpan)
  }

  private var pipelinedShare: Double {
    min(
      1,
      Double(requests.values.reduce(0) { $0 + $1.pipelined })
        / Double(max(1, requests.values.reduce(0) { $0 + $1.all })))
  }

  private func tick() {
    if isStopped { return }
    cluster.reactor.schedule(after: policy.interval) { [weak self] in self?.tick() }
    guard let map = cluster.map, map.version >= cluster.configuration.versionFloor else { return }
    merger.advance(map)
    guard map.layout?.isAutomatic == true else {
      if mustEnable { cluster.rebalancer?.submit("auto on \(cluster.mapGroup)") }
      if map.layout != nil { for shard in cluster.localShards { shard.meter = nil } }
      return
    }
    mustEnable = false
    measure()
    reportTraffic()
    let led = cluster.ledShards
    // A reactor runs one split at a time.
    var maySplit = led.allSatisfy { map.table.split(of: $0.number) == nil }
    for (number, store) in led where map.isSettled(number) && store.endWithLeftoverKeys == nil {
      if maySplit, let change = split(number, store, map) {
        cluster.rebalancer?.submit(change)
        maySplit = false
      } else if intervalCount % Self.mergeIntervals == 0 {
        considerMerge(number, store, map)
      }
    }
  }

  private func measure() {
    intervalCount += 1
    var loads: [(shard: Int, meter: ShardMeter, load: Double, commandTime: Duration)] = []
    for number in cluster.host.held {
      guard let store = cluster.host.shard(UInt32(number)), store.hasSlots else { continue }
      let meter = store.meter ?? ShardMeter()
      store.meter = meter
      let (count, time) = meter.take()
      loads.append((number, meter, policy.load(count: count, time: time), time / max(count, 1)))
    }
    let isBusy = loads.reduce(0) { $0 + $1.load } >= 1
    let before = histories
    histories = [:]
    for (shard, meter, load, commandTime) in loads {
      var history = before[shard] ?? History()
      history.commandTime = commandTime
      history.hot = isBusy && load >= Self.hotLoad ? history.hot + 1 : 0
      history.cold = load < Self.coldLoad ? history.cold + 1 : 0
      if meter.hasSeenUndeclaredKeys { history.pinnedUntil = intervalCount + Self.pinIntervals }
      (meter.isCold, meter.hasSeenUndeclaredKeys) = (history.cold >= policy.coldIntervals, false)
      histories[shard] = history
    }
    busy = busy.filter { intervalCount - $0.value <= policy.hotIntervals }
    if isBusy {
      cluster.host.remind(
        [NoticeKind.busy.rawValue, UInt8(truncatingIfNeeded: cluster.share.index)].rawSpan)
    }
  }

  /// The change of the map that splits a shard, if it should be split.
  private func split(_ number: Int, _ store: StoreShard, _ map: ClusterMap) -> String? {
    guard let history = histories[number] else { return nil }
    let median =
      history.hot >= policy.hotIntervals && hasIdleReactors(besides: number, map)
      ? store.medianOfLoad() : nil
    let isHot =
      median.map {
        policy.isWorthSplitting(
          commandTime: history.commandTime, crossingShare: max(pipelinedShare, $0.crossingShare))
      } ?? false
    let count = policy.shardCount(
      nodes: map.eligibleCount, replicas: ClusterMap.replicas, isCrowded: isCrowded)
    guard
      isHot
        || store.ownBytes >= policy.splitBytesMin
          && policy.isTooLarge(store.ownBytes, of: totalBytes(map), shardCount: count)
    else { return nil }
    guard history.pinnedUntil <= intervalCount else {
      warn(
        about: number,
        "not splitting a shard, because its scripts use keys that they do not declare; name those with --keep-together"
      )
      return nil
    }
    histories[number]?.hot = 0
    guard let slot = isHot ? median?.slot : store.medianOfBytes() else { return nil }
    let change = cluster.division(of: number, at: slot, isHot ? .load : .size)
    if change == nil {
      warn(
        about: number,
        "not splitting a shard, because one of its nodes is unreachable and no other can stand in")
    }
    return change
  }

  private func warn(about shard: Int, _ message: Logger.Message) {
    guard histories[shard]?.warnedAt.map({ intervalCount - $0 >= Self.pinIntervals }) ?? true else {
      return
    }
    histories[shard]?.warnedAt = intervalCount
    cluster.logger.warning(message, metadata: ["shard": "\(shard)"])
  }

  /// The size of all shards, extrapolated from those on this reactor.
  private func totalBytes(_ map: ClusterMap) -> Int {
    let slots = cluster.host.held.reduce(0) { $0 + map.table.slots(of: $1).count }
    return cluster.localShards.reduce(0) { $0 + $1.ownBytes } * KeySlot.count / max(slots, 1)
  }

  private var isCrowded: Bool {
    let bytes = cluster.localShards.reduce(0) { $0 + $1.ownBytes } * cluster.share.count
    return Double(bytes) >= policy.crowdedShare * Double(memory.capacity)
  }

  /// Whether all replicas of a new shard could go to reactors that are not busy, assuming equal nodes. One
  /// that held both halves would have more to do than before.
  private func hasIdleReactors(besides shard: Int, _ map: ClusterMap) -> Bool {
    let index = UInt8(truncatingIfNeeded: cluster.share.index)
    let holders = cluster.plannedMembers(of: shard).map { ReactorID(node: $0, index: index) }
    return Set(busy.keys).union(holders).count + holders.count <= map.eligibleCount
      * cluster.share.count
  }

  private func considerMerge(_ number: Int, _ store: StoreShard, _ map: ClusterMap) {
    let room = policy.mergedBytesMax - store.usedBytes
    guard store.meter?.isCold == true, room >= 0, let next = map.table.successor(of: number),
      map.isSettled(next)
    else { return }
    cluster.coordinator.measure(next) { [cluster] bytes in
      if let bytes, bytes <= room { cluster.rebalancer?.submit("merge \(number) \(next)") }
    }
  }
}

extension ClusterView {
  /// The change of the map that splits a shard into a spare one, or else into a new group on the
  /// same nodes, with stand-ins for unreachable ones; `nil` if too few nodes are reachable.
  func division(of shard: Int, at slot: Int, _ reason: ShardLayout.Reason) -> String? {
    guard let map, let layout = map.layout else { return nil }
    let spares = layout.shards.filter(map.table.isSpare)
    let apart = spares.first { share.owner(of: UInt32($0)) != share.owner(of: UInt32(shard)) }
    if let spare = apart ?? spares.first { return "divide \(shard) \(spare) \(slot) \(reason)" }
    let planned = plannedMembers(of: shard)
    var nodes = planned.filter(directory.isConnected)
    if nodes.count < planned.count {
      nodes += map.standIns(of: UInt32(shard), besides: nodes).filter(directory.isConnected)
    }
    guard nodes.count >= planned.count else { return nil }
    return replicaHost?.founders(on: Array(nodes.prefix(planned.count))).map {
      "divide \(shard) \(layout.groupCount) \(slot) \(reason) \(ShardLayout.text(of: $0))"
    }
  }
}
