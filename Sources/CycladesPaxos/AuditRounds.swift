/// The audits of one leader in one ballot. They overlap, so that a slow member is judged without
/// delaying the next audit.
struct AuditRounds {
  /// The comparison of the states after one slot.
  struct Round {
    let slot: Slot
    /// The leader's digest.
    let digest: UInt64
    /// The digest that a quorum has.
    fileprivate(set) var agreed: UInt64?
    fileprivate var replies: [(node: NodeID, digest: UInt64)] = []

    /// The digest that a member reported.
    func reply(of node: NodeID) -> UInt64? { replies.first { $0.node == node }?.digest }
  }

  /// Ordered by slot.
  private(set) var rounds: [Round] = []
  private var dueAt: UInt64 = 0
  /// Heartbeats since a quorum last agreed.
  private var heartbeatsUndecided = 0

  private static let roundsMax = 64
  /// After this many heartbeats without agreement the leader reports it.
  private static let heartbeatsUndecidedMax = 20

  var newest: Round? { rounds.last }
  var newestAgreed: Round? { rounds.last { $0.agreed != nil } }

  subscript(slot: Slot) -> Round? { rounds.last { $0.slot == slot } }

  /// Returns true once per interval.
  mutating func isDue(at now: UInt64, interval: UInt64) -> Bool {
    guard now >= dueAt else { return false }
    dueAt = now + interval
    if let newest, newest.agreed == nil { heartbeatsUndecided += 1 }
    return true
  }

  /// Returns true once for every `heartbeatsUndecidedMax` heartbeats without agreement.
  mutating func hasTimedOut() -> Bool {
    guard heartbeatsUndecided > Self.heartbeatsUndecidedMax else { return false }
    heartbeatsUndecided = 0
    return true
  }

  mutating func begin(after slot: Slot, digest: UInt64) {
    if rounds.count == Self.roundsMax { rounds.removeFirst() }
    rounds.append(Round(slot: slot, digest: digest))
    rounds[rounds.count - 1].replies.reserveCapacity(3)
  }

  /// Records a member's digest; false if it is not new, or its round is over.
  mutating func record(_ digest: UInt64, of node: NodeID, after slot: Slot) -> Bool {
    guard let index = rounds.lastIndex(where: { $0.slot == slot }),
      rounds[index].reply(of: node) != digest
    else { return false }
    rounds[index].replies.removeAll { $0.node == node }
    rounds[index].replies.append((node, digest))
    return true
  }

  mutating func agree(on digest: UInt64, after slot: Slot) {
    guard let index = rounds.lastIndex(where: { $0.slot == slot }) else { return }
    rounds[index].agreed = digest
    heartbeatsUndecided = 0
  }

  /// Ends the rounds before a slot.
  mutating func end(before slot: Slot) { rounds.removeAll { $0.slot < slot } }

  /// Forgets the replies of a member that may have restarted with another state.
  mutating func forgetReplies(of node: NodeID) {
    for index in rounds.indices { rounds[index].replies.removeAll { $0.node == node } }
  }
}
