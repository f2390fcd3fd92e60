import CycladesActorTesting
import CycladesActors

/// Calls and edits bills while a migration is rolled out under faults, and compares scans, pages, counts and
/// inspections with a model. A third of the seeds then finish the migration, and restore a backup with a release
/// that lacks its code.
///
/// Unchecked: a simulation has one thread.
final class ReadSimulation: @unchecked Sendable {
  struct Violation: Error { var message: String }

  /// No amount is used twice, and each is higher than all before.
  private var lastAmount = 0
  private var model: [String: Int] = [:]
  private var busy = Set<String>()
  private var changeCounts: [String: Int] = [:]
  private var violation: Violation?
  private var isRestored = false
  /// What has succeeded, so that a test can tell that there was something to compare.
  private(set) var counts = (comparisons: 0, edits: 0, refusedEdits: 0)

  private static let tenants = ["a", "b", "c"]
  private static let keysPerTenant = 7
  private static let duration = Duration.seconds(6)

  @discardableResult static func simulate(seed: UInt64) throws -> ReadSimulation {
    var old = ActorOptions()
    old.shards = 4
    old.sealBytes = seed % 4 == 0 ? 1 << 20 : 400 << (seed / 4 % 3)
    old.memoryBytesMax = 16 << 10
    var new = old
    new.appVersion = 2
    let run = ReadSimulation()
    try withScratchFolder { backup in
      let restores = seed % 3 == 0
      try ActorSimulation.run(
        from: .init([OldBill.self], options: old), to: .init([Bill.self], options: new), seed: seed
      ) { simulation in
        try await run.run(simulation)
        guard restores else { return }
        try await run.retrying(simulation) { try await $0.finishMigration(of: Bill.self) }
        while (try? await simulation.backUp(to: backup)) == nil {}
      }
      guard restores else { return }
      new.shards = 3
      run.isRestored = true
      try ActorSimulation.run([FinalBill.self], seed: seed, options: new, restoringFrom: backup) {
        try await run.run($0)
      }
    }
    return run
  }

  private func run(_ simulation: ActorSimulation) async throws {
    await withDiscardingTaskGroup { group in
      for tenant in Self.tenants { group.addTask { await self.change(tenant, simulation) } }
      while violation == nil, simulation.now < Self.duration {
        await simulation.sleep(for: .milliseconds(simulation.random(in: 0..<300)))
        let cluster = simulation.cluster
        do { try await compare(release(of: cluster, simulation), cluster, simulation) } catch {
          expectFault(error)
        }
      }
    }
    await simulation.endFaults()
    try await retrying(simulation) {
      try await self.compare(self.release(of: $0, simulation), $0, simulation)
    }
    if let violation { throw violation }
  }

  private func retrying(
    _ simulation: ActorSimulation, _ body: (ActorCluster) async throws -> some Any
  ) async throws {
    for _ in 0..<30 {
      do { return _ = try await body(simulation.cluster) } catch { expectFault(error) }
      await simulation.sleep(for: .seconds(1))
    }
    throw Violation(message: "it fails without faults")
  }

  private func release(of cluster: ActorCluster, _ simulation: ActorSimulation)
    -> any BillRelease.Type
  {
    if isRestored { return FinalBill.self }
    if simulation.runsNewRelease(cluster) { return Bill.self }
    return OldBill.self
  }

  private func fail(_ message: String) { violation = violation ?? Violation(message: message) }

  private func expectFault(_ error: any Error) {
    guard let error = error as? ActorError,
      ![.timeout, .interrupted, .indexIncomplete].contains(error.code)
    else { return }
    fail("\(error)")
  }

  // MARK: Changes

  private func change(_ tenant: String, _ simulation: ActorSimulation) async {
    while violation == nil, simulation.now < Self.duration {
      await simulation.sleep(for: .milliseconds(simulation.random(in: 0..<120)))
      let key = "\(tenant)\(simulation.random(in: 0..<Self.keysPerTenant))"
      let cluster = simulation.cluster
      busy.insert(key)
      changeCounts[key, default: 0] += 1
      await change(key, release(of: cluster, simulation), cluster, simulation)
      busy.remove(key)
    }
  }

  private func change<Release: BillRelease>(
    _ key: String, _ type: Release.Type, _ cluster: ActorCluster, _ simulation: ActorSimulation
  ) async {
    let choice = simulation.random(in: 0..<8)
    guard choice > 3, model[key] != nil, let seen = try? await cluster.inspect(type, key) else {
      return await call(key, deletes: choice == 0, simulation)
    }
    if Release.amount(of: seen.state) != model[key] {
      fail("\(key) is \(seen.state), not \(model[key]!)")
    }
    let isStale = choice > 5
    // The edit must also lose against a call that has run and is not yet committed.
    let overtakes = choice == 7
    if isStale, !overtakes { await call(key, deletes: false, simulation) }
    lastAmount += 1
    let amount = lastAmount
    async let rival: Void = overtakes ? call(key, deletes: false, simulation) : ()
    do {
      try await cluster.edit(type, key, ifUnchangedSince: seen) { Release.change(&$0, to: amount) }
      if isStale, !overtakes { fail("a stale edit of \(key) was accepted") }
      if !isStale { model[key] = amount }
      counts.edits += 1
    } catch let error as ActorError where error.code == .changed {
      counts.refusedEdits += 1
      // During a rollout, the app version may have risen.
      if !isStale, isRestored { fail("\(error)") }
    } catch {
      expectFault(error)
      // A late attempt finds another state.
      if !isStale { await call(key, deletes: false, simulation) }
    }
    await rival
  }

  private func call(_ key: String, deletes: Bool, _ simulation: ActorSimulation) async {
    func call<Release: BillRelease>(_ type: Release.Type, _ cluster: ActorCluster) async throws {
      try await cluster.withIdempotencyKey("\(id)") {
        try await Release.call(cluster.actor(type, key), deletes ? nil : id)
      }
    }
    lastAmount += 1
    let id = lastAmount
    while violation == nil {
      let cluster = simulation.cluster
      do {
        try await call(release(of: cluster, simulation), cluster)
        return model[key] = deletes ? nil : id
      } catch {
        expectFault(error)
        await simulation.sleep(for: .milliseconds(50))
      }
    }
  }

  // MARK: Reads

  /// Only the bills without a change during a read must be as the model has them.
  private func compare<Release: BillRelease>(
    _ type: Release.Type, _ cluster: ActorCluster, _ simulation: ActorSimulation
  ) async throws {
    let (wasBusy, before, changesBefore) = (busy, model, changeCounts)
    let tenant = Self.tenants[simulation.random(in: 0..<Self.tenants.count)]
    let prefix = simulation.random(in: 0..<3) == 0 ? tenant : ""
    func amount(_ key: String, _ state: Release.State) -> (key: String, amount: Int) {
      guard let amount = Release.amount(of: state), amount >= before[key] ?? 0 else {
        fail("\(key) is \(state), after \(before[key] ?? 0)")
        return (key, -1)
      }
      return (key, amount)
    }
    var scanned: [(key: String, amount: Int)] = []
    for try await (key, state) in cluster.states(of: type, keyPrefix: prefix) {
      scanned.append(amount(key, state))
      // Some scans outlast their cursors.
      if simulation.random(in: 0..<600) == 0 { await simulation.sleep(for: .seconds(11)) }
    }
    var latest: [(key: String, amount: Int)] = []
    var cursor: String?
    repeat {
      let page = try await cluster.states(where: Release.latest, first: tenant, descending: true)
        .page(limit: 3, after: cursor)
      latest += page.entries.map(amount)
      cursor = page.next
    } while cursor != nil
    var paid: [(key: String, amount: Int)] = []
    for try await (key, state) in cluster.states(where: Release.status, is: .paid) {
      paid.append(amount(key, state))
    }
    let count = try await cluster.keys(where: Release.status, is: .open).count()

    func isQuiet(_ key: String) -> Bool {
      !wasBusy.contains(key) && changesBefore[key] == changeCounts[key]
    }
    func expect(
      _ name: String, _ found: [(key: String, amount: Int)], _ expected: [(key: String, value: Int)]
    ) {
      if found.filter({ isQuiet($0.key) }).elementsEqual(expected, by: { $0 == $1 }) { return }
      fail("\(name) has \(found), not \(expected)")
    }
    let quiet = model.filter { isQuiet($0.key) }.sorted { $0.key < $1.key }
    expect(
      "the scan", scanned.sorted { $0.key < $1.key }, quiet.filter { $0.key.hasPrefix(prefix) })
    if Set(scanned.map(\.key)).count < scanned.count { fail("a key comes twice in \(scanned)") }
    expect(
      "the latest", latest, quiet.filter { $0.key.hasPrefix(tenant) }.sorted { $0.value > $1.value }
    )
    if latest.map(\.amount) != latest.map(\.amount).sorted(by: >) {
      fail("\(latest) is out of order")
    }
    expect("the paid", paid, quiet.filter { BillStatus(of: $0.value) == .paid })
    if paid.contains(where: { BillStatus(of: $0.amount) != .paid }) {
      fail("\(paid) are not all paid")
    }
    let certain = quiet.count { BillStatus(of: $0.value) == .open }
    if !(certain...certain + changeCounts.keys.count { !isQuiet($0) }).contains(count) {
      fail("\(count) are counted as open, but the model is \(quiet)")
    }
    counts.comparisons += 1
  }
}
