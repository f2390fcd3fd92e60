package import CycladesPaxos

/// One node: a Paxos core, its disk, and a minimal shell between them.
package final class SimulatedNode {
  struct Held {
    var message: Message
    var to: Int
    var token: UInt64
  }

  package let id: NodeID
  /// The core; nil while the process is down.
  package internal(set) var core: Paxos?
  var disk = Disk()
  /// The ID of the disk, which changes when the disk is wiped.
  var incarnation: UInt64
  /// Wiped disks, by incarnation. Votes that were sent before the wipe still count.
  var lostDisks: [UInt64: Disk] = [:]
  /// The last slot of the log that it dropped with its state. It has no vote until it has decided
  /// that far.
  var forgotten: Slot = 0
  var promisedAtStart = Ballot.zero
  /// Whether its state was corrupted.
  var isCorrupt = false
  /// The simulation time at which it was outvoted. Survives a restart.
  var outvotedAt: UInt64?
  /// The leader's state after a slot, on which an outvoted replica is to replay its log.
  var replacement: (machine: Machine, slot: Slot)?
  /// Incremented on every start and crash, so that events for an earlier process are ignored.
  var generation = 0
  /// Numbers the syncs, so that one that was rescheduled completes only once.
  var sync = 0
  var machine: Machine
  package internal(set) var applied: Slot = 0
  var held: [Held] = []
  var isWritingSnapshot = false
  /// The snapshot that it is receiving from a peer.
  var download: Download?
  /// The operations that this process proposed, by slot, and its pending reads.
  var proposals: [(slot: Slot, command: Command)] = []
  var readers: [Attempt] = []
  var pausedUntil: UInt64 = 0
  /// The time in a long command that the core has not been told of.
  var stalledFor: UInt64 = 0
  /// The events that arrived while the process was paused.
  var postponed: [SimulationEvent] = []
  /// The number of effects after which the process crashes.
  var crashCountdown: Int?
  let clockOffset: UInt64
  /// How fast the clock runs, in thousandths.
  let clockRate: UInt64
  /// The node's election timeout.
  var electionTimeout: UInt64 = 500_000_000
  var effects: [Effect] = []
  /// Its failure detector, and the time of its next node heartbeat.
  var failureDetector = Presence(Timing())
  var nodeHeartbeatAt: UInt64 = 0

  init(id: NodeID, machine: Machine, clockOffset: UInt64, clockRate: UInt64) {
    self.id = id
    incarnation = UInt64(id.rawValue) * 1_000
    self.machine = machine
    self.clockOffset = clockOffset
    self.clockRate = clockRate
  }

  /// The disk that a member votes with.
  func disk(of member: Member) -> Disk? {
    member.incarnation == 0 || member.incarnation == incarnation
      ? disk : lostDisks[member.incarnation]
  }

  var isMuted: Bool { (core?.commit ?? 0) < forgotten }

  package var isUp: Bool { core != nil }

  func clock(_ now: UInt64) -> UInt64 { clockOffset + now / 1000 * clockRate }
}
