import CycladesPaxos
import CycladesTransport
import Logging

// Detects a node that runs on a rolled-back or duplicated data folder.
//
// A folder's generation rises at every start and while the node writes, and heartbeats carry it.
// When a peer shows the known incarnation with a new boot ID:
//
// - Its generation is not above the last one heard: the folder was rolled back, or is a second
//   copy. The peer is refused permanently.
// - Its generation is higher and the previous process is gone: an ordinary restart.
// - Its generation is higher and the previous process is still alive: the peer is refused for a
//   moment, because that process may be exiting. If it stays alive, the new one is a duplicate, and
//   remains refused even after the previous one is gone.
//
// A node that has not heard from the peer since the copy was made cannot detect any of this.
//
// Another start would raise the copy's generation too, so a permanently refused node records the
// refusal and stops. Evidence from timing alone does not go that far, because the last message of a
// dead process can arrive late.

extension ReplicaHost {
  /// Two processes that overlap for this long, in nanoseconds, run on copies of one folder.
  private static let overlapMax: UInt64 = 3_000_000_000
  /// The most peers whose boot IDs fit into the superblock.
  private static let bootRecordsMax = 128

  /// The reason to refuse a peer's boot ID, if any. `isVouchedFor` means that another host of this
  /// node has accepted it.
  func conflict(about bootID: BootID, of peer: NodeID, isVouchedFor: Bool) -> BootConflict? {
    guard bootID.number != 0, var known = storage.bootRecord(of: peer),
      known.last.incarnation == bootID.incarnation, known.last.number != bootID.number
    else { return nil }
    guard bootID.generation > known.last.generation else { return .rolledBack }
    guard bootID.number != known.duplicateNumber else { return .duplicate }
    guard !isVouchedFor, peerDirectory.isAlive(peer) else { return nil }
    let overlap = peerDirectory.noteDuplicate(of: peer, bootNumber: bootID.number, now: now)
    if overlap < Self.overlapMax { return .overlapping }
    known.duplicateNumber = bootID.number
    storage.remember(known, of: peer)
    return .duplicate
  }

  /// Records the boot ID of an accepted peer; true if it is new.
  func note(_ bootID: BootID, of peer: NodeID) -> Bool {
    let known = storage.bootRecord(of: peer)
    guard bootID.number != 0,
      known != nil || folder.identity.bootRecords.count < Self.bootRecordsMax
    else {
      return false
    }
    if let last = known?.last, last.incarnation == bootID.incarnation, last.number == bootID.number
    {
      return false
    }
    // The connection to the previous process may still be open if its machine lost power.
    if known != nil { peerDirectory.link(to: peer)?.reconnect() }
    peerDirectory.forgetDuplicate(of: peer)
    var next = known ?? BootRecord(bootID)
    next.last = bootID
    storage.remember(next, of: peer)
    return true
  }

  /// The folder generation to tell peers; 0 on all hosts but the one whose folder peers track.
  var folderGeneration: UInt64 {
    configuration.bootID == nil ? folder.superblock.folderGeneration : 0
  }

  /// Stops this node because its folder was rolled back. It has forgotten promises, so it must
  /// never vote again.
  func stopAsCopy() {
    if isStopping || folder.identity.isCopy { return }
    storage.rememberBeingCopy { [self] in
      reactor.schedule(after: .zero) { [self] in
        if !isStopping {
          fail(BootID.refusal(of: node), "stopping: the data folder is a stale copy")
        }
      }
    }
  }
}
