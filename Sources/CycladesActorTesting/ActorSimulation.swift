public import CycladesActors
import CycladesOperations
package import CycladesPaxos
import CycladesReplicated
import CycladesReplication
import CycladesTesting
import CycladesTransport

/// Runs an app's actors on a simulated cluster, whose nodes crash, pause, lose their network, join
/// and leave, and whose groups fork. Time is virtual, and a seed determines every fault.
///
/// ```swift
/// try ActorSimulation.run([Account.self], seed: seed) { simulation in
///   try? await simulation.cluster.actor(Account.self, "alice").deposit(5)
///   await simulation.endFaults()
///   #expect(try await simulation.cluster.actor(Account.self, "alice").balance() <= 5)
/// }
/// ```
///
/// The workload, its child tasks and all methods run on the calling thread. They must not wait for
/// anything outside the simulation, such as `Task.sleep`, an unstructured task or a socket.
/// Unchecked for that reason.
public final class ActorSimulation: @unchecked Sendable {
  /// A workload threw or never ended, or a node stopped by itself.
  public struct Failure: Error, CustomStringConvertible {
    /// The seed that repeats the run.
    public let seed: UInt64
    /// What went wrong.
    public let cause: String

    /// The seed and the cause.
    public var description: String { "seed \(seed): \(cause)" }
  }

  /// One release of an app.
  public struct Release: Sendable {
    let actors: [any DurableActor.Type]
    let options: ActorOptions

    /// - Parameters:
    ///   - actors: Its types. Those of two releases are matched by their `typeName`.
    ///   - options: Those of its nodes; by default with four shards.
    public init(_ actors: [any DurableActor.Type], options: ActorOptions? = nil) {
      var defaults = ActorOptions()
      defaults.shards = 4
      self.actors = actors
      self.options = options ?? defaults
    }
  }

  private let nodes: SimulatedNodes
  private var random: SplitMix
  private var outcome: Result<Void, any Error>?

  private static let durationMax = Duration.seconds(3600)

  private init(_ nodes: SimulatedNodes, seed: UInt64) {
    self.nodes = nodes
    random = SplitMix(seed: ~seed)
  }

  /// Starts three nodes, and runs a workload under faults until it returns.
  ///
  /// - Parameters:
  ///   - actors: The types of actors.
  ///   - seed: Selects the faults and the numbers of ``random(in:)``.
  ///   - options: Those of the nodes; by default with four shards.
  ///   - workload: Calls actors and checks the results, within an hour of virtual time.
  public static func run(
    _ actors: [any DurableActor.Type], seed: UInt64, options: ActorOptions? = nil,
    workload: @escaping @Sendable (ActorSimulation) async throws -> Void
  ) throws(Failure) {
    try run(actors, seed: seed, options: options, restoringFrom: nil, workload: workload)
  }

  /// Starts three nodes with one release, and deploys another amid the faults.
  ///
  /// Nodes are stopped and started one at a time. They are also rolled back, until the app version may have
  /// risen. ``endFaults()`` completes the rollout. The run fails if a node refuses to start.
  public static func run(
    from old: Release, to new: Release, seed: UInt64,
    workload: @escaping @Sendable (ActorSimulation) async throws -> Void
  ) throws(Failure) {
    try run(
      old.actors, seed: seed, options: old.options, restoringFrom: nil, next: new,
      workload: workload)
  }

  package static func run(
    _ actors: [any DurableActor.Type], seed: UInt64, options: ActorOptions?,
    restoringFrom backup: String?, next: Release? = nil, isPlanned: Bool = false,
    workload: @escaping @Sendable (ActorSimulation) async throws -> Void
  ) throws(Failure) {
    let options = Release(actors, options: options).options.shrinkingMemory(seed: seed)
    do {
      try ScratchFolder.with { folder in
        let nodes = try SimulatedNodes(
          ActorTypes(actors), options, seed, folder: folder,
          backup: backup,
          next: next.map {
            (try ActorTypes($0.actors, $0.options), $0.options.shrinkingMemory(seed: seed))
          },
          isPlanned: isPlanned)
        defer { nodes.end() }
        try ActorSimulation(nodes, seed: seed).run(workload)
      }
    } catch {
      throw Failure(seed: seed, cause: "\(error)")
    }
  }

  private func run(_ workload: @escaping @Sendable (ActorSimulation) async throws -> Void) throws {
    let task = Task.detached(executorPreference: nodes.executor) { [self] in
      do {
        try await nodes.types.checkMethods()
        outcome = .success(try await workload(self))
      } catch { outcome = .failure(error) }
    }
    defer { task.cancel() }
    while outcome == nil {
      guard now < Self.durationMax else {
        throw ReplicationError(.unknown, "the workload has not ended in an hour of virtual time")
      }
      try nodes.step()
    }
    try outcome?.get()
  }

  /// A node that runs now, chosen at random. Its calls throw if it crashes.
  public var cluster: ActorCluster { nodes.clusters.randomElement(using: &random)! }

  /// Whether a node runs the second of two releases, and so must be called with the types of that.
  public func runsNewRelease(_ cluster: ActorCluster) -> Bool {
    nodes.upgradedClusters.contains { $0 === cluster }
  }

  /// Whether a node never leaves.
  package func isFounder(_ cluster: ActorCluster) -> Bool {
    SimulatedNodes.founders.contains(cluster.node)
  }

  /// Whether a node has been a member, and free of faults, since a time.
  package func isHealthy(_ cluster: ActorCluster, since time: Duration) -> Bool {
    SimulatedNodes.founders.contains(cluster.node)
      && nodes.healthyFrom[cluster.node, default: .zero] <= time
  }

  /// Begins the shards' logs with the commands of an earlier release, in their order. Call it before the
  /// workload first waits. A command is repeated until it is known to have committed.
  package func writeOldLog(_ commands: [(shard: Int, bytes: [UInt8])]) async {
    nodes.isWritingOldLog = true
    for (shard, bytes) in commands {
      var isDone = false
      while !isDone {
        nodes.write(bytes, to: UInt32(shard), at: cluster.node) { isDone = isDone || $0 }
        for _ in 0..<100 where !isDone { await sleep(for: .milliseconds(5)) }
      }
    }
    nodes.isWritingOldLog = false
  }

  /// Has a random node take a backup.
  package func backUp(to folder: String) async throws {
    let coordinator = nodes.coordinator(at: cluster.node, VirtualRuntime(simulation: self))
    try await coordinator.backUp(to: folder)
  }

  /// Archives through a random node, until that stops or the task is cancelled. Times are virtual.
  package func archive(to folder: String, keeping retention: Duration) async throws {
    let cluster = nodes.clusters.filter(isFounder).randomElement(using: &random)!
    let coordinator = nodes.coordinator(at: cluster.node, VirtualRuntime(simulation: self))
    try await cluster.archiver(
      coordinator, store: ArchiveFolder(path: folder), retention: retention
    )
    .run { _ in }
  }

  /// Makes a backup of each mark of an archive in turn.
  package static func forEachMark(
    of archive: String, in folder: String, _ body: (_ milliseconds: UInt64) throws -> Void
  ) throws {
    let store = try ArchiveFolder(path: archive)
    let reader = try ArchiveReader(store)
    _ = try reader.check()
    let times = try ArchiveListing(store).chains.flatMap { $0.segments.map(\.markedAt) }
    for time in Set(times).subtracting([0]).sorted() {
      try body(reader.makeBackup(at: time, in: folder, replay: ShardReplay.init))
      try Files.removeTree(folder)
    }
  }

  private struct VirtualRuntime: BackupRuntime {
    let simulation: ActorSimulation

    var now: Duration { simulation.now }
    var wallClockMilliseconds: UInt64 { simulation.wallClockMilliseconds + 1 }
    func randomID() -> UInt64 { simulation.random.next() }

    /// It often oversleeps, so that the holds of other shards expire.
    func sleep(for duration: Duration) async {
      let delay = simulation.random(in: 0..<3) == 0 ? simulation.random(in: 40..<120) : 0
      await simulation.sleep(for: duration + .milliseconds(delay))
    }

    func offload<Value>(_ body: @escaping @Sendable () throws -> Value) throws -> Value {
      try body()
    }
  }

  /// Throws unless each leader's counts are those of the states that it has stored.
  package func checkStoredSizes() async throws {
    while true {
      // Damage that is found now takes a moment to repair.
      do { return try nodes.checkStoredSizes() } catch is RunError {
        await sleep(for: .milliseconds(100))
      }
    }
  }

  /// Reads the runs of all replicas, which starts the repair of a damaged one.
  package var canReadAllRuns: Bool { nodes.canReadAllRuns }

  /// Gives a node a disk of this size, or changes that.
  package func limitDisk(ofNode id: NodeID, to byteCount: Int) {
    nodes.disks[id] = .init(byteCount: byteCount)
  }

  /// Sets the speed of every link, in each direction.
  package func limitLinks(bytesPerSecond: Int?) { nodes.limitLinks(bytesPerSecond: bytesPerSecond) }

  /// Damages the largest run of a shard on all nodes, so that none can repair it.
  package func spoilLargestRun(of shard: Int) throws {
    for id in nodes.ids {
      try RunDamage.spoilLargestRun(of: shard, in: "\(nodes.folder)/\(id)")
    }
  }

  package var groupCount: Int { nodes.groupCount }

  /// The most runs of any replica.
  package var runCountMax: Int { nodes.runCountMax }

  /// The right time, since 1970.
  package var wallClockMilliseconds: UInt64 { nodes.epoch + now.logMilliseconds }

  /// Changes with every failover.
  package var terms: [UInt64?] { nodes.terms }

  /// The virtual time since the start.
  public var now: Duration { nodes.elapsed }

  /// A number that the seed determines.
  public func random(in range: Range<Int>) -> Int { .random(in: range, using: &random) }

  /// Waits in virtual time.
  public func sleep(for duration: Duration) async {
    await nodes.sleep(for: duration)
  }

  /// Ends the faults and completes a rollout. Returns when all nodes run and are connected again.
  public func endFaults() async {
    nodes.injectsFaults = false
    while nodes.hasFault || nodes.deploy() { await sleep(for: .milliseconds(100)) }
  }
}
