import CycladesReplicated
import CycladesReplication
import CycladesState
import CycladesTransport

/// Divides `memoryBytesMax` on one reactor, and holds writers back when a disk does not keep up.
///
/// An eighth is for the write buffers, a quarter for sealed ones that wait for the disk, and up to half
/// for active actors.
struct StorageBudget {
  enum Alarm: UInt8, CaseIterable { case slowDisk, fullDisk }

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
  private(set) var isDiskFull = false
  /// Whether the actors that were not used lately are to be evicted now.
  private(set) var isOverBudget = false

  /// A seal blocks the reactor for some milliseconds at the upper bound.
  private static let sealByteCounts = 4 << 10...4 << 20
  /// More runs than this in a shard mean that the merges are behind.
  private static let runCountMax = 48

  init(
    _ options: ActorOptions, nodeBytes: Int, reactorCount: Int, alarms: Alarms, hasDisk: Bool
  ) {
    let (share, bounds) = (nodeBytes / 8 / options.shards, Self.sealByteCounts)
    sealBytes =
      hasDisk ? options.sealBytes ?? min(max(share, bounds.lowerBound), bounds.upperBound) : nil
    byteCount = nodeBytes / reactorCount
    self.alarms = alarms
  }

  private var activeBytesTarget: Int { byteCount / 3 }

  /// An actor counts with at most this. A larger one would otherwise be evicted after each call.
  var actorBytesMax: Int { activeBytesTarget / 4 }

  mutating func noteActive(byteCount: Int, recentByteCount: Int) {
    let target = activeBytesTarget
    isOverBudget = byteCount > (recentByteCount > target / 2 ? target : target + target / 2)
  }

  /// Returns the notices for the other nodes.
  mutating func tick(_ status: RunStatus, reactor: Int, at now: Instant) -> [NodeMessage] {
    let isBehind =
      status.unwrittenBytes > max(byteCount / 4, 1 << 20) || status.runCountMax > Self.runCountMax
    var notices: [NodeMessage] = []
    func update(_ alarm: Alarm, _ isRaised: Bool) -> Bool {
      alarms.states.withLock { states in
        var state = states[Int(alarm.rawValue)]
        defer { states[Int(alarm.rawValue)] = state }
        state.reactors = state.reactors & ~(1 << reactor) | (isRaised ? 1 << reactor : 0)
        if let notice = state.cluster.tick(isRaised: state.reactors != 0, at: now) {
          notices.append(.alarm(alarm.rawValue, isRaised: notice))
        }
        return state.reactors != 0 || state.cluster.peer != nil
      }
    }
    let isSlow = update(.slowDisk, isBehind && status.isProgressing)
    let isFull = update(.fullDisk, status.isDiskFull)
    isDiskSlow = isSlow
    isDiskFull = isFull
    return notices
  }
}
