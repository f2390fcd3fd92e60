import CycladesPaxos

/// Identifies one run of a node's process, from start to exit.
///
/// A data folder that was rolled back to an older copy has forgotten promises, and two processes on
/// copies of one folder make conflicting ones. Neither can detect that itself. So each run has a
/// random number, and its hello carries that number and the folder's generation at the start: how
/// often the superblock had been written. Peers remember the last boot ID and the highest
/// generation, and refuse a copy; see `BootIDs`.
package struct BootID: Sendable, Equatable {
  /// The incarnation of the folder.
  package var incarnation: UInt64
  /// The folder's generation at the start; in a peer's `BootRecord`, the highest one heard.
  var generation: UInt64
  /// Random and not 0.
  var number: UInt32

  /// The advice in every message about a node that is refused as a copy.
  static let advice =
    "it was started from a stale or duplicate copy of its data folder; start it with an "
    + "empty folder to resync it from the other nodes"

  /// The error with which such a node stops, and refuses to start again.
  static func refusal(of node: NodeID) -> ReplicationError {
    ReplicationError(.foreignFolder, "the cluster refuses node \(node): \(advice)")
  }
}

/// What a node stores about a peer's boot IDs.
struct BootRecord: Equatable {
  /// The last accepted boot ID.
  var last: BootID
  /// The number of a boot that ran on a copy of the folder at the same time; 0 if there was none.
  var duplicateNumber: UInt32 = 0

  init(_ last: BootID) { self.last = last }

  /// The form stored in the superblock.
  var text: String { "\(last.incarnation) \(last.generation) \(last.number) \(duplicateNumber)" }

  /// Parses the words of `text`.
  init?(_ words: ArraySlice<Substring>) {
    let numbers = words.compactMap { UInt64($0) }
    guard words.count == 4, numbers.count == 4, let number = UInt32(exactly: numbers[2]),
      let duplicateNumber = UInt32(exactly: numbers[3])
    else { return nil }
    last = BootID(incarnation: numbers[0], generation: numbers[1], number: number)
    self.duplicateNumber = duplicateNumber
  }
}
