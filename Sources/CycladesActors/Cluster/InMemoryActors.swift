import CycladesReplicated
import CycladesReplication
import CycladesState
import CycladesTransport
public import FoundationEssentials
import Logging

/// Actors for a unit test, which needs no port or folder and controls the time of timers.
///
/// ```swift
/// let memory = try await InMemoryActors([Cart.self])
/// try await memory.cluster.actor(Cart.self, "alice").add("tea")
/// await memory.advanceTime(by: .seconds(900))
/// await memory.cluster.stop()
/// ```
///
/// States, arguments and results pass through their codecs, as in a real cluster.
public final class InMemoryActors: Sendable {
  /// The cluster, to pass to the code under test.
  public let cluster: ActorCluster

  /// The milliseconds by which the time has advanced.
  private let elapsed = Lock<UInt64>(0)

  /// Starts a cluster of one node in memory. Its ``ActorCluster/now`` stands still at the present.
  public convenience init(
    _ actors: [any DurableActor.Type], options: ActorOptions = ActorOptions()
  ) async throws {
    // A whole second, so that differences of times are exact.
    let now = Date(timeIntervalSince1970: Date().timeIntervalSince1970.rounded(.down))
    try await self.init(actors, options: options, startingAt: now)
  }

  /// Starts a cluster whose ``ActorCluster/now`` stands still at a date.
  public init(
    _ actors: [any DurableActor.Type], options: ActorOptions = ActorOptions(),
    startingAt start: Date
  ) async throws {
    var single = options
    single.shards = 1
    let (types, options, logger) = (
      try ActorTypes(actors, options), single, Logger(label: "cyclades")
    )
    try await types.checkMethods()
    let thread = try ReactorThread.start(name: "actors", logger: logger) { _ in }
    let runtime = try await thread.executor.withReactor {
      RuntimeHandle(
        ActorRuntime(
          MemoryShard($0, appVersion: options.appVersion), options, commandBytesMax: 16 << 20,
          logger: logger))
    }
    let backend = ActorCluster.Backend(stop: { thread.stop() }, finished: thread.finished)
    cluster = ActorCluster(
      node: 1, types, options, [runtime], backend,
      clock: { [elapsed] in start + Double(elapsed.withLock { $0 }) / 1000 })
    runtime.post {
      $0.manualTime = 0
      $0.logEpoch = start
    }
  }

  private func withShard<Value: Sendable>(
    _ body: @escaping @Sendable (MemoryShard, Scheduler?) -> Value
  )
    async -> Value?
  {
    await cluster.runtimes[0].call { [elapsed] runtime in
      let shard = runtime.access as! MemoryShard
      defer {
        runtime.manualTime = shard.time
        elapsed.withLock { $0 = shard.time }
        runtime.leader(of: 0)?.scheduler.wakeDueRetries()
      }
      return body(shard, runtime.leader(of: 0)?.scheduler)
    }
  }

  /// Waits until all messages have run, except those that have failed and wait to be retried.
  public func settle() async {
    while await cluster.runtimes[0].call({ $0.isIdle }) == false {
      guard (try? await Task.sleep(for: .milliseconds(1))) != nil else { return }
    }
  }

  /// Moves ``ActorCluster/now`` forward. Each timer that falls due runs at its own time, and settles. So does each
  /// retry under a declared ``DurableActor/retryPolicy``.
  public func advanceTime(by duration: Duration) async {
    guard let end = await withShard({ shard, _ in shard.time + duration.logMilliseconds }) else {
      return
    }
    repeat {
      await settle()
    } while await withShard({ $0.step(towards: end, retryAt: $1?.nextRetryTime) }) == true
  }

  /// Evicts all actors, as a failover does, so that only their `state` remains.
  public func evictAll() async { await withShard { shard, _ in shard.term += 1 } }

  /// Delays all commits until it is called with false. Returns the number of commands so far.
  @discardableResult package func holdCommits(_ holds: Bool) async -> Int {
    await withShard { shard, _ in shard.hold(holds) } ?? 0
  }
}

/// One shard that always leads, and applies each command in the next iteration.
final class MemoryShard: ShardAccess {
  let reactor: Reactor
  let node: NodeID = 1
  weak var observer: (any ShardObserver)?
  var term: UInt64 = 1
  private(set) var time: UInt64 = 0
  private var slot: UInt64 = 0
  private var held: [([UInt8], Completion)]?
  private let machine: TypedMachine<ActorShard>

  init(_ reactor: Reactor, appVersion: Int) {
    self.reactor = reactor
    machine = TypedMachine(ActorShard(), appVersion: appVersion)
    machine.effects.onEvent = { [unowned self] in observer?.eventsChanged(in: 0) }
  }

  /// Advances to the next timer or retry; false if there is none until `end`.
  func step(towards end: UInt64, retryAt: UInt64?) -> Bool {
    let next = min(machine.effects.nextDeadline ?? .max, retryAt ?? .max)
    time = max(time, min(next, end))
    machine.advance(to: time)
    while machine.effects.nextKeyExpiry ?? .max <= time { machine.advance(to: time) }
    return next <= end
  }

  func hold(_ holds: Bool) -> Int {
    for (command, completion) in exchange(&held, with: holds ? [] : nil) ?? [] {
      write(command, to: 0, completion)
    }
    return Int(slot)
  }

  var reachableNodes: [NodeID] { [node] }
  var lowestDeclaredVersion: Int? { machine.appVersion }
  var usesLatestFormats: Bool { true }
  var runStatus: RunStatus { RunStatus() }
  let layout = KnownLayout(ShardLayout(shardCount: 1, groupCount: 1))
  var isForking: Bool { false }
  var isCalm: Bool { false }
  func request(_ request: LayoutRequest) {}
  func address(of node: NodeID) -> String? { nil }
  func sendWindow(to node: NodeID) -> Int { LinkCongestion.windows.upperBound }
  func runCounters(of shard: UInt32) -> RunCounters { RunCounters() }
  func isTransferring(shard: UInt32) -> Bool { false }
  func holdAppVersion(_ isHeld: Bool) {}
  func leader(of shard: UInt32) -> NodeID? { node }
  func knownLeader(of shard: UInt32) -> NodeID? { node }
  func term(of shard: UInt32) -> UInt64? { term }
  func machine(of shard: UInt32) -> TypedMachine<ActorShard>? { machine }
  func confirmRead(of shard: UInt32, _ completion: @escaping Completion) {
    completion(.success([]))
  }
  func send(_ message: [UInt8], to node: NodeID) {}

  func write(_ command: [UInt8], to shard: UInt32, _ completion: @escaping Completion) {
    guard held == nil else { return held!.append((command, completion)) }
    reactor.schedule(after: .zero) { [self] in
      var reply = Reply()
      slot += 1
      machine.apply(command.rawSpan, ApplyContext(group: 0, slot: slot, time: time), reply: &reply)
      completion(.success(reply.bytes))
    }
  }
}
