/// A deterministic simulation of one Paxos group under one seed.
///
/// The first phase checks *safety*: clients work while the scenario's faults come and go. The
/// second checks *liveness*: a random quorum is healed for good, and must converge and decide new
/// values within a timeout. The safety invariants are checked throughout both.
///
/// ```swift
/// let report = GroupSimulation(seed: 7).run()
/// if report.failure != nil { print(report) }
/// ```
package struct GroupSimulation {
  /// The seed, which determines the whole run.
  package let seed: UInt64
  /// The options of the run.
  package let options: SimulationOptions

  /// Makes a simulation without running it.
  package init(seed: UInt64, options: SimulationOptions = SimulationOptions()) {
    self.seed = seed
    self.options = options
  }

  /// Runs to the end or to the first violated invariant. A failed run is repeated to record its
  /// trace.
  package func run() -> SimulationReport {
    let report = runOnce(options)
    guard report.failure != nil, !options.isTracing else { return report }
    var traced = options
    traced.isTracing = true
    return runOnce(traced)
  }

  private func runOnce(_ options: SimulationOptions) -> SimulationReport {
    let cluster = Cluster(seed: seed, options: options)
    cluster.run(until: options.duration)
    if cluster.failure == nil { expectLiveness(of: cluster) }
    if cluster.failure == nil { cluster.checkEnd() }
    cluster.statistics.acknowledged = cluster.history.acknowledged
    cluster.statistics.deliveredKinds = cluster.trace.kinds
    return SimulationReport(
      seed: seed, failure: cluster.failure, traceHash: cluster.trace.hash,
      trace: cluster.trace.lines, virtualTime: cluster.now, statistics: cluster.statistics)
  }

  private func expectLiveness(of cluster: Cluster) {
    var core = cluster.healQuorum()
    for client in cluster.clients.indices {
      cluster.schedule(.wake(client: client), after: 1_000_000)
    }
    let healed = cluster.now
    let goal = cluster.history.acknowledged + 10
    // On links that keep reordering messages, which no real connection does, followers drop most
    // entries and advance only a slot or two per heartbeat.
    let timeout = cluster.swarm.isOrdered ? options.timeout : 2 * options.timeout
    cluster.run(until: healed + timeout) { cluster.history.acknowledged >= goal }
    guard cluster.failure == nil else { return }
    guard cluster.history.acknowledged >= goal else {
      cluster.fail(
        .liveness,
        "\(cluster.history.acknowledged + 10 - goal) of 10 operations completed "
          + "\(timeout / 1_000_000) ms "
          + "after a quorum was healed")
      return
    }
    cluster.statistics.recovery = cluster.now - healed
    if options.isSteady {
      SteadyChecks(cluster).run()
      core = Array(cluster.nodes.indices)
    }
    cluster.acceptsWork = false
    // A lagging replica may catch up entry by entry, so the timeout restarts while there is
    // progress.
    var applied: UInt64 = 0
    for _ in 0..<10 where cluster.failure == nil {
      let sum = core.reduce(0) { $0 + cluster.nodes[$1].applied }
      if sum == applied { break }
      applied = sum
      cluster.run(until: cluster.now + options.timeout) {
        cluster.haveConverged(cluster.members(of: core))
      }
    }
    guard cluster.failure == nil, !cluster.haveConverged(cluster.members(of: core)) else { return }
    cluster.fail(
      .liveness,
      "the healed quorum did not converge: "
        + "its nodes applied \(core.map { cluster.nodes[$0].applied }) slots"
    )
  }
}
