import CycladesPaxos
import CycladesReplication
import CycladesState
import FoundationEssentials
import Testing

@Suite(.serialized) struct ProgressTests {
  @Test(arguments: UInt64(1)...2) func aMinorityStopsNothing(seed: UInt64) throws {
    try ProgressRun(seed: seed).run()
  }

  private func expectOrder(_ count: Int, at sink: any CallSink, _ world: AppWorld) throws {
    world.spawn("order \(count)") {
      let key = try IdempotencyKey.named("\(count)", lifetime: .seconds(60))
      let found = try await CommandCoder<Orders>().propose(count, key, in: sink)
      if found != count { throw AppWorld.Violation(description: "the count is \(found)") }
    }
    try world.awaitTasks()
  }

  @Test(arguments: [false, true])
  func aMajorityFoundsWithoutASilentFounder(isPaused: Bool) throws {
    let world = try AppWorld(seed: 1, .init(foundingWait: .zero))
    defer { world.end() }
    try world.start(1, founders: [1, 2, 3])
    try world.awaitStart(of: [1])
    if isPaused { world.paused = [1] } else { world.isolate(1) }
    for node: NodeID in [2, 3] { try world.start(node, founders: [1, 2, 3]) }
    try world.awaitStart(of: [2, 3])
    try expectOrder(1, at: world.nodes[2]!.calls, world)
  }

  @Test func aLateFounderCompletesAQuorum() throws {
    let world = try AppWorld(seed: 1, .init(foundingWait: .zero))
    defer { world.end() }
    for node: NodeID in [1, 2] { try world.start(node, founders: [1, 2, 3]) }
    let client = world.connect(to: [1, 2, 3])
    try expectOrder(1, at: client, world)
    world.crash(1)
    try world.start(3, founders: [1, 2, 3])
    try expectOrder(2, at: client, world)
  }

  /// The nodes in `first` have the founders 1 to `few`, and the others two more.
  @Test(arguments: [nil, 2], [([1], 1), ([1, 2], 3)] as [([NodeID], UInt32)])
  func differentListsFoundOneCluster(shards: Int?, lists: (first: [NodeID], few: UInt32)) throws {
    let world = try AppWorld(seed: 1, .init(shards: shards, foundingWait: .zero))
    defer { world.end() }
    let all = (1...lists.few + 2).map { NodeID($0) }
    let others = Array(all.dropFirst(lists.first.count))
    for node in others { try world.start(node, founders: all) }
    // A sole founder asks nobody, and would listen before the others ask it.
    if lists.few == 1 { try world.awaitStart(of: others) }
    for node in lists.first { try world.start(node, founders: all.dropLast(2)) }
    try expectOrder(1, at: world.connect(to: lists.first), world)
    try world.run(for: .seconds(2))
    for node in all.suffix(2) {
      #expect(world.failures[node]?.code == .badConfiguration)
      #expect(world.failures[node]?.message.contains("no second cluster") == true)
    }
  }

  @Test func aFounderThatIsLeftOutDoesNotStart() throws {
    let world = try AppWorld(seed: 1, .init(foundingWait: .zero))
    defer { world.end() }
    try world.start(1, founders: [1, 2])
    try world.awaitStart(of: [1])
    try world.start(3, founders: [1, 3, 4])
    try world.awaitStart(of: [3])
    #expect(world.nodes[3] == nil && world.failures[3]?.code == .badConfiguration)
  }

  @Test func aWrongListStopsNoRunningCluster() throws {
    let world = try AppWorld(seed: 1, .init(foundingWait: .zero))
    defer { world.end() }
    let all: [NodeID] = [1, 2, 3, 4, 5]
    for node in all.prefix(3) { try world.start(node, founders: all) }
    try expectOrder(1, at: world.connect(to: [1]), world)
    try world.start(5, founders: [5])
    try world.run(for: .seconds(1))
    try world.start(4, founders: all)
    try expectOrder(2, at: world.connect(to: [4]), world)
    #expect(world.failures.isEmpty)
  }

  @Test(arguments: [nil, 1, 3], [1, 3])
  func wipedFoundersServeNothingWhileTheThirdIsDown(shards: Int?, replicationFactor: Int) throws {
    let world = try AppWorld(seed: 1, .init(shards: shards, replicationFactor: replicationFactor))
    defer { world.end() }
    for node: NodeID in [1, 2, 3] { try world.start(node, founders: [1, 2, 3]) }
    try expectOrder(1, at: world.connect(to: [1, 2, 3]), world)
    world.crash(3)
    for node: NodeID in [1, 2] { try world.wipe(node) }
    for node: NodeID in [1, 2] { try world.start(node, founders: [1, 2, 3]) }
    try world.run(for: .seconds(17))
    #expect(world.nodes.count == 2)
    #expect(world.nodes.values.flatMap(\.host.groups).allSatisfy { $0.ballot == .zero })
  }

  @Test func aClientLeavesANodeThatIsCutOff() throws {
    let world = try AppWorld(seed: 1, .init(requestTimeout: .milliseconds(100)))
    defer { world.end() }
    for node: NodeID in [1, 2, 3] { try world.start(node, founders: [1, 2, 3]) }
    try world.awaitStart(of: [1, 2, 3])
    world.isolate(3)
    try world.run(for: .seconds(2))
    for count in 1...3 { try expectOrder(count, at: world.connect(to: [3, 3, 3, 1]), world) }
  }
}
