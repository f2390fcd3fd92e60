// The planted bugs that need more than a line.
extension Paxos {
  /// For `ignorePromise`.
  mutating func lowerPromise(to ballot: Ballot) {
    guard ballot < promised else { return }
    becomeFollower()
    promised = ballot
  }

  /// For `decideAnyBallot`.
  var matchInAnyBallot: Slot { window.damage(from: commit + 1) == nil ? window.last : match }

  /// For `installForgetsAccepted`.
  mutating func forgetAccepted(after slot: Slot) {
    window = Window(floor: slot, capacity: 2 * configuration.window)
    match = slot
    durable = slot
  }

  /// For `indexUnconfirmed`.
  mutating func replyUnconfirmed(token: UInt64, to node: NodeID) {
    send(.readIndexReply(token: token, slot: commit), to: node)
  }

  /// For `quietBehind`.
  mutating func quiesceUnchecked() { isQuiet = true }

  /// For `auditBeforeVerdict`. Returns false, and drops nothing, while the newest audit is open.
  mutating func dropAudits(before slot: Slot) -> Bool {
    if let open = audit.rounds.newest, open.agreed == nil { return false }
    audit.rounds.end(before: slot)
    return true
  }
}
