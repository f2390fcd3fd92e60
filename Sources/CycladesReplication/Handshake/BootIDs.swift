import CycladesPaxos
import CycladesTransport
import Logging

/// Detects a node that runs on a rolled-back or duplicated data folder.
///
/// A folder's generation rises at every start and while the node writes, and heartbeats carry it.
/// When a peer shows the known incarnation with a new boot ID:
///
/// - Its generation is not above the last one heard: the folder was rolled back, or is a second
///   copy. The peer is refused permanently.
/// - Its generation is higher and the previous process is gone: an ordinary restart.
/// - Its generation is higher and the previous process is still alive: the peer is refused for a
///   moment, because that process may be exiting. If it stays alive, the new one is a duplicate, and
///   remains refused even after the previous one is gone.
///
/// A node that has not heard from the peer since the copy was made cannot detect any of this.
///
/// Another start would raise the copy's generation too, so a permanently refused node records the
/// refusal and stops. Evidence from timing alone does not go that far, because the last message of a
/// dead process can arrive late.
final class BootIDs {
  /// A second process that claimed a peer's node ID while the first seemed to be alive.
  private struct Overlap {
    var bootNumber: UInt32
    var firstSeenAt: UInt64
    /// The last heartbeat of the first process.
    var originalHeardAt: UInt64
  }

  /// Identifies this run of the node.
  private(set) var own = BootID(incarnation: 0, generation: 0, number: 0)
  private let context: HandshakeContext
  private var overlaps: [NodeID: Overlap] = [:]

  /// Two processes that overlap for this long, in nanoseconds, run on copies of one folder.
  private static let overlapMax: UInt64 = 3_000_000_000
  /// The most peers whose boot IDs fit into the superblock.
  private static let bootRecordsMax = 128

  init(_ context: HandshakeContext) { self.context = context }

  /// Records this run in the data folder, unless another host of the node has done so in its own.
  func boot() throws(ReplicationError) {
    if let shared = context.configuration.bootID {
      own = shared
    } else {
      own = try context.folder.recordBoot(UInt32(truncatingIfNeeded: context.reactor.random()) | 1)
    }
  }

  /// The folder generation to tell peers; 0 on all hosts but the one whose folder peers track.
  var folderGeneration: UInt64 {
    context.configuration.bootID == nil ? context.folder.superblock.folderGeneration : 0
  }

  /// Refuses a peer that runs on a copy of its folder, or that refuses this node.
  ///
  /// - Parameter isVouchedFor: Whether another host of this node has accepted the hello.
  func check(_ hello: PeerHello, isVouchedFor: Bool) throws(PeerRefusal) {
    let peer = hello.sender
    let refusal = refusal(of: hello.bootID, of: peer, isVouchedFor: isVouchedFor)
    switch hello.conflict {
    case nil: if let refusal { throw refusal }
    case .declaredLost:
      throw PeerRefusal(
        reason: "node \(peer) declared this node lost in a quorum recovery: rejoin with an empty "
          + "data folder and a new ID")
    case .duplicate, .rolledBack:
      // A peer that may itself run on a copied folder cannot declare this node a copy.
      if refusal == nil, hello.conflict == .rolledBack { stopAsCopy() }
      throw PeerRefusal(
        reason: "node \(peer) refuses this node (\(context.node)): \(BootID.advice)")
    case .otherCluster, .unknown:
      throw PeerRefusal(
        reason: "node \(peer) refuses this node (\(context.node)): its log has the reason")
    }
  }

  private func refusal(of bootID: BootID, of peer: NodeID, isVouchedFor: Bool) -> PeerRefusal? {
    func refuse(_ conflict: BootConflict) -> PeerRefusal {
      PeerRefusal(reason: "node \(peer) is refused: \(BootID.advice)", conflict: conflict)
    }
    guard var known = context.storage.bootRecord(of: peer),
      known.last.incarnation == bootID.incarnation, known.last.number != bootID.number
    else { return nil }
    guard bootID.generation > known.last.generation else { return refuse(.rolledBack) }
    guard bootID.number != known.duplicateNumber else { return refuse(.duplicate) }
    guard !isVouchedFor, context.directory.isAlive(peer) else { return nil }
    if overlap(of: peer, bootNumber: bootID.number) < Self.overlapMax {
      return PeerRefusal(
        reason: "an earlier process of node \(peer) still seems to be running", isTransient: true)
    }
    known.duplicateNumber = bootID.number
    context.storage.remember(known, of: peer)
    return refuse(.duplicate)
  }

  /// For how long, in nanoseconds, a peer has kept sending heartbeats since another process first
  /// claimed its node ID.
  private func overlap(of peer: NodeID, bootNumber: UInt32) -> UInt64 {
    if let known = overlaps[peer], known.bootNumber == bootNumber {
      return known.originalHeardAt - known.firstSeenAt
    }
    let now = context.now
    overlaps[peer] = Overlap(bootNumber: bootNumber, firstSeenAt: now, originalHeardAt: now)
    return 0
  }

  /// Records the boot ID of an accepted peer; true if it is new.
  func note(_ bootID: BootID, of peer: NodeID) -> Bool {
    let known = context.storage.bootRecord(of: peer)
    guard known != nil || context.folder.identity.bootRecords.count < Self.bootRecordsMax else {
      return false
    }
    if let last = known?.last, last.incarnation == bootID.incarnation, last.number == bootID.number
    {
      return false
    }
    // The connection to the previous process may still be open if its machine lost power.
    if known != nil { context.directory.link(to: peer)?.reconnect() }
    overlaps[peer] = nil
    var next = known ?? BootRecord(bootID)
    next.last = bootID
    context.storage.remember(next, of: peer)
    return true
  }

  /// Records a heartbeat of a peer's accepted process.
  func noteHeartbeat(from peer: NodeID, folderGeneration: UInt64) {
    context.storage.note(folderGeneration: folderGeneration, of: peer)
    if !overlaps.isEmpty { overlaps[peer]?.originalHeardAt = context.now }
  }

  func forget(_ peer: NodeID) { overlaps[peer] = nil }

  /// Stops this node because its folder was rolled back. It has forgotten promises, so it must
  /// never vote again.
  private func stopAsCopy() {
    if context.host.isStopping || context.folder.identity.isCopy { return }
    context.storage.rememberBeingCopy { [context, host = context.host as any HandshakeHost] in
      withExtendedLifetime(host) {
        context.failSoon(
          BootID.refusal(of: context.node), "stopping: the data folder is a stale copy")
      }
    }
  }
}
