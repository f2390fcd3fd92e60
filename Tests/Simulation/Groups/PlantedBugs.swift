import CycladesPaxos

// The planted bugs that need more than a line.
extension Cluster {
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
