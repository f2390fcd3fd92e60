import CycladesTools
import ArgumentParser
import CycladesStatus
import FoundationEssentials
import Glibc
import Synchronization

/// `cyclades-checks elasticity`: measures how a join or a split affects concurrent writes.
struct ElasticityCommand: ParsableCommand {
  static let configuration = CommandConfiguration(
    commandName: "elasticity",
    abstract:
      "Measure write stalls while a fourth node joins or shards are split.",
    discussion: """
      A client that follows MOVED keeps a few writes in flight to every shard of three nodes. A \
      fourth node joins and gets its share. A shard's stall is its longest gap between \
      acknowledged writes during that time.

      Exits with 0 only if the new node's share is within 5 % of the ideal, 99 % of the moves \
      stalled no longer than --limit, clients saw no error other than MOVED, and no acknowledged \
      write was lost.

      With --split, every shard is split in turn instead, and the slots that move are measured \
      during their split.
      """)

  @Option(
    name: .long,
    help: ArgumentHelp("The number of keys, each with a 64-byte value.", valueName: "count"))
  var keys = 200_000

  @Option(name: .long, help: ArgumentHelp("Writes in flight per shard.", valueName: "count"))
  var depth = 1

  @Option(
    name: .long,
    help: ArgumentHelp(
      "Milliseconds between an acknowledgement and the next write.", valueName: "ms"))
  var interval = 0

  @Option(
    name: .long,
    help: ArgumentHelp("The longest acceptable stall, in milliseconds.", valueName: "ms"))
  var limit = 20

  @Flag(help: "Split every shard instead of adding a node.")
  var split = false

  @Option(
    name: .long,
    help: ArgumentHelp(
      "The number of clusters to measure. A 99th percentile needs 100 moves.", valueName: "count"))
  var runs = 1

  @OptionGroup var sandboxOptions: SandboxOptions

  func validate() throws {
    guard (10_000...10_000_000).contains(keys), (1...256).contains(depth), limit > 0,
      (0...1000).contains(interval), runs > 0
    else {
      throw ValidationError(
        "--keys must be from 10000 to 10000000, --depth from 1 to 256, --interval from 0 to "
          + "1000, and --limit and --runs at least 1")
    }
  }

  func run() throws {
    let terminal = Terminal()
    var all = WriteStalls()
    for run in 1...runs {
      if runs > 1 { terminal.line("run \(run) of \(runs)") }
      let stalls = try measure(terminal)
      for line in stalls.lines { terminal.line(line) }
      all.append(stalls)
    }
    if runs > 1 { for line in ["all runs"] + all.lines { terminal.line(line) } }
    guard let p99 = all.p99 else {
      throw CommandFailure("no shard moved, so there is nothing to measure")
    }
    let isShort = p99 <= UInt64(limit) * 1_000_000
    let verdict = "99 % of \(all.moved.count) moves took up to \(readable(nanoseconds: p99))"
    guard isShort else { throw CommandFailure("\(verdict), more than \(limit) ms") }
    terminal.line("\(terminal.mark(true)) \(verdict)")
  }

  /// Measures one cluster.
  private func measure(_ terminal: Terminal) throws -> WriteStalls {
    let sandbox = try sandboxOptions.open(running: Checks.server) { terminal.line($0) }
    defer { sandbox.clear() }
    let elasticity = Elasticity(
      terminal: terminal, cluster: try LocalCluster(on: sandbox), depth: depth,
      interval: interval)
    return try split ? elasticity.split(keyCount: keys) : elasticity.join(keyCount: keys)
  }
}

/// The steps of the measurement.
struct Elasticity {
  let terminal: Terminal
  let cluster: LocalCluster
  /// Writes in flight per shard, and the milliseconds between them.
  let depth: Int
  let interval: Int

  /// A shard's members and leader.
  private struct ShardPlacement {
    var members: Set<UInt32>
    var leader: UInt32?
  }

  /// Lets a fourth node join under load.
  func join(keyCount: Int) throws -> WriteStalls {
    let history = try begin(keyCount)
    let newNode = try cluster.prepareNode()
    let control = ShardWrites.Control()
    defer { control.isStopping.store(true, ordering: .relaxed) }
    let writes = ShardWrites(
      history, shards: LocalCluster.shardCount, ports: cluster.nodes.map(\.clusterPort),
      depth: depth, interval: interval, control: control)
    let writing = inBackground(writes, writes.shape)

    // The first writes find the leaders; phase 1 is the baseline without moves.
    pause(milliseconds: 500)
    control.phase.store(1, ordering: .relaxed)
    pause(milliseconds: 3000)
    let before = try placements()
    control.phase.store(2, ordering: .relaxed)
    let (time, first) = (Stopwatch(), control.acknowledged.load(ordering: .relaxed))
    let stolenBefore = WriteStalls.stolenMilliseconds
    try cluster.start(newNode)
    try awaitPlacement(of: newNode)
    let (seconds, last) = (time.seconds, control.acknowledged.load(ordering: .relaxed))
    control.isStopping.store(true, ordering: .relaxed)
    var done = try terminal.watch(writing, "the last replies", within: .seconds(20)) {
      (nil, "waiting for the last replies")
    }
    done.finish()
    terminal.line(
      "node \(newNode) got its share in \(decimal(seconds, places: 1)) s, under "
        + "\(Int(Double(last - first) / seconds).grouped) writes/s")
    var stalls = WriteStalls(stolenMilliseconds: WriteStalls.stolenMilliseconds - stolenBefore)
    let faults = report(before, try placements(), done, newNode, &stalls)
    try end(done, faults)
    return stalls
  }

  /// Checks client errors and every key, and stops the cluster; throws if anything is wrong.
  func end(_ done: ShardWrites, _ faults: [String] = []) throws {
    var faults = faults + reportErrors(done)
    if let fault = try verify(done.history) { faults.append(fault) }
    let unclean = cluster.stop()
    if !unclean.isEmpty { faults.append("nodes \(unclean) did not stop cleanly") }
    guard faults.isEmpty else { throw CommandFailure(faults.joined(separator: "; ")) }
  }

  /// Starts the cluster and fills it.
  func begin(_ keyCount: Int) throws -> WriteHistory {
    // Flush earlier dirty pages, such as those of a build, so that writeback does not disturb the
    // measurement.
    sync()
    for node in cluster.nodes { try cluster.start(node.id) }
    try terminal.watch(
      "electing leaders", within: .seconds(30), until: cluster.isServing,
      describe: { "electing leaders" })
    let shape = LoadShape(ports: cluster.plainPorts, lanes: 48, depth: 16)
    let progress = LoadProgress()
    let writes = LoadWrites(
      WriteHistory(keyCount: keyCount), lanes: shape.lanes, isEndless: false, progress: progress)
    return try terminal.watch(inBackground(writes, shape), "loading keys", within: .seconds(120)) {
      (nil, "\(progress.succeeded.load(ordering: .relaxed).grouped) keys loaded")
    }.history
  }

  private func awaitPlacement(of newNode: UInt32) throws {
    let deadline = ContinuousClock.now + .seconds(90)
    while try !cluster.isInPlace({ $0.planned?.contains(newNode) == true })
      || !isLedAsPlanned()
    {
      guard ContinuousClock.now < deadline else {
        throw CommandFailure("node \(newNode) did not get its share within 90 s")
      }
      // Poll rarely: a status report is work for the nodes being measured.
      pause(milliseconds: 200)
    }
  }

  /// Whether the node that the plan puts first leads each shard: the last step of a move.
  private func isLedAsPlanned() throws -> Bool {
    try cluster.reports()?.allSatisfy { report in
      report.shards.allSatisfy { $0.role != "leader" || $0.planned?.first == $0.leader }
    } ?? false
  }

  /// The shards as their leaders report them.
  private func placements() throws -> [ShardPlacement] {
    guard let reports = try cluster.reports() else {
      throw CommandFailure("a node did not answer CYCLADES STATUS")
    }
    return (0..<LocalCluster.shardCount).map { id in
      let shard = reports.first { $0.shards[id].role == "leader" }?.shards[id]
      return ShardPlacement(members: Set(shard?.members ?? []), leader: shard?.leader)
    }
  }
}

// MARK: Results

extension Elasticity {
  /// Prints each shard's moves and records its stalls; returns the placement faults.
  private func report(
    _ before: [ShardPlacement], _ after: [ShardPlacement], _ done: ShardWrites, _ newNode: UInt32,
    _ stalls: inout WriteStalls
  ) -> [String] {
    var faults: [String] = []
    let gained = zip(before, after).map { $1.members.subtracting($0.members) }
    let moved = gained.reduce(0) { $0 + $1.count }
    let ideal =
      Double(after.reduce(0) { $0 + $1.members.count }) / Double(cluster.nodes.count)
    let isFair = abs(Double(moved) - ideal) <= 0.05 * ideal
    terminal.line(
      "\(terminal.mark(isFair)) \(moved) replicas moved; the ideal is "
        + decimal(ideal, places: 1))
    if !isFair || gained.contains(where: { !$0.isSubset(of: [newNode]) }) {
      faults.append("the replicas that moved are not exactly the new node's share")
    }

    var table = TextTable(
      ["SHARD", "LEADER", "MOVE", "WRITES", "P99 GAP", "LONGEST", "WITHOUT A MOVE"],
      numeric: [0, 3, 4, 5, 6])
    let (calm, moving) = (done.phases[1], done.phases[2])
    for shard in after.indices {
      let (old, new) = (before[shard], after[shard])
      let isMoved = old.members != new.members || old.leader != new.leader
      let longest = moving[shard].maximum
      isMoved ? stalls.moved.append(longest) : stalls.stayed.append(longest)
      stalls.before.append(calm[shard].maximum)
      let leaders = [old.leader, new.leader].map { $0.map(String.init) ?? "?" }
      table.append([
        "\(shard)", leaders[0] == leaders[1] ? leaders[0] : leaders.joined(separator: " to "),
        old.members == new.members ? "" : "to \(newNode)", Int(moving[shard].count).grouped,
        readable(nanoseconds: moving[shard].value(atQuantile: 0.99)),
        readable(nanoseconds: moving[shard].maximum), readable(nanoseconds: calm[shard].maximum),
      ])
    }
    for line in table.lines { terminal.line(line) }
    return faults
  }

  private func reportErrors(_ done: ShardWrites) -> [String] {
    let others = done.errors.filter { $0.key != "MOVED" }
    let errors = done.errors.sorted { $0.key < $1.key }.map { "\($0.value) x \($0.key)" }
    terminal.line(
      "\(terminal.mark(others.isEmpty)) client errors: "
        + (errors.isEmpty ? "none" : errors.joined(separator: ", ")))
    return others.isEmpty ? [] : ["clients saw errors other than MOVED"]
  }

  /// Reads every key through the plain ports; returns a fault if any is wrong.
  private func verify(_ history: WriteHistory) throws -> String? {
    let shape = LoadShape(ports: cluster.plainPorts, lanes: 8, depth: 64)
    let reads = LoadVerification(history, lanes: shape.lanes, progress: LoadProgress())
    let found = try terminal.watch(
      inBackground(reads, shape), "reading every key", within: .seconds(60)
    ) { (nil, "reading every key") }
    let isWhole = found.lostCount == 0 && found.checkedCount == history.keyCount
    terminal.line(
      "\(terminal.mark(isWhole)) \((found.checkedCount - found.lostCount).grouped) of "
        + "\(history.keyCount.grouped) keys have their acknowledged value")
    return isWhole ? nil : "acknowledged writes were lost"
  }
}
