import CycladesPlanted
import CycladesReplicated
import CycladesReplication
import CycladesState
import CycladesTransport

/// Divides `memoryBytesMax` on one reactor, and holds writers back when a disk does not keep up.
///
/// An eighth is for the write buffers, a quarter for sealed ones that wait for the disk, and up to half
/// for active actors.
struct StorageBudget {
  /// These values are on the wire.
  enum Alarm: UInt8, CaseIterable {
    case slowDisk, fullDisk, shortDisk, exhaustedDisk, diskBeyondHelp
  }

  /// What the reactors of a node share.
  final class Alarms: Sendable {
    fileprivate struct State {
      var cluster = ClusterAlarm()
      /// A bit for each reactor that raises it.
      var reactors: UInt64 = 0
    }

    fileprivate let states = Lock(Alarm.allCases.map { _ in State() })

    func note(_ alarm: Alarm, of peer: NodeID, isRaised: Bool, at now: Instant) {
      states.withLock { $0[Int(alarm.rawValue)].cluster.note(peer, isRaised: isRaised, at: now) }
    }

    /// A node whose disk is full.
    func fullNode(own node: NodeID) -> NodeID? {
      let state = states.withLock { $0[Int(Alarm.fullDisk.rawValue)] }
      return state.reactors != 0 ? node : state.cluster.peer
    }
  }

  let alarms: Alarms
  /// The size at which a shard's buffer is sealed; `nil` for actors in memory.
  let sealBytes: Int?
  private let byteCount: Int
  /// These hold for any node of the cluster.
  private(set) var isDiskSlow = false
  private(set) var diskLevel = DiskLevel.normal
  var isDiskFull: Bool { diskLevel >= .full }
  /// The most data that this reactor has had since a disk became full.
  private var liveBytesWhenFull = 0
  /// Set when a full disk is no longer waited for, until it has room.
  private var leavesFullDiskBehind = false
  private let hasSpareReplica: Bool
  /// What the leaders may write until the next tick.
  private var burstBytes = Int.max
  /// Whether the actors that were not used lately are to be evicted now.
  private(set) var isOverBudget = false

  /// A seal blocks the reactor for some milliseconds at the upper bound.
  private static let sealByteCounts = 4 << 10...4 << 20
  /// More runs than this in a shard mean that the merges are behind.
  private static let runCountMax = 48
  /// So little data is not what has filled a disk, unless that is tiny.
  private static let negligibleBytes = 16 << 20

  init(
    _ options: ActorOptions, nodeBytes: Int, reactorCount: Int, alarms: Alarms, hasDisk: Bool
  ) {
    let (share, bounds) = (nodeBytes / 8 / options.shards, Self.sealByteCounts)
    sealBytes =
      hasDisk ? options.sealBytes ?? min(max(share, bounds.lowerBound), bounds.upperBound) : nil
    byteCount = nodeBytes / reactorCount
    self.alarms = alarms
    hasSpareReplica = options.replicationFactor >= 3
  }

  /// The room for the commands that an archiver has yet to fetch.
  var tailBytesMax: Int { max(byteCount / 8, CommandTail.shareMin * CommandTail.sharesMax) }

  private var activeBytesTarget: Int { byteCount / 3 }

  /// An actor counts with at most this. A larger one would otherwise be evicted after each call.
  var actorBytesMax: Int { activeBytesTarget / 4 }

  var admitsWrites: Bool { !isDiskSlow && burstBytes > 0 }

  /// The log takes at least a block for each.
  mutating func noteWrite(byteCount: Int) { burstBytes -= max(byteCount, 4 << 10) }

  mutating func noteActive(byteCount: Int, recentByteCount: Int) {
    let target = activeBytesTarget
    isOverBudget = byteCount > (recentByteCount > target / 2 ? target : target + target / 2)
  }

  /// Returns the notices for the other nodes.
  ///
  /// - Parameter nodeCount: Gives the number of reachable nodes, with this one.
  mutating func tick(
    _ status: RunStatus, reactor: Int, of node: NodeID, nodeCount: () -> Int, at now: Instant
  ) -> [NodeMessage] {
    let isBehind =
      status.unwrittenBytes > max(byteCount / 4, 1 << 20) || status.runCountMax > Self.runCountMax
    var notices: [NodeMessage] = []
    /// Returns the nodes that raise it.
    func update(_ alarm: Alarm, _ isRaised: Bool) -> Set<NodeID> {
      alarms.states.withLock { states in
        var state = states[Int(alarm.rawValue)]
        defer { states[Int(alarm.rawValue)] = state }
        state.reactors = state.reactors & ~(1 << reactor) | (isRaised ? 1 << reactor : 0)
        if let notice = state.cluster.tick(isRaised: state.reactors != 0, at: now) {
          notices.append(.alarm(alarm.rawValue, isRaised: notice))
        }
        return state.reactors == 0 ? state.cluster.raisers : state.cluster.raisers.union([node])
      }
    }
    let waits = status.isReclaiming && !planted("rewritesFillDisk")
    let slow = update(.slowDisk, isBehind && status.isProgressing || waits)
    let short = update(.shortDisk, status.diskLevel >= .short)
    let full = update(.fullDisk, status.diskLevel >= .full)
    let exhausted = update(.exhaustedDisk, status.diskLevel == .exhausted)
    let beyondHelp = update(.diskBeyondHelp, status.isBeyondHelp)

    // One node whose disk is beyond help falls behind, if the others have a quorum. They do not let the
    // data outgrow it, unless that data is gone and it still has no room.
    let isDispensable = full.count == 1 && full == beyondHelp && hasSpareReplica && nodeCount() >= 3
    liveBytesWhenFull = full.isEmpty ? 0 : max(liveBytesWhenFull, status.liveBytes)
    let negligible = min(Self.negligibleBytes, status.reserveBytes)
    leavesFullDiskBehind =
      isDispensable
      && (leavesFullDiskBehind || status.liveBytes <= max(liveBytesWhenFull / 2, negligible))
    isDiskSlow = !slow.isEmpty
    diskLevel =
      if leavesFullDiskBehind {
        .normal
      } else if !exhausted.isEmpty, !isDispensable, !planted("rewritesFillDisk") {
        .exhausted
      } else {
        !full.isEmpty ? .full : !short.isEmpty ? .short : .normal
      }
    let burst = diskLevel == .normal ? status.burstBytes.usual : status.burstBytes.whenShort
    burstBytes = planted("rewritesFillDisk") ? .max : min(burstBytes, 0) + burst
    return notices
  }
}
