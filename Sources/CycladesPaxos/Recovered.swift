/// The state that a replica recovers from its log at startup.
///
/// The log is one sequence of promises and entries, in the order of the `persist` effects. A crash
/// may lose only a tail whose tokens were never reported durable. A later entry for a slot replaces
/// an earlier one.
public struct Recovered {
  /// The highest ballot of any promise or entry in the log.
  public var promised: Ballot
  /// A slot up to which everything is known to be decided: the largest `commit` of any entry in the
  /// log will do.
  public var commit: Slot
  /// The slot up to which the shell has applied the log already, or has a snapshot; at most
  /// `commit`.
  public var applied: Slot
  /// The entries from `applied + 1` on, with no gaps except the damaged slots.
  public var entries: [Entry]
  /// The slots after `applied` whose entries were in the log but are unreadable, in order.
  public var damaged: [Slot]
  /// The last slot of the entries that the replica once accepted and has since lost; 0 for none.
  public var forgotten: Slot
  /// The membership schedule after slot `applied`; nil for the members of the configuration.
  public var schedule: MembershipSchedule?

  /// Makes the state of a replica that never ran.
  public init() {
    promised = .zero
    commit = 0
    applied = 0
    entries = []
    damaged = []
    forgotten = 0
  }

  /// Makes the state found in a log.
  public init(
    promised: Ballot, commit: Slot, applied: Slot, entries: [Entry], damaged: [Slot] = [],
    forgotten: Slot = 0, schedule: MembershipSchedule? = nil
  ) {
    self.promised = promised
    self.commit = commit
    self.applied = applied
    self.entries = entries
    self.damaged = damaged
    self.forgotten = forgotten
    self.schedule = schedule
  }

  /// The last slot of the log.
  var last: Slot { applied + Slot(entries.count + damaged.count) }

  /// The last slot up to which all entries are decided and readable.
  var decided: Slot { min(commit, damaged.first.map { $0 - 1 } ?? commit) }

  func validate() throws(PaxosError) {
    guard applied <= commit, commit <= last else {
      throw PaxosError(
        .invalidRecovery,
        "the recovered log is inconsistent: "
          + "expected applied \(applied) <= commit \(commit) <= last slot \(last)"
      )
    }
    var expected = applied
    var holes = damaged[...]
    for entry in entries {
      expected += 1
      while holes.first == expected {
        holes.removeFirst()
        expected += 1
      }
      guard entry.slot == expected else {
        throw PaxosError(
          .invalidRecovery,
          "the recovered log has slot \(entry.slot) where slot \(expected) was expected")
      }
    }
    for hole in holes {
      expected += 1
      guard hole == expected else {
        throw PaxosError(
          .invalidRecovery,
          "the recovered log has damaged slot \(hole) where slot \(expected) was expected")
      }
    }
  }
}
