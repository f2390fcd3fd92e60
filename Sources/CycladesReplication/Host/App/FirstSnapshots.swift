import CycladesPaxos

/// Gives a replica without a state a new snapshot in place of the log.
///
/// It may run a later release of the app, with another initial state or another `apply`.
struct FirstSnapshots {
  private struct Request {
    var slot: Slot
    var askedAt: UInt64
    /// The peers that have no offer yet, because the host writes one snapshot at a time.
    var peers: Set<NodeID> = []
  }

  /// By group.
  private var requests: [Int: Request] = [:]

  /// A peer repeats its request until it has the state. A request ends after this long without one.
  private static let requestTimeout: UInt64 = 5_000_000_000

  /// Notes that a peer asks for the first entry of a group that has applied `slot`.
  mutating func request(_ group: Int, through slot: Slot, for peer: NodeID, now: UInt64) {
    var request = requests[group] ?? Request(slot: slot, askedAt: now)
    request.askedAt = now
    request.peers.insert(peer)
    requests[group] = request
  }

  mutating func tick(_ now: UInt64, _ snapshots: Snapshots) {
    if requests.isEmpty { return }
    requests = requests.filter { now - $0.value.askedAt <= Self.requestTimeout }
    for (group, request) in requests.sorted(by: { $0.key < $1.key }) {
      for peer in request.peers.sorted()
      where snapshots.offer(group, to: peer, covering: request.slot, now: now) {
        requests[group]?.peers.remove(peer)
      }
    }
  }
}
