import CycladesPaxos
import CycladesTransport
import Logging

extension AppHistory {
  /// The history of a folder whose log has been read.
  ///
  /// - Parameter snapshots: The slot of each group's snapshot, 0 for none.
  convenience init(
    _ settings: AppSettings, machine: any StateMachine, folder: DataFolder, isFolderNew: Bool,
    groups: [RecoveredGroup], snapshots: [Slot], reactor: Reactor, logger: Logger
  ) throws(ReplicationError) {
    guard let machine = machine as? any AppMachine else {
      preconditionFailure("a host with AppSettings needs an AppMachine")
    }
    let covered = (0..<settings.groupCount).map { group in
      // The results of a state that is dropped or outvoted prove nothing.
      let isVoid = groups[group].isDropped || OutvotedMarker(group: group, in: folder).exists
      return isVoid ? Slot.max : snapshots[group]
    }
    try self.init(
      settings, machine: machine, folder: folder, isFolderNew: isFolderNew, covered: covered,
      reactor: reactor, logger: logger)
  }
}
