/// The result of a simulation.
package struct SimulationReport: Sendable, CustomStringConvertible {
  /// The seed.
  package var seed: UInt64
  /// The violated invariant; nil if the run passed.
  package var failure: SimulationFailure?
  /// Equal for equal seeds and options, on every machine.
  package var traceHash: UInt64
  /// The last events before a failure, or of the run when tracing was asked for.
  package var trace: [String]
  /// The virtual time that went by, in nanoseconds.
  package var virtualTime: UInt64
  /// The counters of the run.
  package var statistics: Statistics

  /// The counters of a run.
  package struct Statistics: Sendable, Hashable {
    /// Nodes in the group.
    package var nodes = 0
    /// Events of any kind.
    package var events = 0
    /// Messages sent.
    package var messages = 0
    /// Slots decided.
    package var decided = 0
    /// Operations that were answered.
    package var acknowledged = 0
    /// Times that a node became leader.
    package var leaders = 0
    /// Processes that crashed.
    package var crashes = 0
    /// Entries that replicas got as `learn` messages.
    package var learned = 0
    /// Snapshots that replicas installed.
    package var installs = 0
    /// Log compactions.
    package var compactions = 0
    /// Times that a snapshot came from more than one node.
    package var sourceChanges = 0
    /// Changes of the membership.
    package var changes = 0
    /// Times that an operator moved the leadership.
    package var transfers = 0
    /// Disks that were lost.
    package var wipes = 0
    /// Replica states that were corrupted.
    package var diverged = 0
    /// Replicas that were rebuilt because a quorum outvoted their state.
    package var begunAnew = 0
    /// Times that a quiescent replica was woken.
    package var wakes = 0
    /// Log slots that were made unreadable.
    package var damaged = 0
    /// Faults and operator actions, including skipped ones.
    package var faults = 0
    /// Histories whose linearizability check reached its step limit.
    package var undecided = 0
    /// How long a healed quorum took to do ten operations, in nanoseconds of virtual time.
    package var recovery: UInt64 = 0
    /// How long the divergence that a steady run plants took to be found, in nanoseconds of virtual
    /// time; nil if none was planted, because no quorum could outvote any member.
    package var detection: UInt64?
    /// A bit for each kind of message that was delivered, as a measure of coverage.
    package var deliveredKinds: UInt64 = 0
  }

  /// The result in one line, or several with a trace.
  package var description: String {
    let s = statistics
    let counts =
      "\(s.nodes) nodes, \(virtualTime / 1_000_000) ms, \(s.events) events, \(s.decided) decided, "
      + "\(s.acknowledged) acknowledged, \(s.leaders) leaders, \(s.crashes) crashes, "
      + "trace \(String(traceHash, radix: 16))"
    guard let failure else { return "seed \(seed): \(counts)" }
    return "seed \(seed): FAILED, \(failure)\n  \(counts)\n" + trace.joined(separator: "\n")
  }
}
