/// The options of a simulation, apart from its seed.
package struct SimulationOptions: Sendable {
  /// The scenario, which selects the kinds of faults.
  package var scenario: Scenario
  /// The range of group sizes, from which each seed draws one.
  package var nodes: ClosedRange<Int>
  /// How long faults go on, in nanoseconds of virtual time.
  package var duration: UInt64
  /// How long a healed quorum may take to converge and make progress, in nanoseconds of virtual
  /// time.
  package var timeout: UInt64
  /// How many operations the clients begin at most.
  package var operations: Int
  /// Whether the report has a trace even if nothing failed.
  package var isTracing = false
  /// Whether clients never pause. Background duties must then finish under load, and a divergence
  /// is planted, which must be found within five heartbeats. Groups have at least three nodes.
  package var isSteady = false
  /// The faults that are left out; see `Schedule`.
  var skippedFaults: Set<Int> = []
  /// The number of nodes that start as non-members; 0 leaves it to the scenario.
  package var spares = 0
  /// Overrides the window that the scenario chooses.
  package var window: Int?
  /// Overrides the idle time before quiescence that the scenario chooses.
  package var quiescence: UInt64?

  /// Makes options.
  package init(
    scenario: Scenario = .swarm, nodes: ClosedRange<Int> = 1...5,
    duration: UInt64 = 6_000_000_000, timeout: UInt64 = 10_000_000_000, operations: Int = 300
  ) {
    precondition(nodes.lowerBound >= 1 && nodes.upperBound <= 9)
    self.scenario = scenario
    self.nodes = nodes
    self.duration = duration
    self.timeout = timeout
    self.operations = operations
  }
}
