import CycladesPaxos
import CycladesReplication
import CycladesServer
import CycladesStore
import CycladesTesting

/// What a seed draws before its run begins: its limits, its mix of faults, and what its operator does.
///
/// Each limit is tiny in some seeds and usual in the others, and each kind of fault is missing from
/// some. One kind can hide the bugs that another would show (swarm testing).
struct NodeSwarm {
  enum Fault: CaseIterable {
    case crash, powerCut, pause, isolation, oneWayCut, reset, stalledDisk, brokenDisk, fullDisk,
      idleClients, wrongClock, slowLinks, forgottenConnections, brokenLink
  }

  private(set) var knobs = Knobs()
  /// The size at which the leaves of collections are split; 0 for the usual one.
  let leafBytes: Int
  let receiveBlocks: Int
  private(set) var hostLimits = HostLimits()
  /// Of automatic shards. Usually every shard is small and cold, so each split is soon undone.
  private(set) var scaling = ScalingPolicy()
  /// Whether shards are large enough by that policy to be split, or to stay apart.
  let hasTinyShards: Bool
  /// The kinds of fault, each as often as its weight.
  private(set) var faults: [Fault] = []
  /// The longest time between two faults, in milliseconds.
  let faultInterval: UInt64
  /// The cluster version that the founders support until they are upgraded.
  let firstVersion: ClusterVersion
  /// Whether the disks of the healed cluster are replaced, one after the other.
  let replacesDisks: Bool
  /// Whether logs are never compacted, so that new replicas replay all earlier memberships.
  let keepsLogs: Bool
  let takesBackups: Bool
  /// Whether the healed cluster, if its shards are automatic, goes through nested splits and merges.
  let splitsTwice: Bool
  /// Whether the healed cluster must serve while one link stays broken.
  let breaksLink: Bool
  /// Usually none, so that only all founders found the cluster.
  var foundingWait: Duration?

  init(seed: UInt64, hasFaults: Bool, isSteady: Bool) {
    var random = SplitMix(seed: seed ^ 0x7377_6172_6d)
    /// A number whose logarithm is about uniform.
    func tiny(_ range: ClosedRange<Int>) -> Int? {
      guard random.chance(600) else { return nil }
      let top =
        range.lowerBound << random.index(below: (range.upperBound / range.lowerBound).log2 + 1)
      return min(range.upperBound, top + random.index(below: top))
    }
    leafBytes = tiny(24...400) ?? 0
    receiveBlocks = tiny(8...32) ?? 64
    knobs.snapshotPartBytes = tiny(512...16384) ?? knobs.snapshotPartBytes
    knobs.migrationPartBytes = tiny(512...16384) ?? knobs.migrationPartBytes
    knobs.transferPieceBytes = tiny(16...2048) ?? knobs.transferPieceBytes
    knobs.nodeSessionsMax = tiny(8...16) ?? knobs.nodeSessionsMax
    knobs.nodeReplyBytesMax = tiny(16384...131_072) ?? knobs.nodeReplyBytesMax
    knobs.clientSessionsMax = tiny(3...8) ?? knobs.clientSessionsMax
    knobs.clientReplyBytesMax = tiny(256...4096) ?? knobs.clientReplyBytesMax
    hostLimits.segmentBytes = tiny(131_072...262_144) ?? 512 << 10
    if isSteady {
      // Such a run bounds the log's size. Each part takes a disk write and each segment a tick, so
      // with tiny ones the log would outgrow that bound during a single compaction.
      (knobs.snapshotPartBytes, hostLimits.segmentBytes) = (Knobs().snapshotPartBytes, 512 << 10)
    }
    hostLimits.logBytesTarget = 2 * hostLimits.segmentBytes
    hostLimits.requestBytesTarget = tiny(64...4096) ?? hostLimits.requestBytesTarget
    hostLimits.requestsInFlightMax = tiny(1...4) ?? hostLimits.requestsInFlightMax

    (scaling.interval, scaling.coldIntervals) = (.milliseconds(150), 2 + random.index(below: 8))
    (scaling.busyTimeShare, scaling.crowdedShare, scaling.crossingCost) = (.infinity, 0, .zero)
    hasTinyShards = random.chance(250)
    if hasTinyShards {
      scaling.splitBytesMin = (random.chance(500) ? 128 : 256) << 10
      scaling.mergedBytesMax = scaling.splitBytesMin * 3 / 8
    }

    for fault in Fault.allCases where random.chance(700) {
      let weight = 1 + random.index(below: [.crash, .pause, .isolation].contains(fault) ? 6 : 3)
      faults += Array(repeating: fault, count: weight)
    }
    if faults.isEmpty { faults = [.crash] }
    faultInterval = random.uniform(400...1_400)
    let olderVersions: [ClusterVersion] = [.v4, .v5, .v6, .v6, .floor, .floor]
    firstVersion =
      hasFaults && random.chance(250)
      ? olderVersions[random.index(below: olderVersions.count)] : .latest
    replacesDisks = hasFaults && random.chance(200)
    takesBackups = hasFaults && random.chance(400)
    splitsTwice = hasFaults && !hasTinyShards && random.chance(600)
    keepsLogs = replacesDisks && !isSteady && random.chance(400)
    if keepsLogs { hostLimits.logBytesTarget = 1 << 30 }
    knobs.inlineValueBytesMax = tiny(64...2048) ?? knobs.inlineValueBytesMax
    knobs.entryBytesMax = tiny(1024...16384) ?? knobs.entryBytesMax
    if random.chance(600) { knobs.unloadedBytesMin = 0 }
    knobs.fetchedBytesMax = tiny(256...16384) ?? knobs.fetchedBytesMax
    breaksLink = hasFaults && random.chance(150)
    let wait = Duration.milliseconds(random.uniform(0...2_000))
    foundingWait = random.chance(250) ? wait : nil
  }

  /// Runs `body` under the limits that are not part of a node's configuration.
  func withLimits<Result>(_ body: () throws -> Result) rethrows -> Result {
    try Knobs.$current.withValue(knobs) { try StoreShard.withLeaves(of: leafBytes, body) }
  }
}

extension Int {
  fileprivate var log2: Int { bitWidth - 1 - leadingZeroBitCount }
}
