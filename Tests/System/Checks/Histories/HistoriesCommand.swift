import CycladesTesting
import CycladesTools
import CycladesPaxos
import ArgumentParser
import CycladesClient
import CycladesServer
import CycladesSimulator
import CycladesTransport
import Logging
import Synchronization

/// `cyclades-checks histories`: checks that client histories stay linearizable under faults.
struct HistoriesCommand: AsyncParsableCommand {
  static let configuration = CommandConfiguration(
    commandName: "histories",
    abstract: "Check that client histories stay linearizable under faults.",
    discussion: """
      Three nodes are killed, paused and partitioned, fully or in one direction. A fourth node \
      joins and leaves, and a node is killed during a split. Meanwhile, tasks read, write and \
      increment a few keys through StoreClient.

      Every operation is recorded with its start and end time, and each key's history must be \
      linearizable. Increments are retried after every failure, so one that was applied twice \
      fails the check.

      Transactions, pipelined commands and scans run on the plain ports. Their history \
      must be strictly serializable.
      """)

  @Option(name: .long, help: ArgumentHelp("The total number of operations.", valueName: "count"))
  var operations = 1_000_000

  @Option(
    name: .customLong("transactions"),
    help: ArgumentHelp(
      "Transactions and pipelined commands. (default: --operations)", valueName: "count"))
  var transactionCount: Int?

  @Option(name: .long, help: ArgumentHelp("The number of keys.", valueName: "count"))
  var keys = 500

  @Option(
    name: .long,
    help: ArgumentHelp("Concurrent tasks, spread over four clients.", valueName: "count"))
  var tasks = 48

  @Option(
    name: .long, help: "The random seed. Repeats the faults and operations of an earlier run.")
  var seed = UInt64.random(in: 0..<1_000_000)

  @Option(name: .long, parsing: .upToNextOption, help: "Inject only these faults.")
  var faults = HistoryFault.allCases

  @OptionGroup var sandboxOptions: SandboxOptions

  func validate() throws {
    guard operations > 0, (1...1_000_000).contains(keys), (4...10_000).contains(tasks) else {
      throw ValidationError(
        "--operations must be at least 1, --keys from 1 to 1000000, and --tasks from 4 to 10000")
    }
  }

  func run() async throws {
    let terminal = Terminal()
    let sandbox = try sandboxOptions.open(running: Checks.server) { terminal.line($0) }
    defer { sandbox.clear() }
    let logger = Logger(label: "histories") { _ in SwiftLogNoOpLogHandler() }
    let cluster = try LocalCluster(on: sandbox)
    let proxies = try PeerProxies(
      Dictionary(uniqueKeysWithValues: cluster.nodes.map { ($0.id, $0.peerPort) }), logger: logger)
    cluster.proxyPort = proxies.port(from:to:)
    cluster.spareShards = 3 * LocalCluster.shardCount
    for node in cluster.nodes { try cluster.start(node.id) }
    try await eventually(.seconds(30), "leaders") { try cluster.isServing() }
    let reactors = try ReactorGroup(count: 1, name: "clients", logger: logger)
    let found = try await history(cluster, proxies, reactors, logger)
    await reactors.shutdown()
    let unclean = cluster.stop()
    await proxies.stop()
    guard unclean.isEmpty else { throw CommandFailure("nodes \(unclean) did not stop cleanly") }
    try check(found)
  }

  /// Runs clients while injecting faults; returns each task's history.
  private func history(
    _ cluster: LocalCluster, _ proxies: PeerProxies, _ reactors: ReactorGroup, _ logger: Logger
  ) async throws -> [HistoryRecord] {
    let terminal = Terminal()
    terminal.line("\(operations.grouped) operations on \(keys.grouped) keys, --seed \(seed)")
    let servers = cluster.nodes.map { "127.0.0.1:\($0.clusterPort)" }
    var clients: [StoreClient] = []
    for _ in 0..<4 {
      clients.append(
        try await StoreClient.connect(to: servers, on: reactors.next(), logger: logger))
    }
    let workload = HistoryWorkload(keyCount: keys, operations: operations, seed: seed)
    let work = (0..<tasks).map { number in
      let client = clients[number % clients.count]
      return Task(executorPreference: client.executor) { await workload.run(number, client) }
    }
    let transactions = TransactionHistory(
      ports: cluster.plainPorts, connections: tasks, keys: keys, seed: seed, logger: logger)
    var random = SplitMix(seed: seed)
    func replyCount() -> Int {
      workload.answered.load(ordering: .relaxed) + transactions.doneCount.load(ordering: .relaxed)
    }
    var counts: [String: Int] = [:]
    do {
      // Inject every kind once before repeating any.
      var left: [HistoryFault] = []
      while !transactions.hasEnded,
        !workload.isOver
          || transactions.doneCount.load(ordering: .relaxed) < transactionCount ?? operations
      {
        if left.isEmpty { left = faults.shuffled(using: &random) }
        let fault = left.removeLast()
        let before = replyCount()
        let time = Stopwatch()
        try await fault.inject(into: cluster, proxies, &random)
        counts[fault.rawValue, default: 0] += 1
        let answered = replyCount()
        terminal.line("\(fault.rawValue): \((answered - before).grouped) replies in \(time.text)")
        try await Task.sleep(for: .milliseconds(Int.random(in: 50...800, using: &random)))
      }
      terminal.line("✓ \(try await transactions.end())")
    } catch {
      workload.stop()
      throw error
    }
    var records: [HistoryRecord] = []
    for task in work { records.append(await task.value) }
    // The final values are part of the history.
    var last = HistoryRecord()
    for key in 0..<keys { await workload.perform(.read, key, clients[0], &last) }
    records.append(last)
    var statistics = StoreClientStatistics()
    for client in clients {
      statistics = await statistics + client.statistics
      await client.close()
    }
    let faults = counts.sorted { $0.key < $1.key }.map { "\($0.value) x \($0.key)" }
    terminal.line("faults: \(faults.joined(separator: ", "))")
    let (repetitions, redirections) = (statistics.repetitions, statistics.redirections)
    terminal.line(
      "clients retried \(repetitions) commands and were redirected \(redirections) times")
    return records
  }

  private func check(_ records: [HistoryRecord]) throws {
    let terminal = Terminal()
    let errors = records.reduce(into: [String: Int]()) { $0.merge($1.errors, uniquingKeysWith: +) }
    for (error, count) in errors.sorted(by: { $0.key < $1.key }) {
      terminal.line("\(count) x \(error)")
    }
    let count = records.reduce(0) { $0 + $1.operations.count }
    let unknown = records.reduce(0) { $0 + $1.operations.count { $0.end == .max } }
    guard errors.keys.allSatisfy({ $0.hasPrefix("timedOut") }) else {
      throw CommandFailure("clients saw errors that no fault explains")
    }
    guard count >= operations / 2 else {
      throw CommandFailure("only \(count) of \(operations) operations completed")
    }
    let time = Stopwatch()
    var undecided = 0
    let checker = LinearizabilityChecker(NumberSpecification(), maximumSteps: 20_000_000)
    for (key, history) in HistoryRecord.byKey(records, keyCount: keys).enumerated() {
      switch checker.check(history) {
      case .linearizable: continue
      case .undecided: undecided += 1
      case .violation:
        throw CommandFailure(
          "the history of key \(HistoryWorkload.key(key)) is not linearizable "
            + "(\(history.count) operations, --seed \(seed))")
      }
    }
    guard undecided == 0 else {
      throw CommandFailure(
        "the checker reached its step limit on the histories of \(undecided) keys. Use more "
          + "--keys or fewer --tasks")
    }
    terminal.line(
      "✓ \(count.grouped) operations, \(unknown.grouped) of unknown outcome, are linearizable; "
        + "checked in \(time.text)")
  }
}
