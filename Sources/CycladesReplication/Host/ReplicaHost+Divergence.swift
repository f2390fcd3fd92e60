import CycladesPaxos
import Logging

// What a host does about the results of audits. `StateRebuild` replaces an outvoted state.

extension ReplicaHost {
  /// Handles an audit that found diverged state in a group.
  func stateDiffers(_ group: Int, after slot: Slot, isOutvoted: Bool) {
    var metadata: Logger.Metadata = ["group": "\(group)", "slot": "\(slot)"]
    if configuration.isOfReplica {
      metadata["hint"] = """
        apply must give the same state and the same reply bytes on every replica: avoid clocks, \
        random numbers and dictionary order, and give a JSONEncoder .sortedKeys
        """
    }
    if app != nil {
      metadata["hint"] = """
        apply must give the same state and result on every replica: avoid clocks, random numbers, \
        hashValue and dictionary order, and raise appVersion in a release that changes them
        """
    }
    if isOutvoted {
      counters.audits.begunAnew += 1
      logger.critical(
        "replica has diverged from the quorum; rebuilding it from a peer", metadata: metadata)
      do {
        try OutvotedMarker(group: group, in: folder).create()
      } catch {
        logger.error(
          "cannot write the marker file of a diverged replica; a restart will forget the verdict",
          metadata: ["group": "\(group)", "error": "\(error)"])
      }
    } else {
      counters.audits.undecided += 1
      logger.critical(
        "replicas have diverged, and no quorum agrees on one state", metadata: metadata)
    }
  }

  func stateRebuilt(_ group: Int) {
    logger.notice("diverged replica is rebuilt", metadata: ["group": "\(group)"])
    do {
      try OutvotedMarker(group: group, in: folder).remove()
    } catch {
      logFailed(error)
    }
  }

  /// Whether a group's replica was outvoted before the last stop, and must still be rebuilt.
  func wasOutvoted(_ group: Int) -> Bool {
    let marker = OutvotedMarker(group: group, in: folder)
    guard marker.exists else { return false }
    // After `cyclades recover` no other copy is left to replace it.
    let members = replicas[group]?.core.schedule.newest.members ?? []
    if members.contains(where: { $0.id != node }) { return true }
    do {
      try marker.remove()
    } catch {
      logFailed(error)
    }
    return false
  }
}
