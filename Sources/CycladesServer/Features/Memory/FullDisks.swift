import CycladesPaxos
import CycladesTransport

/// Whose disks are almost full, and whether commands that may need more room are refused because of that.
///
/// All nodes hold the same, so their disks fill up together: then what is left is kept for the snapshots behind which
/// logs can be cut, and for deletions. But where one disk stays full while the others have room, it is smaller, or
/// something else fills it, and to refuse commands does not help it. So after some seconds the others go on, if they
/// are enough for a quorum without that node. It ends when nothing is left of its disk, which they take like any other
/// end, and gets what it missed once it is started with room.
struct FullDisks {
  /// What a node said: for how long it has been so, and when that was last heard.
  private struct Report {
    var since: Instant
    var heardAt: Instant
  }

  private var reports: [NodeID: Report] = [:]
  /// Nodes out of reach.
  private var away: Set<NodeID> = []
  /// Without how many nodes every shard has a quorum.
  private var spareCount = 0
  /// The nodes that have said lately that their disk is almost full.
  private(set) var nodes: Set<NodeID> = []
  /// Whether commands are refused for them.
  private(set) var isShort = false

  /// For how long a node is believed, which repeats itself once a second.
  private static let validity = Duration.seconds(3)
  /// For how long all nodes wait for one disk.
  private static let grace = Duration.seconds(10)
  /// A node that is started again whenever it ends is heard with pauses: it is not waited for each time.
  private static let memory = Duration.seconds(60)

  /// Hears whether the disk of a node is almost full.
  mutating func note(_ node: NodeID, isFull: Bool, now: Instant) {
    if !isFull, reports[node] == nil { return }
    reports[node] =
      isFull ? Report(since: reports[node]?.since ?? now, heardAt: now) : nil
    judge(now)
  }

  /// Learns who is out of reach, and without how many nodes every shard has a quorum; to be told once a second.
  mutating func note(away: Set<NodeID>, spareCount: Int, now: Instant) {
    self.away = away
    self.spareCount = spareCount
    judge(now)
  }

  private mutating func judge(_ now: Instant) {
    if reports.isEmpty, nodes.isEmpty { return }
    reports = reports.filter { now - $0.value.heardAt < Self.memory }
    let valid = reports.filter { now - $0.value.heardAt < Self.validity }
    nodes = Set(valid.keys)
    isShort =
      !nodes.isEmpty
      && (nodes.union(away).count > spareCount
        || valid.values.contains { now - $0.since < Self.grace })
  }
}
