/// Planted bugs: deliberate protocol errors that test whether the simulator finds real ones. The
/// set is empty outside those tests.
///
/// The protocol's files hold one-line hooks; anything longer is in this file.
package struct Mutation: OptionSet, Hashable, Sendable {
  package let rawValue: Int
  package init(rawValue: Int) { self.rawValue = rawValue }

  /// Acknowledges entries that are not durable yet.
  package static let acknowledgeBeforeDurable = Mutation(rawValue: 1)
  /// Does not persist promises.
  package static let forgetPromise = Mutation(rawValue: 2)
  /// Accepts in ballots below the promised one.
  package static let ignorePromise = Mutation(rawValue: 4)
  /// Decides an entry with one acceptance too few.
  package static let decideByMinority = Mutation(rawValue: 8)
  /// Serves reads without confirming the leadership.
  package static let readUnconfirmed = Mutation(rawValue: 16)
  /// Applies local entries up to the leader's commit index, whatever their ballot.
  package static let decideAnyBallot = Mutation(rawValue: 32)
  /// Proposes no-ops in place of the values that earlier ballots accepted.
  package static let dropAccepted = Mutation(rawValue: 64)
  /// Serves reads before an entry of the leader's own ballot is decided.
  package static let readEarly = Mutation(rawValue: 128)
  /// Drops the accepted entries that follow an installed snapshot.
  package static let installForgetsAccepted = Mutation(rawValue: 256)
  /// Counts the acceptances of learners.
  package static let countLearners = Mutation(rawValue: 512)
  /// Lets a membership change take effect in the very next slot.
  package static let ignoreAlpha = Mutation(rawValue: 1 << 10)
  /// Ignores the pending membership when it counts a quorum.
  package static let ignoreNextQuorum = Mutation(rawValue: 1 << 11)
  /// Proposes in the slots of new members without their promises.
  package static let skipPreparation = Mutation(rawValue: 1 << 12)
  /// Counts the votes of a node that lost its disk.
  package static let ignoreIncarnation = Mutation(rawValue: 1 << 13)
  /// Reports a damaged slot as one in which nothing was accepted.
  package static let damageIsNothing = Mutation(rawValue: 1 << 14)
  /// Keeps proposing during a leadership transfer.
  package static let proposeInTransfer = Mutation(rawValue: 1 << 15)
  /// Promises other ballots while a lease that it granted is in force.
  package static let ignoreLease = Mutation(rawValue: 1 << 16)
  /// Relies on a lease for longer than clock drift allows.
  package static let ignoreDrift = Mutation(rawValue: 1 << 17)
  /// Serves reads under a lease after it has transferred the leadership.
  package static let keepLeaseInTransfer = Mutation(rawValue: 1 << 18)
  /// Uses the same token for all of a follower's ReadIndex requests.
  package static let reuseReadToken = Mutation(rawValue: 1 << 19)
  /// Answers ReadIndex requests without confirming the leadership.
  package static let indexUnconfirmed = Mutation(rawValue: 1 << 20)
  /// Keeps a state that a quorum has outvoted.
  package static let ignoreVerdict = Mutation(rawValue: 1 << 21)
  /// Quiesces although a replica lacks entries.
  package static let quietBehind = Mutation(rawValue: 1 << 22)
  /// Elects leaders with one vote too few to intersect every decision quorum.
  package static let electByTooFew = Mutation(rawValue: 1 << 23)
  /// Sends candidates entries that they already hold, and never backs off the ballot timeout.
  package static let electInHaste = Mutation(rawValue: 1 << 24)
  /// Starts the next audit before it has sent the verdict of the last one.
  package static let auditBeforeVerdict = Mutation(rawValue: 1 << 25)
  /// Lets clients fill the window although a membership change is waiting.
  package static let starveMembership = Mutation(rawValue: 1 << 26)
  /// Takes a forwarded read as a confirmation, whatever ballot its sender has promised.
  package static let confirmInAnyBallot = Mutation(rawValue: 1 << 27)
}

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
