package import CycladesGroupSimulator
import CycladesReplication
import CycladesStore

/// A deterministic simulation of a cluster of whole nodes: network, disks, log, replication, store
/// and Redis protocol, in one thread under virtual time, with faults. The seed determines the whole
/// run.
///
/// `Simulation` tests the Paxos core alone, thousands of times faster than real time. This one also
/// tests everything around it: the same code that `cyclades serve` runs, from a client's bytes to a
/// disk's sectors. Clients speak RESP over simulated connections and record a history, which must
/// be linearizable. Others run transactions and pipelines, which must be strictly serializable,
/// exactly-once commands, backups, and random commands on every data type. Each seed draws its own tiny limits
/// and its own mix of faults.
///
/// A run has two phases. The first injects random faults: crashes of processes and machines with
/// torn writes, pauses, partitions, broken and slow links, reset and silent connections, slow, stalled and failing
/// disks, and a clock that jumps by hours. Meanwhile shards split and merge, and nodes join, leave,
/// change weight, lose their disks or are upgraded. The second phase heals everything. Within the
/// timeout, the cluster must then answer every client, survive the replacement of all its disks in
/// turn, place each shard according to the plan, and have replicas with equal snapshots.
package struct NodeSimulation {
  /// The options of a run, apart from its seed.
  package struct Options: Sendable {
    /// How many nodes the cluster begins with.
    package var nodes = 3
    /// How many more nodes may join, in two of three runs. Nodes then also leave, and shards move.
    package var newcomers = 3
    /// How many clients work at a time, each on one operation.
    package var clients = 4
    /// The number of keys. It is small so that clients contend.
    package var keys = 6
    /// How long faults go on.
    package var duration = Duration.seconds(8)
    /// How long the healed cluster may take to pass each check.
    package var timeout = Duration.seconds(30)
    /// Whether there are faults at all.
    package var hasFaults = true
    /// Whether shards are split during the run.
    package var splitsShards = true
    /// Whether clients never pause. Shards must then move, replicas catch up and logs be compacted
    /// under load, and a divergence is planted, which must be found within five heartbeats.
    package var isSteady = false
    /// Whether the report has a trace even if nothing failed. The trace then includes the nodes'
    /// logs.
    package var isTracing = false
    /// Whether the cluster is a full cache, with clients and checks of its own. It then has three
    /// or five nodes, and fixed shards.
    package var isCache = false
    /// Where the nodes' data folders are made, and removed again; a folder in memory is fastest.
    package var folder: String

    /// The defaults, with data folders under `folder`.
    package init(folder: String) { self.folder = folder }
  }

  /// The seed, which determines the whole run.
  package let seed: UInt64
  /// The options of the run.
  package let options: Options

  /// Makes a simulation without running it.
  package init(seed: UInt64, options: Options) {
    precondition((1...9).contains(options.nodes) && (0...9).contains(options.newcomers))
    precondition(options.clients > 0 && options.keys > 0)
    self.seed = seed
    self.options = options
  }

  /// Runs the simulation.
  ///
  /// Equal seeds and options give equal runs, with equal trace hashes, provided that the
  /// environment variable `SWIFT_DETERMINISTIC_HASHING` is set; otherwise the order of Swift's
  /// dictionaries is random. Throws if a data folder cannot be created.
  package func run() throws -> NodeSimulationReport {
    let swarm = NodeSwarm(seed: seed, hasFaults: options.hasFaults, isSteady: options.isSteady)
    var options = options
    if options.isCache {
      options.nodes = seed % 3 == 1 ? 5 : 3
      options.newcomers = 0
      options.splitsShards = false
    }
    return try swarm.withLimits {
      if let report = try runPrelude(swarm), report.failure != nil { return report }
      let cluster = try NodeCluster(seed: seed, options: options, swarm: swarm)
      defer { cluster.tearDown() }
      return cluster.run()
    }
  }

  private func runPrelude(_ swarm: NodeSwarm) throws -> NodeSimulationReport? {
    guard options.hasFaults, !options.isSteady, !options.isCache, options.nodes == 3,
      let prelude = NodeCluster.Prelude(seed: seed)
    else { return nil }
    var options = options
    options.newcomers = 0
    options.splitsShards = false
    var swarm = swarm
    swarm.foundingWait = prelude.foundingWait(insteadOf: swarm.foundingWait)
    let cluster = try NodeCluster(seed: seed, options: options, swarm: swarm)
    defer { cluster.tearDown() }
    return cluster.run(prelude)
  }
}

/// The result of a simulation of whole nodes.
package struct NodeSimulationReport: Sendable, CustomStringConvertible {
  /// The seed.
  package var seed: UInt64
  /// The violated invariant; nil if the run passed.
  package var failure: SimulationFailure?
  /// A hash over every byte sent and every event, in order.
  package var traceHash: UInt64
  /// The trace, if it was requested or the run failed.
  package var trace: [String]
  /// The virtual time that went by, in nanoseconds.
  package var virtualTime: UInt64
  /// The counters of the run.
  package var statistics = Statistics()

  /// The counters of a run.
  package struct Statistics: Sendable {
    /// Events of the simulated world, and event loop iterations.
    package var events = 0, turns = 0
    /// Operations that succeeded, that were certainly refused, and whose outcome is unknown.
    package var acknowledged = 0, refused = 0, unknown = 0
    /// Faults of each kind.
    package var crashes = 0, pauses = 0, partitions = 0, resets = 0, diskFaults = 0, clockFaults = 0
    /// Completed splits, and splits that were cancelled after their slots were seen frozen.
    package var splits = 0, thawed = 0
    /// Merges that began under faults, and groups that were created for splits.
    package var merges = 0, createdShards = 0
    /// Transactions and pipelined commands that succeeded.
    package var transactions = 0
    /// Requests with random commands on all data types that succeeded.
    package var commands = 0
    /// Nodes that were restarted with a higher cluster version.
    package var upgrades = 0
    /// Backups that were taken, restored and checked.
    package var backups = 0
    /// Nodes that joined, that were switched off after draining, and that lost their data.
    package var joins = 0, leaves = 0, losses = 0
    /// Shard replicas that were seen to move to another node.
    package var moves = 0
    /// Nodes that stopped themselves because their disk failed.
    package var stopped = 0
    /// Writes torn by a crash, and unsynced sectors that a crash lost.
    package var tornWrites = 0, lostSectors = 0
    /// How long the healed cluster took, in nanoseconds of virtual time.
    package var recovery: UInt64 = 0
    /// How long the divergence that a steady run plants took to be found, in nanoseconds of virtual
    /// time.
    package var detection: UInt64?
    /// Whether the linearizability check reached its step limit.
    package var isUndecided = false
  }

  /// The result in one line, or several when it failed.
  package var description: String {
    let s = statistics
    let counts =
      "\(virtualTime / 1_000_000) ms, \(s.events) events, \(s.turns) event loop iterations, "
      + "\(s.acknowledged) acknowledged, \(s.refused) refused, \(s.unknown) unknown, "
      + "\(s.crashes) crashes, \(s.pauses) pauses, \(s.partitions) partitions, \(s.resets) resets, "
      + "\(s.joins) joins, \(s.leaves) leaves, \(s.losses) losses, \(s.moves) moves, "
      + "\(s.splits) splits, \(s.thawed) cancelled splits, \(s.merges) merges, "
      + "\(s.transactions) transactions, \(s.commands) random commands, \(s.upgrades) upgrades, "
      + "\(s.backups) backups, \(s.diskFaults) disk and \(s.clockFaults) clock faults, "
      + "\(s.tornWrites) torn writes, "
      + "recovered in \(s.recovery / 1_000_000) ms, trace \(String(traceHash, radix: 16))"
    guard let failure else { return "seed \(seed): \(counts)" }
    return "seed \(seed): FAILED, \(failure)\n  \(counts)\n" + trace.joined(separator: "\n")
  }
}
