import CycladesPaxos
import CycladesState

@testable import CycladesReplicated
@testable import CycladesReplication

/// One seeded run in which a majority is always healthy, so every call, timer and event must end
/// while the fault lasts. Then nodes with empty folders start together, and must found nothing.
///
/// Unchecked like `AppWorld`.
final class ProgressRun: @unchecked Sendable {
  private enum Fault: CaseIterable {
    case pause, partition, kill, powerCut, slowLinks, brokenLink, forgottenConnections
  }

  private let world: AppWorld
  private let founders: [NodeID]
  private let client: any CallSink
  private let coder = CommandCoder<Orders>()
  private var random: SplitMix
  /// The nodes that have, or are about to have, a fault.
  private var minority: [NodeID] = []
  /// By shard, the orders that were acknowledged.
  private var orders: [[Int]]
  private var lastOrder = 0
  private var shippedShards: Set<Int> = []
  /// What has happened, for the report of a violation.
  private var trace: [String] = []

  init(seed: UInt64) throws {
    var random = SplitMix(seed: seed)
    func pick<Value>(_ values: Value...) -> Value { values.randomElement(using: &random)! }
    founders = (1...pick(1, 3, 3, 3, 3, 5)).map { NodeID($0) }
    let options = AppWorld.Options(
      shards: pick(nil, nil, 1, 3), electionTimeout: .milliseconds(pick(120, 200, 500)),
      requestTimeout: .milliseconds(pick(20, 200, 10_000, 10_000)),
      foundingWait: pick(nil, nil, .zero))
    world = try AppWorld(seed: seed, options)
    client = world.connect(to: founders)
    orders = Array(repeating: [], count: options.shards ?? 1)
    self.random = random
  }

  func run() throws {
    defer { world.end() }
    do {
      try found()
      try survive(pick(Fault.allCases))
      try heal()
      if founders.count > 1, pick([false, false, true]) {
        try survive(pick(Fault.allCases))
        try addNode()
      } else {
        try startEmptyNodes()
      }
    } catch {
      throw AppWorld.Violation(description: "\(error); \(founders), \(world.options), \(trace)")
    }
  }

  private var healthy: [NodeID] { founders.filter { !minority.contains($0) } }
  private func pick<Value>(_ values: [Value]) -> Value { values.randomElement(using: &random)! }

  private func require(_ condition: Bool, _ message: @autoclosure () -> String) throws {
    if !condition { throw AppWorld.Violation(description: message()) }
  }

  // MARK: Faults

  private func drawMinority() {
    let replicas = world.options.shards == nil ? founders.count : min(3, founders.count)
    minority = Array(founders.shuffled(using: &random).prefix(replicas / 2))
  }

  private func found() throws {
    if pick([false, true]) { drawMinority() }
    trace.append("started without \(minority)")
    try start(healthy, founders: founders)
    if world.options.foundingWait == nil, !minority.isEmpty {
      try expectNoLeader(among: healthy, "a cluster was founded without \(minority)")
      try start(exchange(&minority, with: []), founders: founders)
      // In the middle of the founding.
      try world.run(for: .microseconds(pick([0, 300, 1000, 5000, 30_000])))
      for node in founders where pick([false, true]) {
        world.crash(node, isSilent: pick([false, true]))
      }
      try heal()
    }
    call()
    try checkProgress()
    try heal()
  }

  /// Watches some nodes for a while, and restarts one of them halfway.
  private func expectNoLeader(among nodes: [NodeID], founders: [NodeID]? = nil, _ message: String)
    throws
  {
    for restarts in [true, false] {
      try world.run(for: .milliseconds(pick([700, 700, 9000])))
      let groups = nodes.compactMap { world.nodes[$0] }.flatMap(\.host.groups)
      try require(!groups.contains { $0.role == .leader }, message)
      guard restarts else { continue }
      let node = pick(nodes)
      world.crash(node)
      try start([node], founders: founders ?? self.founders)
    }
  }

  private func start(_ nodes: [NodeID], founders: [NodeID]) throws {
    let gap = Duration.milliseconds(pick([0, 0, 5, 150]))
    for node in nodes.shuffled(using: &random) {
      try world.start(node, founders: founders)
      try world.run(for: gap)
    }
    if world.paused.isEmpty { try world.awaitStart(of: nodes) }
  }

  private func survive(_ drawn: Fault) throws {
    // A leader behind a slow link keeps leading, and a request to it takes longer than a tiny timeout.
    let fault = drawn == .slowLinks && hasTinyTimeout ? .forgottenConnections : drawn
    drawMinority()
    trace.append("\(fault) of \(minority)")
    call()
    try world.run(for: .microseconds(pick([0, 300, 600, 50_000, 1_000_000])))
    for node in minority {
      switch fault {
      case .pause: world.paused.insert(node)
      case .partition: world.isolate(node)
      case .kill, .powerCut: world.crash(node, isSilent: fault == .powerCut)
      case .slowLinks: world.limitLinks(to: node, bytesPerSecond: pick([20_000, 100_000]))
      case .brokenLink: world.breakLink(node, pick(healthy))
      case .forgottenConnections: break
      }
    }
    if fault == .forgottenConnections { world.forgetConnections() }
    // These faults must stop no node at all.
    if fault == .brokenLink || fault == .forgottenConnections { minority = [] }
    call()
    let isLong = random.next() % 16 == 0
    try world.run(for: .milliseconds(isLong ? 15_000 : pick([50, 700, 1500])))
    call()
    try checkProgress()
  }

  private func heal() throws {
    world.paused = []
    for node in founders {
      world.isolate(node, false)
      world.limitLinks(to: node, bytesPerSecond: nil)
      if world.nodes[node] == nil { try world.start(node, founders: founders) }
    }
    minority = []
    try world.run(for: .milliseconds(100))
    try world.run(until: "all nodes are connected") {
      founders.allSatisfy { world.nodes[$0]?.host.reachableNodes == Set(founders) }
    }
  }

  private func addNode() throws {
    let node = NodeID(UInt32(founders.count + 1))
    trace.append("adding \(node)")
    try world.start(node, founders: founders)
    var outcome: ReplicationError??
    world.nodes[pick(healthy)]!.add(node) { outcome = .some($0) }
    call()
    try world.run(until: "the node is added") { outcome != nil }
    if let error = outcome ?? nil { throw error }
    try checkProgress()
  }

  /// The empty nodes are a majority: new ones with a longer list of peers, or wiped founders.
  private func startEmptyNodes() throws {
    let isGrowth = founders.count == 1 || founders.count == 3 && pick([false, true])
    let all = isGrowth ? (1...UInt32(2 * founders.count + 1)).map { NodeID($0) } : founders
    let empty = Array((isGrowth ? all : all.shuffled(using: &random)).suffix(all.count / 2 + 1))
    if world.options.foundingWait == nil, pick([false, true]) {
      let others = all.filter { !empty.contains($0) }
      trace.append("\(empty) start empty, while \(others) are away")
      for node in others {
        if pick([false, true]) { world.isolate(node) } else { world.crash(node) }
      }
      if !isGrowth { for node in empty { try world.wipe(node) } }
      try start(empty, founders: all)
      return try expectNoLeader(among: empty, founders: all, "a second cluster has a leader")
    }
    let pause = Duration.milliseconds(pick([0, 0, 300, 7000]))
    trace.append("\(empty) start empty, and the others pause for \(pause)")
    if !isGrowth { for node in empty { try world.wipe(node) } }
    if pause > .zero { world.paused = Set(all).subtracting(empty) }
    try start(empty, founders: all)
    try world.run(for: pause)
    world.paused = []
    try world.awaitStart(of: empty)
    for node in empty {
      guard let sink = world.nodes[node]?.calls else { continue }
      for (shard, known) in orders.enumerated() {
        world.spawn("a read at node \(node)") { [self] in
          guard let count = try? await Orders.ask(true, of: UInt32(shard), in: sink) else { return }
          try require(
            count == known.count, "a second cluster has \(count) of \(known.count) orders")
        }
      }
    }
    if world.taskCount > 0 { try world.run(for: world.options.electionTimeout * 3) }
  }

  // MARK: Calls

  /// Such a timeout ends a call during an election, and the caller repeats it.
  private var hasTinyTimeout: Bool { world.options.requestTimeout < .seconds(1) }

  private func persist<Value>(_ call: () async throws -> Value) async throws -> Value {
    while true {
      do { return try await call() } catch let error as ReplicationError {
        let isTimeout =
          error.code == .unknown || error.message.contains(Refusal.noLeader.explanation)
        guard hasTinyTimeout, isTimeout, !Task.isCancelled else { throw error }
      }
    }
  }

  private func call() {
    order(at: client, "the client", isKeyed: true)
    for isKeyed in [true, hasTinyTimeout] {
      let node = pick(healthy)
      order(at: world.nodes[node]!.calls, "node \(node)", isKeyed: isKeyed)
    }
  }

  private func order(at sink: any CallSink, _ name: String, isKeyed: Bool) {
    lastOrder += 1
    let (order, shard) = (lastOrder, pick(Array(orders.indices)))
    let (group, before) = (UInt32(shard), orders[shard].count)
    world.spawn("order \(order) at \(name)") { [self] in
      let key = try IdempotencyKey.named("\(order)", lifetime: .seconds(3600))
      let count = try await persist {
        if isKeyed { return try await coder.propose(order, key, group: group, in: sink) }
        return try await coder.propose(order, group: group, in: sink)
      }
      orders[shard].append(order)
      let read = try await persist { try await Orders.ask(true, of: group, in: sink) }
      try require(before < count && count <= read, "the counts were \([before, count, read])")
    }
  }

  /// Every call ends, and the timer of each order emits its event exactly once.
  private func checkProgress() throws {
    try world.awaitTasks()
    let sink = pick([client, world.nodes[pick(healthy)]!.calls])
    shippedShards = []
    try world.run(until: "all timers fire") {
      try world.run(for: .milliseconds(100))
      for shard in orders.indices where !shippedShards.contains(shard) {
        world.spawn("the events of shard \(shard)") { try await self.readEvents(shard, sink) }
      }
      try world.awaitTasks()
      return shippedShards.count == orders.count
    }
    try require(world.failures.isEmpty, "nodes stopped: \(world.failures)")
  }

  private func readEvents(_ shard: Int, _ sink: any CallSink) async throws {
    let events = GroupEvents(sink, group: UInt32(shard), replica: nil)
    let count = Int(try await persist { try await events.lastPosition() }.index)
    if count < orders[shard].count { return }
    try require(count == orders[shard].count, "\(orders[shard]) have \(count) events")
    // After a timeout a stream would sleep in real time.
    if !hasTinyTimeout {
      let stream: EventStream<Orders.Shipped> = events.stream(after: nil)
      var shipped: [Int] = []
      for try await event in stream.prefix(count) { shipped.append(event.value.order) }
      try require(shipped.sorted() == orders[shard].sorted(), "\(shipped) of \(orders[shard])")
    }
    shippedShards.insert(shard)
  }
}
