package import CycladesPaxos
import Logging

extension ReplicaHost {
  /// What is wrong with this node's disk, by this reactor's log.
  package var diskFault: DiskFault? { storage.monitor.fault }

  /// The same for this node and the connected ones.
  package var diskFaults: [NodeID: DiskFault] {
    var faults = peerDirectory.diskFaults
    faults[node] = loggedDiskFault
    return faults
  }

  /// The connected peers that report a slow or stalled disk.
  var slowDisks: [NodeID] { Array(peerDirectory.diskFaults.keys) }

  /// Logs a change of `diskFault`.
  func checkDisk() {
    guard diskFault != loggedDiskFault else { return }
    loggedDiskFault = diskFault
    let metadata: Logger.Metadata = ["folder": "\(folder.path)"]
    switch diskFault {
    case .stalled:
      logger.error(
        "the disk is stalled: a write has taken over 4 seconds. Check it, and do not stop another node",
        metadata: metadata)
    case .slow:
      logger.warning(
        "the disk is slow: writes take about half a second or more. Check it, and what else uses it",
        metadata: metadata)
    case nil: logger.notice("the disk has recovered", metadata: metadata)
    }
  }
}
