/// A finding of recovery or the scrubber in a data folder. Each case is counted.
///
/// A write is the records of one fsync; `cyc_log_write.h` shows how its parity restores any 4 KiB
/// sector. A write is confirmed if it was certainly durable: a later one follows it, or the
/// superblock says so.
///
/// | case | finding | action |
/// |---|---|---|
/// | `wholeWrite` | records and parity are intact | used |
/// | `parityRepaired` | the records are intact, the parity is not | used, parity rewritten |
/// | `recordsRepaired` | the parity restored some records | used, rewritten in place |
/// | `tornWrite` | beyond repair, and never confirmed | truncated: never acknowledged |
/// | `recordSalvaged` | an intact record in a write beyond repair | used |
/// | `entryDamaged` | only an entry's header is intact | its slot is unknown |
/// | `entryLost` | only an entry's prefix is intact | the group's undecided slots are unknown |
/// | `bytesLost` | unreadable bytes | the same, in all groups |
/// | `slotUnknown` | one slot made unknown by these | no vote on it; fetched from a peer |
/// | `stateLost` | slots that only a lost snapshot had | replica rebuilt, at first without a vote |
/// | `snapshotRepaired` | the parity restored a snapshot | used, rewritten in place |
/// | `snapshotDamaged` | a snapshot beyond repair | removed, an older one is used |
/// | `superblockCopy` | a damaged or stale copy of the superblock | rewritten |
package enum RecoveryCase: String, CaseIterable, Sendable {
  case wholeWrite, parityRepaired, recordsRepaired, tornWrite, recordSalvaged, entryDamaged
  case entryLost, bytesLost, slotUnknown, stateLost, snapshotRepaired, snapshotDamaged
  case superblockCopy
}

/// The number of occurrences of each `RecoveryCase`.
package struct RecoveryCounts: Sendable, Hashable {
  private var counts: [RecoveryCase: UInt64] = [:]

  /// Creates zero counts.
  package init() {}

  /// The count of one case.
  package subscript(_ kind: RecoveryCase) -> UInt64 {
    get { counts[kind] ?? 0 }
    set { counts[kind] = newValue }
  }

  /// Whether no damage was found: only intact writes.
  package var isClean: Bool {
    RecoveryCase.allCases.allSatisfy { $0 == .wholeWrite || self[$0] == 0 }
  }

  /// Adds other counts to these.
  package mutating func add(_ other: RecoveryCounts) {
    for (kind, count) in other.counts { counts[kind, default: 0] += count }
  }
}

extension RecoveryCounts: CustomStringConvertible {
  /// The cases that occurred, with their counts, in declaration order.
  package var description: String {
    RecoveryCase.allCases.filter { self[$0] > 0 }.map { "\($0.rawValue) \(self[$0])" }
      .joined(separator: ", ")
  }
}
