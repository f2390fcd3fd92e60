import CycladesReplicated
import CycladesReplication
import CycladesState
import CycladesTransport
import Logging

/// One run of a method, which a task performs.
struct MethodRun: Sendable {
  let turn: Turn
  let invocation: Invocation
  let trace: [String: String]
  /// The active instance or, without one, the state to activate it with.
  let instance: (any Sendable)?
  let storedState: [UInt8]?

  struct Outcome: Sendable {
    var result: CallResult
    /// `nil` unless the method has returned.
    var instance: (any Sendable)?
    /// `nil` if it is unchanged.
    var state: [UInt8]?
  }
}

/// What happened on a reactor, for metrics.
struct ActorCounts: Sendable {
  var calls = 0, messages = 0, commits = 0, failures = 0, activations = 0, retries = 0
  var active = 0, stored = 0
}

/// The actors of one reactor's shards: their callers, their leaders, and the messages between nodes.
///
/// It is confined to its reactor, and takes time and randomness only from it, so simulations run it
/// unchanged. Only methods run elsewhere.
final class ActorRuntime: ShardObserver {
  /// A runtime as other threads see it.
  struct Handle: Sendable {
    private let mailbox: Mailbox
    private let runtime: Confined<ActorRuntime>

    init(_ runtime: ActorRuntime) {
      mailbox = runtime.reactor.mailbox
      self.runtime = Confined(runtime)
    }

    func post(
      _ body: @escaping @Sendable (ActorRuntime) -> Void,
      orDropped dropped: @escaping @Sendable () -> Void = {}
    ) {
      mailbox.post({ [runtime] _ in body(runtime.value) }, orDropped: dropped)
    }

    /// `nil` if the reactor has ended.
    func call<Value: Sendable>(_ body: @escaping @Sendable (ActorRuntime) -> Value) async -> Value?
    {
      await Resumption<Value?>.wait { caller in
        post({ caller.resume(body($0)) }, orDropped: { caller.resume(nil) })
      }
    }

    /// Call it once the reactor has ended.
    func abandon() { runtime.value.abandon() }
  }

  /// Starts a task for a run, which passes its outcome to a closure.
  typealias Launcher =
    @Sendable (MethodRun, @escaping @Sendable (MethodRun.Outcome) -> Void) -> Task<Void, Never>

  let access: any ShardAccess<ActorShard>
  let reactor: Reactor
  let node: NodeID
  let options: ActorOptions
  let commandBytesMax: Int
  let logger: Logger
  var counts = ActorCounts()
  private(set) lazy var calls = OutgoingCalls(self)
  /// `nil` before the start and after the end.
  private(set) var launch: Launcher?
  private var siblings: [Handle] = []
  private var index = 0
  /// By shard; `nil` where this node does not lead.
  private var leaders: [ShardLeader?]
  private var deferred: [() -> Void] = []
  /// By node, `u32 shard` and a message, for all that one iteration sends.
  private var unsent: [NodeID: Reply] = [:]
  private var isFlushScheduled = false
  private var lastNumber: UInt64 = 0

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
  func start(_ index: Int, of siblings: [Handle], launch: @escaping Launcher) {
    (self.index, self.siblings, self.launch) = (index, siblings, launch)
    access.observer = self
    tick()
  }

  private func abandon() {
    calls.abandon()
    for leader in leaders { leader?.cancelMethods() }
    (launch, siblings, deferred) = (nil, [], [])
    leaders = Array(repeating: nil, count: options.shards)
  }

  private func tick() {
    for shard in stride(from: index, to: leaders.count, by: siblings.count) {
      leader(of: UInt32(shard))?.tick()
    }
    calls.tick()
    reactor.schedule(after: Self.tickInterval) { [weak self] in
      if self?.launch != nil { self?.tick() }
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
    let term = launch == nil ? nil : access.term(of: shard)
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
      counts.stored += access.machine(of: leader.shard)?.state.actorCount ?? 0
    }
    return counts
  }

  // MARK: Work

  /// Runs `body` in this iteration or the next, outside the host's callbacks.
  func later(_ body: @escaping () -> Void) {
    deferred.append(body)
    scheduleFlush()
  }

  /// Proposes a command, and passes the machine's reply to `completion` as `later` would.
  func write(
    _ command: [UInt8], to shard: UInt32,
    _ completion: @escaping (Result<[UInt8], ReplicationError>) -> Void
  ) {
    access.write(command, to: shard) { [weak self] result in self?.later { completion(result) } }
  }

  private func scheduleFlush() {
    if exchange(&isFlushScheduled, with: true) { return }
    reactor.schedule(after: .zero) { [weak self] in self?.flush() }
  }

  private func flush() {
    while !deferred.isEmpty { for body in exchange(&deferred, with: []) { body() } }
    isFlushScheduled = false
    for (node, messages) in exchange(&unsent, with: [:]).sorted(by: { $0.key < $1.key }) {
      access.send(messages.bytes, to: node)
    }
  }

  // MARK: Messages

  func send(_ message: NodeMessage, about shard: UInt32, to target: NodeID) {
    if target == node { return later { self.receive(message, about: shard, from: target) } }
    unsent[target, default: Reply()].append(littleEndian: shard)
    message.append(to: &unsent[target]!)
    scheduleFlush()
    if unsent[target]!.byteCount >= 1 << 20 {
      access.send(unsent.removeValue(forKey: target)!.bytes, to: target)
    }
  }

  func received(_ bytes: RawSpan, from node: NodeID) {
    var input = ByteReader(bytes)
    while let shard = input.read(UInt32.self), shard < options.shards,
      let message = try? NodeMessage(from: &input)
    {
      later { self.receive(message, about: shard, from: node) }
    }
  }

  func receive(_ message: NodeMessage, about shard: UInt32, from sender: NodeID) {
    guard launch != nil else { return }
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
    }
  }

  func eventsChanged(in shard: UInt32) { leaders[Int(shard)]?.eventsChanged() }
}
