import CycladesPaxos
package import CycladesTesting

extension PlantedBug {
  /// Whether it shows only when clients never pause.
  package var needsSteadyLoad: Bool {
    !core.isDisjoint(with: [.auditBeforeVerdict, .starveMembership])
  }

  /// Whether finding it takes more than a hundred seeds, because other rules mask it. Most of these
  /// bugs matter only while there are two leaders at once.
  package var isRare: Bool {
    let rare: Mutation = [
      .ignoreNextQuorum, .skipPreparation, .ignoreLease, .ignoreDrift, .reuseReadToken,
      .indexUnconfirmed, .installForgetsAccepted, .damageIsNothing,
      .quietBehind, .electByTooFew, .confirmInAnyBallot,
    ]
    return !core.isDisjoint(with: rare) || !shell.isDisjoint(with: [.truncateEarly, .mixSnapshots])
  }

  /// All planted bugs.
  package static let all = [
    PlantedBug("entries acknowledged before they are durable", core: .acknowledgeBeforeDurable),
    PlantedBug("promise not persisted", core: .forgetPromise),
    PlantedBug("promise ignored on accept", core: .ignorePromise),
    PlantedBug("decided by a minority", core: .decideByMinority),
    PlantedBug("reads without confirmation", core: .readUnconfirmed, in: .reads),
    PlantedBug("entries of old ballots taken as decided", core: .decideAnyBallot),
    PlantedBug("accepted values dropped", core: .dropAccepted),
    PlantedBug("reads before the leader's no-op is decided", core: .readEarly, in: .reads),
    PlantedBug(
      "accepted entries dropped when a snapshot is installed", core: .installForgetsAccepted,
      in: .snapshots),
    PlantedBug("acceptances of learners counted", core: .countLearners, in: .membership),
    PlantedBug("membership change takes effect at once", core: .ignoreAlpha, in: .membership),
    PlantedBug("quorum ignores the pending membership", core: .ignoreNextQuorum, in: .turnover),
    PlantedBug("new members not asked for promises", core: .skipPreparation, in: .replacement),
    PlantedBug("votes of a lost disk counted", core: .ignoreIncarnation, in: .membership),
    PlantedBug("damaged slots reported as empty", core: .damageIsNothing, in: .damage),
    PlantedBug("promise despite a lease", core: .ignoreLease, in: .leases),
    PlantedBug("lease ignores clock drift", core: .ignoreDrift, in: .leases),
    PlantedBug("lease kept after a leadership transfer", core: .keepLeaseInTransfer, in: .leases),
    PlantedBug("token of a read index reused", core: .reuseReadToken, in: .reads),
    PlantedBug("read index without confirmation", core: .indexUnconfirmed, in: .reads),
    PlantedBug("members left out of snapshots", shell: .forgetMembers),
    PlantedBug("sessions left out of snapshots", shell: .dropSessions),
    PlantedBug("log truncated before the snapshot is durable", shell: .truncateEarly),
    PlantedBug("log compacted before the snapshot is durable", shell: .compactEarly),
    PlantedBug("an older snapshot installed over a newer state", shell: .installOlder),
    PlantedBug("parts of two snapshots mixed", shell: .mixSnapshots),
    PlantedBug("deposed leader reports proposals as not done", shell: .refuseWhenDeposed),
    PlantedBug("a command applied differently", shell: .applyDifferently),
    PlantedBug("outvoted state kept", core: .ignoreVerdict, in: .divergence),
    PlantedBug("election with one vote too few", core: .electByTooFew, in: .quorums),
    PlantedBug("no election backoff for large entries", core: .electInHaste, in: .large),
    PlantedBug("group quiesces while a replica lacks entries", core: .quietBehind, in: .turnover),
    PlantedBug("promise lost in compaction", shell: .forgetPromiseOnCompaction),
    PlantedBug("next audit begun before the verdict is sent", core: .auditBeforeVerdict),
    PlantedBug(
      "no slot reserved for a membership change", core: .starveMembership, in: .membership),
    PlantedBug("a forwarded read confirms any ballot", core: .confirmInAnyBallot),
  ]
}
