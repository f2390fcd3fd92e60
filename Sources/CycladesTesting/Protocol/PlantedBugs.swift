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
  package var shell: ShellMutation = []

  /// The scenario that finds it soonest.
  package let scenario: Scenario

  package init(_ description: String, core: Mutation, in scenario: Scenario = .swarm) {
    self.description = description
    self.core = core
    self.scenario = scenario
  }

  package init(_ description: String, shell: ShellMutation, in scenario: Scenario = .swarm) {
    self.description = description
    self.shell = shell
    self.scenario = scenario
  }

}

/// The planted bugs of the simulated shell.
package struct ShellMutation: OptionSet, Hashable, Sendable {
  package let rawValue: Int

  package init(rawValue: Int) { self.rawValue = rawValue }

  package static let dropSessions = ShellMutation(rawValue: 1)
  package static let truncateEarly = ShellMutation(rawValue: 2)
  package static let compactEarly = ShellMutation(rawValue: 4)
  package static let installOlder = ShellMutation(rawValue: 8)
  package static let mixSnapshots = ShellMutation(rawValue: 16)
  package static let forgetPromiseOnCompaction = ShellMutation(rawValue: 32)
  package static let forgetMembers = ShellMutation(rawValue: 64)
  package static let applyDifferently = ShellMutation(rawValue: 128)
  package static let refuseWhenDeposed = ShellMutation(rawValue: 256)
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
