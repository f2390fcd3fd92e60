import CycladesOperations
import CycladesPlanted
import CycladesReplicated
import CycladesState
import CycladesTransport
import Logging

/// Checks that a node's release reads the actors of its replicas: a sample before the node serves, and all
/// of them in the background. Until all are readable, it keeps the app version from rising.
final class ReleaseCheck: Sendable {
  private struct Replica: Sendable {
    let shard: UInt32
    /// Changes when a snapshot replaces the state.
    let machine: ObjectIdentifier
    let appVersion: Int
  }

  private struct Result {
    let machine: ObjectIdentifier
    let findings: AppStatus.ReleaseCheck
    /// The lowest app version of the nodes since the scan began. An earlier release may have written more.
    var declaredVersion: Int
    /// That of the replica when the scan began.
    let appVersion: Int
    /// See `OutdatedStates.request(of:)`.
    let request: UInt64
    /// The earliest time for another scan because of a problem.
    let repeatsAt: Instant
    /// Whether an activation has failed since.
    var isDoubted = false
  }

  /// A linearizable read before a scan. A replica may lag, and after a crash it has yet to apply the last
  /// writes.
  private struct Barrier {
    var isPassed = false
    /// The lowest app version of the nodes since the read began.
    var declaredVersion: Int
    let request: UInt64
  }

  let outdated = OutdatedStates()
  private let reader: ReleaseReader
  private let runtimes: [RuntimeHandle]
  private let logger: Logger
  private let results = Lock<[UInt32: Result]>([:])
  private let barriers = Lock<[UInt32: Barrier]>([:])

  /// Set by `admit`, with what the folder's `ReleaseRecord` says.
  private let record = Lock<(directory: String, progress: ReleaseRecord.Progress)?>(nil)
  /// The shards that this release has read before the start, so that their runs need no scan.
  private let checkedEarlier = Lock<Set<UInt32>>([])

  private static let sampleBytesMax = 8 << 20
  /// A whole cluster may start one node at a time, so the first cannot wait for a quorum.
  private static let startWaitMax = Duration.seconds(2)
  private static let interval = Duration.milliseconds(200)
  private static let settledInterval = Duration.seconds(1)
  /// A scan pauses for this multiple of the time that a page has taken.
  private static let pauseFactor = 3
  private static let repeatDelayMin = Duration.seconds(1)

  init(_ types: ActorTypes, _ options: ActorOptions, _ runtimes: [RuntimeHandle], logger: Logger) {
    reader = ReleaseReader(types, options)
    self.runtimes = runtimes
    self.logger = logger
  }

  private var options: ActorOptions { reader.options }

  private func scan(of shard: UInt32) -> ReplicaScan {
    ReplicaScan(shard: shard, runtime: runtimes.owner(of: Int(shard)), reader: reader)
  }

  /// `nil` once a reactor has ended, because the replicas of the others must not count as all.
  private func replicas() async -> [Replica]? {
    var all: [Replica] = []
    for runtime in runtimes {
      let own = await runtime.call { [options] runtime in
        (0..<UInt32(options.shards)).compactMap { shard in
          runtime.access.machine(of: shard).map {
            Replica(shard: shard, machine: ObjectIdentifier($0), appVersion: $0.appVersion)
          }
        }
      }
      guard let own else { return nil }
      all += own
    }
    return all
  }

  /// Begins a shard's barrier, unless it has one. A read that fails leaves none.
  private func barrier(of shard: UInt32, declaredVersion: Int) -> Barrier {
    let new = Barrier(declaredVersion: declaredVersion, request: outdated.request(of: shard))
    if let known = barriers.withLock({ $0[shard] }) { return known }
    barriers.withLock { $0[shard] = new }
    scan(of: shard).runtime.post { [barriers] runtime in
      runtime.access.confirmRead(of: shard) { outcome in
        let isPassed = (try? outcome.get()) != nil
        barriers.withLock { if isPassed { $0[shard]?.isPassed = true } else { $0[shard] = nil } }
      }
    }
    return new
  }

  // MARK: At the start

  /// Gives the replicas a moment to apply the last writes, if the release is new to a used folder.
  func awaitLastWrites(in directory: String) async {
    let record = try? ReleaseRecord(in: directory, reader.types, options)
    guard options.checksRelease, record == nil || record?.hasRun == false else { return }
    let (shards, deadline) = (
      await replicas()?.map(\.shard) ?? [], ContinuousClock.now + Self.startWaitMax
    )
    while shards.count(where: { !barrier(of: $0, declaredVersion: 0).isPassed }) > 0,
      .now < deadline
    {
      guard (try? await Task.sleep(for: .milliseconds(5))) != nil else { return }
    }
    // The background check begins its own, which know the nodes' versions.
    barriers.withLock { $0 = $0.filter { !$0.value.isPassed } }
  }

  /// Throws if the release is new to the folder and cannot read a sample. Otherwise it records the release.
  ///
  /// One that has run here may start again whatever a later one has stored, so that it can be rolled back.
  func admit(in directory: String) async throws(ReplicationError) {
    let record = try ReleaseRecord(in: directory, reader.types, options)
    let hasRun = planted("restartIsRefused") ? false : record.hasRun
    var byteCounts: [String: Int] = [:]
    // A node that has stopped meanwhile must not record a release whose sample it has not read.
    guard let replicas = await replicas() else { return }
    for replica in replicas where options.checksRelease {
      if hasRun == true { continue }
      // Without a record, only a higher version or another index shows that this is another release.
      let (scan, mayHaveRun) = (
        scan(of: replica.shard), hasRun == nil && options.appVersion <= replica.appVersion
      )
      if mayHaveRun, await !scan.hasIndexes { continue }
      let problem = await scan.firstProblemInSample(
        byteCounts: &byteCounts, bytesMax: Self.sampleBytesMax)
      guard let problem, !mayHaveRun || problem.isSilent else { continue }
      throw ReplicationError(
        .incompatibleVersion,
        "this release cannot take over \(directory): \(problem.message) (not done: the data is intact)"
      )
    }
    self.record.withLock { $0 = (directory, record.progress) }
    let shards = record.progress >= .readable ? replicas.map(\.shard) : []
    checkedEarlier.withLock { $0 = Set(shards) }
    do { try record.add(record.progress) } catch {
      // A full disk must not keep existing data from being served.
      logger.warning("cannot record the release", metadata: ["error": "\(error)"])
    }
  }

  // MARK: In the background

  /// Scans until the task is cancelled.
  func run() async {
    var isSettled = false
    repeat {
      var start = ContinuousClock.now
      isSettled = await scanDueReplicas {
        try? await Task.sleep(for: (.now - start) * Self.pauseFactor)
        start = .now
      }
    } while (try? await Task.sleep(for: isSettled ? Self.settledInterval : Self.interval)) != nil
  }

  /// Scans the replicas that need it, and then decides whether the app version may rise.
  ///
  /// - Returns: Whether all are clean and at the version of this release.
  @discardableResult
  nonisolated(nonsending) func scanDueReplicas(pause: nonisolated(nonsending) () async -> Void)
    async -> Bool
  {
    let replicas = await replicas()
    // A shard on its way to a new group is in no replica, and would count as checked.
    for runtime in runtimes where await runtime.call({ $0.access.isForking }) != false {
      return false
    }
    guard
      let (declared, now) = await runtimes[0].call({
        ($0.access.lowestDeclaredVersion, $0.reactor.now)
      }), let replicas
    else { return false }
    let held = Set(replicas.map(\.shard))
    checkedEarlier.withLock { $0.formIntersection(held) }
    updateRecord(replicas)
    results.withLock { results in
      results = results.filter { held.contains($0.key) }
      for (shard, result) in results {
        results[shard]?.declaredVersion = min(result.declaredVersion, declared ?? .max)
      }
    }
    barriers.withLock { barriers in
      for (shard, barrier) in barriers {
        barriers[shard]?.declaredVersion = min(barrier.declaredVersion, declared ?? .max)
      }
    }
    for replica in replicas where isDue(replica, declaredVersion: declared ?? 0, at: now) {
      let barrier = barrier(of: replica.shard, declaredVersion: declared ?? 0)
      guard barrier.isPassed else { continue }
      barriers.withLock { $0[replica.shard] = nil }
      await scan(replica, after: barrier, pause: pause)
    }
    if Task.isCancelled { return false }
    updateRecord(replicas)
    let behind = replicas.filter { $0.appVersion < options.appVersion }
    let mayRise = results.withLock { results in
      results.values.allSatisfy { $0.findings.isClean && !$0.isDoubted }
        && behind.allSatisfy {
          results[$0.shard]?.machine == $0.machine
            && results[$0.shard]?.declaredVersion ?? 0 > $0.appVersion
        }
    }
    let isHeld = options.checksRelease && !behind.isEmpty && !mayRise
    runtimes[0].post { $0.access.holdAppVersion(isHeld) }
    return !replicas.isEmpty && behind.isEmpty && mayRise && barriers.withLock { $0.isEmpty }
  }

  private func updateRecord(_ replicas: [Replica]) {
    var progress = ReleaseRecord.Progress.unchecked
    if replicas.allSatisfy({ reads($0.shard) }),
      !reader.types.all.contains(where: { $0.isMigrating() })
    {
      progress = replicas.allSatisfy { isCurrent($0.shard) } ? .current : .readable
    }
    guard let known = record.withLock({ $0 }), known.progress != progress else { return }
    record.withLock { $0?.progress = progress }
    // It only spares the next start a scan.
    try? ReleaseRecord(in: known.directory, reader.types, options).add(progress)
  }

  /// Whether a replica is known to have no state in an earlier form, and to get none.
  private func isCurrent(_ shard: UInt32) -> Bool {
    guard let result = results.withLock({ $0[shard] }) else {
      return reads(shard) && record.withLock { $0?.progress == .current }
        && outdated.request(of: shard) == 0
    }
    return result.findings.outdatedByType == nil && result.request == outdated.request(of: shard)
      && !writesEarlierForms(atAppVersion: result.appVersion)
  }

  private func writesEarlierForms(atAppVersion version: Int) -> Bool {
    reader.types.all.contains { $0.states.writesEarlierForm(atAppVersion: version) }
  }

  private func reads(_ shard: UInt32) -> Bool {
    results.withLock { $0[shard].map { $0.findings.isClean && !$0.isDoubted } }
      ?? checkedEarlier.withLock { $0.contains(shard) }
  }

  /// Whether the last scan has read all of an actor's shard.
  func reads(shardOf actor: ActorAddress) -> Bool {
    reads(UInt32(actor.key.shard(among: options.shards)))
  }

  private func isDue(_ replica: Replica, declaredVersion: Int, at now: Instant) -> Bool {
    guard let result = results.withLock({ $0[replica.shard] }), result.machine == replica.machine
    else {
      return true
    }
    return declaredVersion > max(replica.appVersion, result.declaredVersion)
      || (result.isDoubted || !result.findings.isClean) && now >= result.repeatsAt
      || result.request != outdated.request(of: replica.shard)
      || replica.appVersion > result.appVersion
        && writesEarlierForms(atAppVersion: result.appVersion)
  }

  private nonisolated(nonsending) func scan(
    _ replica: Replica, after barrier: Barrier, pause: nonisolated(nonsending) () async -> Void
  ) async {
    let scan = scan(of: replica.shard)
    guard let start = await scan.runtime.call({ $0.reactor.now }) else { return }
    var findings = AppStatus.ReleaseCheck()
    var first: ReleaseProblem?
    let skipsRuns =
      replica.appVersion >= options.appVersion && reads(replica.shard) && isCurrent(replica.shard)
    let counts = await scan.forEachProblem(skipsRuns: skipsRuns, pause: pause) {
      findings.add($0)
      first = first ?? $0
    }
    guard let counts, !Task.isCancelled, let end = await scan.runtime.call({ $0.reactor.now })
    else { return }
    if !counts.isEmpty { findings.outdatedByType = counts }
    outdated.note(findings.isClean ? counts.keys.sorted() : nil, in: replica.shard)
    // All shards may have problems, and together their scans should take little time.
    let result = Result(
      machine: replica.machine, findings: findings, declaredVersion: barrier.declaredVersion,
      appVersion: replica.appVersion, request: barrier.request,
      repeatsAt: end + max(Self.repeatDelayMin, (end - start) * (4 * options.shards)))
    let wasClean = results.withLock { results in
      defer { results[replica.shard] = result }
      return results.values.allSatisfy(\.findings.isClean)
    }
    guard wasClean, let first else { return }
    logger.error(
      "this release cannot read all stored actors", metadata: ["first": "\(first.message)"])
  }

  /// Has a shard scanned again, because the state of one of its actors did not decode.
  func recheck(shardOf actor: ActorAddress) {
    results.withLock { $0[UInt32(actor.key.shard(among: options.shards))]?.isDoubted = true }
  }

  func findings(in shard: UInt32) -> AppStatus.ReleaseCheck {
    let result = results.withLock { $0[shard] }
    var findings = result?.findings ?? AppStatus.ReleaseCheck()
    if result?.request != outdated.request(of: shard) { findings.uncheckedShards = 1 }
    return findings
  }
}
