/// A scenario: the kinds of faults that a simulation injects.
package struct Scenario: RawRepresentable, Hashable, Sendable, CaseIterable {
  /// The name, as on the command line.
  package let rawValue: String

  /// Finds a scenario by its name.
  package init?(rawValue: String) {
    guard Scenario.allCases.contains(where: { $0.rawValue == rawValue }) else { return nil }
    self.rawValue = rawValue
  }

  private init(_ name: String) { rawValue = name }

  /// Every seed draws its own mix of all faults; some draw none of a kind.
  package static let swarm = Scenario("swarm")
  /// No faults at all.
  package static let calm = Scenario("calm")
  /// Messages are lost, repeated, delayed and reordered.
  package static let lossy = Scenario("lossy")
  /// Links are cut: halves, single nodes, one-way, chains, stars.
  package static let partitions = Scenario("partitions")
  /// Processes crash between any two effects, and pause.
  package static let crashes = Scenario("crashes")
  /// Disks are slow and stall, and processes crash with writes under way.
  package static let disks = Scenario("disks")

  /// The operator adds, removes and replaces members, and moves the leadership.
  package static let membership = Scenario("membership")

  /// Leases on drifting clocks, and reads at all nodes, while leaders come and go.
  package static let reads = Scenario("reads")
  /// All voters are replaced at once, and the old ones are partitioned from the new ones.
  package static let replacement = Scenario("replacement")
  /// Leases outlast the election timeouts of other nodes. Leaders are isolated, or stop receiving
  /// just as they transfer the leadership, while clients still send them reads.
  package static let leases = Scenario("leases")
  /// Snapshots are frequent, and leaders fail just after a replica has installed one.
  package static let snapshots = Scenario("snapshots")
  /// Log records on disk are corrupted.
  package static let damage = Scenario("damage")

  /// All members are replaced at once, again and again, while links fail.
  package static let turnover = Scenario("turnover")

  /// Flexible quorums: decisions take more or fewer acceptances than a majority, with election
  /// quorums to match, while nodes crash and links fail.
  package static let quorums = Scenario("quorums")

  /// Values so large that a link takes long over each of them, while leaders come and go.
  package static let large = Scenario("large")

  /// States are corrupted in memory, and the audit must detect it. The clients' history is not
  /// checked.
  package static let divergence = Scenario("divergence")

  /// Nodes run commands that take seconds, and report that to the others, while nodes crash and
  /// links fail.
  package static let busy = Scenario("busy")

  /// All scenarios, the default first.
  package static let allCases: [Scenario] = [
    swarm, calm, lossy, partitions, crashes, disks, membership, turnover, replacement, reads,
    leases, snapshots, damage, divergence, quorums, large, busy,
  ]
}
