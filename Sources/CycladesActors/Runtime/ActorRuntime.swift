import CycladesReplicated
import CycladesReplication
import CycladesState
import CycladesTransport
import DequeModule
import Logging

/// What happened on a reactor, for metrics.
struct ActorCounts: Sendable {
  var calls = 0, messages = 0, commits = 0, failures = 0, activations = 0, retries = 0
  var active = 0, stored = 0, setAside = 0
}

/// The actors of one reactor's shards: their callers, their leaders, and the messages between nodes.
///
/// It is confined to its reactor, and takes time and randomness only from it, so simulations run it
/// unchanged. Only methods run elsewhere.
final class ActorRuntime: ShardObserver {
  /// Work that waits for the host's callbacks to end. The frequent kinds need no closure of their own.
  private enum Deferred {
    case receive(NodeMessage, shard: UInt32, from: NodeID)
    case complete(ShardAccess.Completion, Result<[UInt8], ReplicationError>)
    case run(() -> Void)
  }

  let access: any ShardAccess<ActorShard>
  let reactor: Reactor
  let node: NodeID
  let options: ActorOptions
  let commandBytesMax: Int
  let logger: Logger
  var counts = ActorCounts()
  var overdue = OverdueRuns()
  private(set) lazy var calls = OutgoingCalls(self)
  private(set) lazy var backpressure = Backpressure(self)
  /// `nil` in a simulation, and after the end.
  private(set) var crashes: CrashResponder?
  /// `nil` before the start and after the end.
  private(set) var workers: MethodWorkers?
  private var siblings: [RuntimeHandle] = []
  private var index = 0
  /// By shard; `nil` where this node does not lead.
  private var leaders: [ShardLeader?]
  private var deferred = Deque<Deferred>()
  /// Empty, and kept for its capacity.
  private var inputs: [RuntimeHandle.Input] = []
  /// By node, `u32 shard` and a message, for all that one iteration sends.
  private var unsent: [NodeID: Reply] = [:]
  private var isFlushScheduled = false
  private var lastNumber: UInt64 = 0

  private static let coder = CommandCoder<ActorShard>()
  private static let tickInterval = Duration.milliseconds(25)

  init(
    _ access: any ShardAccess<ActorShard>, _ options: ActorOptions, commandBytesMax: Int,
    logger: Logger
  ) {
    self.access = access
    self.options = options
    self.commandBytesMax = commandBytesMax
    self.logger = logger
    (reactor, node) = (access.reactor, access.node)
    leaders = Array(repeating: nil, count: options.shards)
  }

  /// - Parameter siblings: All runtimes of the node, of which this has that `index`.
  func start(
    _ index: Int, of siblings: [RuntimeHandle], on executor: any TaskExecutor,
    perform: @escaping MethodWorkers.Perform
  ) {
    (self.index, self.siblings) = (index, siblings)
    workers = MethodWorkers(on: executor, perform: perform) { [own = siblings[index]] in
      own.submit(.report($0))
    }
    if !reactor.isSimulated { crashes = CrashResponder(self) }
    access.observer = self
    tick()
  }

  func abandon() {
    calls.abandon()
    for leader in leaders { leader?.cancelMethods() }
    (workers, siblings, deferred) = (nil, [], [])
    crashes = nil
    leaders = Array(repeating: nil, count: options.shards)
  }

  /// Whether a thread of this process has trapped. No method starts from then on.
  var isDying: Bool { crashes != nil && ProcessCrash.hasTrapped }

  private func tick() {
    crashes?.tick(leaders)
    let ledCount = max(1, leaders.count { $0 != nil }) * siblings.count
    for shard in stride(from: index, to: leaders.count, by: siblings.count) {
      leader(of: UInt32(shard))?.tick(activationsMax: options.activationsMax / ledCount)
    }
    backpressure.tick()
    calls.tick()
    workers?.tick()
    reactor.schedule(after: Self.tickInterval) { [weak self] in
      if self?.workers != nil { self?.tick() }
    }
  }

  func shard(of actor: ActorAddress) -> UInt32 { UInt32(actor.key.shard(among: options.shards)) }

  /// A number that this runtime has not given before.
  func nextNumber() -> UInt64 {
    lastNumber += 1
    return lastNumber
  }

  /// This node's leader of a shard, which begins and ends with its term.
  func leader(of shard: UInt32) -> ShardLeader? {
    let term = workers == nil ? nil : access.term(of: shard)
    if let old = leaders[Int(shard)], old.term != term || old.hasResigned {
      leaders[Int(shard)] = nil
      old.resign()
    }
    if let term, leaders[Int(shard)] == nil {
      leaders[Int(shard)] = ShardLeader(shard, term: term, self)
    }
    return leaders[Int(shard)]
  }

  /// Whether no method runs, and no call or message waits other than to be retried.
  var isIdle: Bool {
    calls.isEmpty && deferred.isEmpty
      && leaders.indices.allSatisfy { leader(of: UInt32($0))?.isIdle ?? true }
  }

  var currentCounts: ActorCounts {
    var counts = counts
    for case let leader? in leaders {
      counts.active += leader.activeCount
      let state = access.machine(of: leader.shard)?.state
      counts.stored += state?.actorCount ?? 0
      counts.setAside += state?.held?.setAside.count ?? 0
    }
    return counts
  }

  // MARK: Work

  /// Handles the inputs for which `take` exchanges an empty list.
  func process(_ take: (inout [RuntimeHandle.Input]) -> Void) {
    take(&inputs)
    defer { inputs.removeAll(keepingCapacity: true) }
    guard let workers else {
      for input in inputs { input.drop() }
      return
    }
    for input in inputs {
      switch input {
      case .call(let request, let shard, let caller): calls.submit(request, to: shard, caller)
      case .report(let report):
        let leader = leader(of: report.shard)
        overdue.remove(report.number)
        crashes?.ended(report.number)
        workers.release(leader?.worker(of: report.number), report.next)
        leader?.returned(report.number, report.outcome)
      }
    }
  }

  /// Runs `body` in this iteration or the next, outside the host's callbacks.
  func later(_ body: @escaping () -> Void) { postpone(.run(body)) }

  private func postpone(_ work: consuming Deferred) {
    deferred.append(work)
    scheduleFlush()
  }

  /// Proposes a command, and passes the machine's reply to `completion` as `later` would.
  func write(
    _ command: [UInt8], to shard: UInt32,
    _ completion: @escaping (Result<[UInt8], ReplicationError>) -> Void
  ) {
    access.write(command, to: shard) { [weak self] in self?.postpone(.complete(completion, $0)) }
  }

  /// Like `write`, with the command's output; `nil` if it has failed or its outcome is unknown.
  func propose(
    _ command: ActorCommand.Kind, key: IdempotencyKey? = nil, to shard: UInt32,
    _ completion: @escaping (SmallBytes?) -> Void
  ) {
    write(ActorCommand(command).encoded(key: key), to: shard) {
      completion(try? Self.coder.output(from: $0.get()))
    }
  }

  /// Passes this node's replica, as `later` would, if it may be read linearizably.
  @inline(__always)
  func confirmRead(of shard: UInt32, _ completion: @escaping (TypedMachine<ActorShard>?) -> Void) {
    access.confirmRead(of: shard) { [weak self] confirmation in
      guard let self else { return }
      guard case .success = confirmation else { return later { completion(nil) } }
      later { [access] in completion(access.machine(of: shard)) }
    }
  }

  private func scheduleFlush() {
    if exchange(&isFlushScheduled, with: true) { return }
    reactor.schedule(after: .zero) { [weak self] in self?.flush() }
  }

  private func flush() {
    while let work = deferred.popFirst() {
      switch work {
      case .receive(let message, let shard, let sender):
        receive(message, about: shard, from: sender)
      case .complete(let completion, let result): completion(result)
      case .run(let body): body()
      }
    }
    isFlushScheduled = false
    for node in unsent.keys.sorted() { sendNow(to: node) }
  }

  /// Keeps the buffer of a node until a flush has nothing for it.
  private func sendNow(to node: NodeID) {
    guard unsent[node]!.byteCount > 0 else { return unsent[node] = nil }
    access.send(unsent[node]!.bytes, to: node)
    unsent[node]!.removeAll()
  }

  // MARK: Messages

  func send(_ message: NodeMessage, about shard: UInt32, to target: NodeID) {
    if target == node { return postpone(.receive(message, shard: shard, from: target)) }
    func append(to output: inout Reply) -> Int {
      output.append(littleEndian: shard)
      message.append(to: &output)
      return output.byteCount
    }
    if append(to: &unsent[target, default: Reply()]) >= 1 << 20 || message.endsBatch {
      sendNow(to: target)
    }
    scheduleFlush()
  }

  func received(_ bytes: RawSpan, from node: NodeID) {
    var input = ByteReader(bytes)
    while let shard = input.read(UInt32.self), shard < options.shards,
      let message = try? NodeMessage(from: &input)
    {
      postpone(.receive(message, shard: shard, from: node))
    }
  }

  func receive(_ message: NodeMessage, about shard: UInt32, from sender: NodeID) {
    guard workers != nil else { return }
    let owner = Int(shard) % siblings.count
    guard owner == index else {
      return siblings[owner].post { $0.receive(message, about: shard, from: sender) }
    }
    switch message {
    case .call(let request):
      if let leader = leader(of: shard) { return leader.accept(request, from: sender) }
      let known = access.knownLeader(of: shard)
      send(.redirect(request.key, leader: known, isVoid: true), about: shard, to: sender)
    case .answer(let key, let result, let isFinal): calls.answered(key, result, isFinal: isFinal)
    case .redirect(let key, let leader, let isVoid):
      calls.redirected(key, by: sender, to: leader, isVoid: isVoid)
    case .probe(let path, let turn):
      if let leader = leader(of: shard) { return leader.probed(path, turn: turn) }
      if sender == node, let target = calls.route(to: shard), target != node {
        send(message, about: shard, to: target)
      }
    case .feeds(let actor, let bottleneck):
      for sibling in siblings {
        sibling.post { $0.backpressure.noteThat(actor, feeds: bottleneck) }
      }
    case .callFed(let actor, let bottleneck):
      leader(of: shard)?.work(of: actor)?.bottleneck = bottleneck
    }
  }

  func eventsChanged(in shard: UInt32) { leaders[Int(shard)]?.eventsChanged() }
}
