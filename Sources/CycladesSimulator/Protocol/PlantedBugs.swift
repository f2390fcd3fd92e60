package import CycladesPaxos

/// A deliberate bug in the protocol or its shell.
///
/// Planted bugs test the simulator: it can only be trusted to rule out the kinds of bugs that it
/// finds when they are present.
package struct PlantedBug: Hashable, Sendable, CustomStringConvertible {
  /// A description of the bug.
  package let description: String
  /// The bugs to switch on in the core.
  package var core: Mutation = []
  /// The bugs to switch on in the simulated shell.
  var shell: ShellMutation = []

  /// The scenario that finds it soonest.
  package let scenario: Scenario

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

  private init(_ description: String, core: Mutation, in scenario: Scenario = .swarm) {
    self.description = description
    self.core = core
    self.scenario = scenario
  }

  private init(_ description: String, shell: ShellMutation, in scenario: Scenario = .swarm) {
    self.description = description
    self.shell = shell
    self.scenario = scenario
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

/// The planted bugs of the simulated shell.
struct ShellMutation: OptionSet, Hashable, Sendable {
  let rawValue: Int

  static let dropSessions = ShellMutation(rawValue: 1)
  static let truncateEarly = ShellMutation(rawValue: 2)
  static let compactEarly = ShellMutation(rawValue: 4)
  static let installOlder = ShellMutation(rawValue: 8)
  static let mixSnapshots = ShellMutation(rawValue: 16)
  static let forgetPromiseOnCompaction = ShellMutation(rawValue: 32)
  static let forgetMembers = ShellMutation(rawValue: 64)
  static let applyDifferently = ShellMutation(rawValue: 128)
  static let refuseWhenDeposed = ShellMutation(rawValue: 256)
}

extension Cluster {
  func has(_ mistake: ShellMutation) -> Bool {
    options.bug?.shell.contains(mistake) ?? false
  }

  /// For `dropSessions`.
  func withoutSessions(_ machine: Machine) -> Machine {
    Machine(
      keys: swarm.keys, clients: clients.count,
      words: machine.values + Array(repeating: 0, count: 2 * clients.count))!
  }

  /// For `refuseWhenDeposed`: reports proposals as not done that may still be decided.
  func refuseProposals(of index: Int) {
    for (_, command) in nodes[index].proposals { refuse(command.attempt!, leader: nil) }
    nodes[index].proposals = []
  }
}
