import CycladesTesting
import CycladesPaxos

/// The parameters that one seed draws (swarm testing). Times are in nanoseconds of virtual time,
/// probabilities in thousandths.
struct Swarm {
  var nodes = 3
  var clients = 4
  var keys = 3
  /// Whether connections deliver in order, as TCP does.
  var isOrdered = true
  var loss: UInt64 = 0
  var duplication: UInt64 = 0
  var delayMinimum: UInt64 = 100_000
  var delaySpread: UInt64 = 400_000
  /// The transmission time of one byte of an entry. A client's entry has one byte.
  var byteTime: UInt64 = 0
  var diskSpread: UInt64 = 1_000_000
  /// The average time between faults; zero for no faults.
  var faultInterval: UInt64 = 0
  var crashWeight: UInt64 = 0
  var pauseWeight: UInt64 = 0
  /// How often a node runs a long command.
  var busyWeight: UInt64 = 0
  var partitionWeight: UInt64 = 0
  var stallWeight: UInt64 = 0
  var clogWeight: UInt64 = 0
  var outage: UInt64 = 1_000_000_000
  /// How far clocks run fast or slow, in thousandths.
  var drift: UInt64 = 0
  var window = 64
  /// How many entries one answer to a fetch brings at most.
  var learnChunk = 64
  /// How many slots are applied between two snapshots; zero for none at all.
  var compaction = 0
  /// The maximum number of slots before a snapshot that a log retains.
  var retention = 64
  var lease: Lease?
  /// The fraction of reads, in thousandths, that are follower reads.
  var readsHere: UInt64 = 0
  /// The number of nodes that start as non-members.
  var spares = 0
  /// How many of them are observers from the beginning.
  var observers = 0
  /// The fraction of the operator's changes, in thousandths, that swap voters and observers.
  var turnover: UInt64 = 100
  /// Whether the nodes have different election timeouts.
  var variesElectionTimeout = false
  /// How often, in thousandths, links are cut just when a leader learns of new members.
  var cutsAtChange: UInt64 = 0
  /// The probability that, when a node learns of a membership change, the leaving members are
  /// partitioned from the leader and the new ones.
  var splitsAtChange: UInt64 = 0
  /// The probability that a leader stops receiving messages when it sends TimeoutNow.
  var deafensAtTransfer: UInt64 = 0
  /// How often, in thousandths, the leader is lost when a snapshot was installed.
  var losesLeaderAtInstall: UInt64 = 0
  /// How often the leader alone is cut off from all others.
  var isolationWeight: UInt64 = 0
  /// The maximum number of client operations, as a percentage of the configured one.
  var operations = 100
  /// The average time between operator actions; zero for none.
  var operatorInterval: UInt64 = 0
  /// Whether the initial members start pinned to their incarnations.
  var isPinned = true
  var returnDelay: UInt64 = 3_000_000_000
  /// How long a group must be idle before it quiesces; zero for never.
  var quiescence: UInt64 = 0
  /// The size of a decision quorum; nil for a majority.
  var acceptances: Int?
  var wipeWeight: UInt64 = 0
  /// The weight of faults that corrupt a state.
  var divergeWeight: UInt64 = 0
  /// How often, in thousandths, a crash comes with damaged records.
  var rot: UInt64 = 0
  /// How many words of a snapshot travel at a time.
  var partSize = 8

  private enum Millisecond {
    static let nanoseconds: UInt64 = 1_000_000
  }

  init(_ scenario: Scenario, nodes range: ClosedRange<Int>, random: inout SplitMix) {
    func chance(_ thousandths: UInt64) -> Bool { random.chance(thousandths) }
    let everything = scenario == .swarm
    let ms = Millisecond.nanoseconds
    nodes = Int(random.uniform(UInt64(range.lowerBound)...UInt64(range.upperBound)))
    clients = Int(random.uniform(1...12))
    keys = Int(random.uniform(1...4))
    guard scenario != .calm else { return }
    window = chance(300) ? Int(random.uniform(1...8)) : 64
    learnChunk = Int(random.uniform(1...64))
    if chance(700) { compaction = Int(random.uniform(1...(chance(600) ? 3 : 20))) }
    retention = chance(700) ? Int(random.uniform(0...2)) : 64
    partSize = Int(random.uniform(1...(chance(500) ? 3 : 12)))
    drift = random.uniform(0...50)
    delaySpread = random.uniform(1...20) * ms
    diskSpread = random.uniform(1...20) * ms
    faultInterval = random.uniform(50...600) * ms
    outage = random.uniform(100...2_000) * ms
    if scenario == .lossy || everything && chance(600) {
      isOrdered = chance(400)
      loss = random.uniform(0...200)
      duplication = random.uniform(0...300)
      delaySpread = random.uniform(1...60) * ms
      clogWeight = random.uniform(0...10)
    }
    variesElectionTimeout = scenario == .reads || scenario == .turnover
    if scenario == .reads {
      isOrdered = chance(500)
      delaySpread = random.uniform(1...40) * ms
      partitionWeight = random.uniform(1...10)
      crashWeight = random.uniform(0...5)
      pauseWeight = random.uniform(0...10)
      clogWeight = random.uniform(0...10)
      operatorInterval = chance(600) ? random.uniform(50...500) * ms : 0
    }
    if scenario == .turnover {
      spares = Int(random.uniform(1...3))
      observers = spares
      window = Int(random.uniform(1...3))
      operatorInterval = random.uniform(20...300) * ms
      turnover = 800
      faultInterval = random.uniform(30...200) * ms
      cutsAtChange = 700
      partitionWeight = 10
      crashWeight = random.uniform(0...3)
      learnChunk = max(learnChunk, 8)
    }
    if scenario == .replacement {
      nodes = 3
      spares = 3
      observers = 3
      window = chance(700) ? 1 : Int(random.uniform(2...3))
      variesElectionTimeout = true
      delaySpread = random.uniform(1...5) * ms
      diskSpread = random.uniform(1...5) * ms
      operatorInterval = random.uniform(100...400) * ms
      turnover = 1_000
      faultInterval = random.uniform(400...1_200) * ms
      partitionWeight = 10
      splitsAtChange = random.uniform(200...600)
      operations = 400
      learnChunk = 64
    }
    if scenario == .leases {
      nodes = max(3, nodes)
      variesElectionTimeout = true
      operations = 400
      keys = Int(random.uniform(1...2))
      clients = Int(random.uniform(6...12))
      delaySpread = random.uniform(1...5) * ms
      diskSpread = random.uniform(1...5) * ms
      faultInterval = random.uniform(200...600) * ms
      isolationWeight = 10
      operatorInterval = chance(700) ? random.uniform(100...400) * ms : 0
      deafensAtTransfer = 600
    }
    if scenario == .snapshots {
      nodes = max(3, nodes)
      isOrdered = chance(300)
      loss = random.uniform(50...300)
      delaySpread = random.uniform(1...30) * ms
      compaction = Int(random.uniform(1...3))
      retention = Int(random.uniform(0...1))
      losesLeaderAtInstall = 500
      partitionWeight = random.uniform(1...10)
      crashWeight = random.uniform(1...5)
    }
    if scenario == .damage {
      partitionWeight = random.uniform(1...10)
      crashWeight = random.uniform(5...10)
      rot = random.uniform(300...900)
    }
    if scenario == .quorums {
      nodes = max(3, nodes)
      acceptances = Int(random.uniform(1...UInt64(nodes)))
      partitionWeight = random.uniform(1...10)
      crashWeight = random.uniform(0...5)
      variesElectionTimeout = true
    }
    if scenario == .large {
      nodes = max(3, nodes)
      clients = 20
      keys = 10
      window = 64
      learnChunk = 4
      byteTime = random.uniform(10...50) * ms
      delaySpread = random.uniform(1...5) * ms
      faultInterval = random.uniform(1_000...3_000) * ms
      crashWeight = 5
      isolationWeight = 5
    }
    if scenario == .busy {
      variesElectionTimeout = true
      faultInterval = random.uniform(300...1_500) * ms
      busyWeight = 10
      crashWeight = random.uniform(0...3)
      pauseWeight = random.uniform(0...3)
      partitionWeight = random.uniform(0...5)
      isolationWeight = random.uniform(0...5)
      operatorInterval = chance(300) ? random.uniform(200...1_000) * ms : 0
    }
    if scenario == .divergence {
      nodes = max(3, nodes)
      divergeWeight = random.uniform(2...10)
      partitionWeight = random.uniform(0...5)
      crashWeight = random.uniform(0...5)
    }
    if scenario == .partitions || everything && chance(600) {
      partitionWeight = random.uniform(1...10)
    }
    if scenario == .crashes || everything && chance(700) {
      crashWeight = random.uniform(1...10)
      pauseWeight = random.uniform(0...5)
    }
    if scenario == .disks || everything && chance(400) {
      stallWeight = random.uniform(1...10)
      crashWeight += random.uniform(0...5)
      diskSpread = random.uniform(1...100) * ms
      rot = random.uniform(0...400)
    }
    if scenario == .leases {
      lease = Lease(duration: random.uniform(400...1_500) * ms, maximumDrift: drift)
    } else if scenario == .reads || chance(400) {
      lease = Lease(duration: random.uniform(100...1_500) * ms, maximumDrift: drift)
    }
    if scenario == .reads || scenario != .leases && chance(500) {
      readsHere = random.uniform(0...1_000)
    }
    returnDelay = random.uniform(0...3) * 500 * ms
    if chance(600) { quiescence = random.uniform(1...(chance(700) ? 60 : 600)) * ms }
    if scenario == .membership || everything && chance(300) {
      spares = Int(random.uniform(0...3))
      operatorInterval = random.uniform(20...(chance(500) ? 200 : 1_000)) * ms
      if chance(600) { window = Int(random.uniform(1...4)) }
      // Every change costs a window of no-ops, too many to fetch one by one in time.
      learnChunk = max(learnChunk, 8)
      isPinned = chance(500)
      wipeWeight = random.uniform(0...5)
      cutsAtChange = chance(400) ? 500 : 0
      if chance(400) { observers = spares }
      if scenario == .membership {
        partitionWeight = random.uniform(0...10)
        crashWeight = random.uniform(0...10)
      }
    }
  }
}

extension Swarm {
  /// Keeps the faults, and sets the sizes so that a replica can catch up while writes go on.
  mutating func adaptToSteadyLoad(random: inout SplitMix) {
    nodes = max(3, nodes)
    // More would make histories too hard to check; the background load sets the rate.
    clients = min(clients, 5)
    learnChunk = 64
    partSize = max(partSize, 8)
    if compaction > 0 { compaction = Int(random.uniform(100...400)) }
    // So that the time to find a divergence is checked between the faults, too.
    if divergeWeight > 0 { delaySpread = min(delaySpread, SteadyLoad.delaySpreadMax) }
  }
}
