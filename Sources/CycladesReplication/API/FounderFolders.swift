import CycladesPaxos

/// A cluster's identity: the data folder with which each of its founders began.
///
/// A group begins twice only if one of its founders votes with two folders. Nodes pass this record on
/// before they count each other's votes, so two such histories have records that contradict each other.
struct FounderFolders: Equatable {
  struct Entry: Equatable {
    var incarnation: UInt64
    /// Whether it stems from a folder of release 0.4.0 or earlier, which knows only a founder's latest
    /// folder.
    var isInferred = false
  }

  var entries: [NodeID: Entry] = [:]

  /// The record covers this many founders, from the lowest ID.
  static let countMax = 32

  subscript(founder: NodeID) -> UInt64? { entries[founder]?.incarnation }

  /// The founder about which two records disagree; `nil` if they may be of one cluster.
  ///
  /// - Parameter isVouchedFor: Whether something else shows that they are. That outweighs only entries
  ///   that are inferred.
  func conflict(with other: FounderFolders, isVouchedFor: Bool) -> NodeID? {
    var doubt: NodeID?
    var hasMatch = isVouchedFor
    for (founder, own) in entries.sorted(by: { $0.key < $1.key }) {
      guard let theirs = other.entries[founder] else { continue }
      if own.incarnation == theirs.incarnation {
        hasMatch = true
      } else if !own.isInferred, !theirs.isInferred {
        return founder
      } else if own.isInferred != theirs.isInferred {
        doubt = doubt ?? founder
      }
    }
    return hasMatch ? nil : doubt
  }

  /// Adds the entries that only the other record has.
  mutating func add(_ other: FounderFolders) { entries.merge(other.entries) { own, _ in own } }
}

extension FounderFolders {
  /// As in `1:8812 2:~457`, where the tilde marks an inferred entry.
  var text: String {
    entries.sorted { $0.key < $1.key }
      .map { "\($0):\($1.isInferred ? "~" : "")\($1.incarnation)" }.joined(separator: " ")
  }

  init?(text: Substring) {
    for word in text.split(separator: " ") {
      let parts = word.split(separator: ":")
      guard parts.count == 2, let founder = UInt32(parts[0]),
        let incarnation = UInt64(parts[1].drop { $0 == "~" })
      else { return nil }
      entries[NodeID(founder)] = Entry(incarnation: incarnation, isInferred: parts[1].first == "~")
    }
  }
}
