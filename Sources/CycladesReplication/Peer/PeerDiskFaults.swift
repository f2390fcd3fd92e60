import CycladesPaxos

/// What the heartbeats of peers say about their disks.
///
/// Each reactor of a peer reports on its own log, and an idle one notices a fault late. So a fault
/// lasts until the reactor that has reported it recovers.
struct PeerDiskFaults {
  private var byReactor: [NodeID: [UInt64: DiskFault]] = [:]

  /// The worst fault of each peer that has one.
  var worst: [NodeID: DiskFault] { byReactor.compactMapValues { $0.values.max() } }

  mutating func note(_ fault: DiskFault?, of peer: NodeID, reactor: UInt64, among count: UInt32) {
    guard fault != nil || byReactor[peer] != nil else { return }
    // The peer may have restarted with fewer reactors.
    var faults = byReactor[peer, default: [:]].filter { $0.key < count }
    faults[reactor] = fault
    byReactor[peer] = faults.isEmpty ? nil : faults
  }
}
