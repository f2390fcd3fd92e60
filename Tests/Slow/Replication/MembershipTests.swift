import CycladesSupport
import CycladesPaxos
import CycladesTransport
import Glibc
import Testing

@testable import CycladesReplication
@testable import CycladesReplicationTests

@Suite("Membership", .serialized, .timeLimit(.minutes(3)))
struct MembershipTests {
  /// Has the folders, which go away with the test.
  private let cluster: CounterCluster

  init() throws { cluster = try CounterCluster(5) }

  /// Three founders, and configurations for two more nodes that know only the founders.
  private func configurations() -> [ReplicaConfiguration] {
    let founders: [NodeID] = [1, 2, 3]
    return cluster.configurations.map {
      var configuration = $0
      configuration.founders = founders
      configuration.peers = configuration.peers.filter {
        founders.contains($0.key) || $0.key == configuration.node
      }
      return configuration
    }
  }

  @Test(
    "a member without a vote that has promised more than its leader's ballot gets what it lacks")
  func promisedAhead() throws {
    let trio = try Trio(World.Options(seed: 1, hosts: 3))
    for _ in 0..<5 { trio.submit() }
    try trio.run(for: .seconds(1))
    trio.hosts[2].stop()
    try trio.run(for: .seconds(1))
    try trio.forget(2, after: 3, promising: Ballot(round: 1000, node: 3))
    try trio.restart(2)
    try trio.run(for: .seconds(10))
    #expect(trio.count(0, at: 2) == 5)
    trio.submit()
    try trio.run(for: .seconds(1))
    for index in 0..<3 { #expect(trio.count(0, at: index) == 6) }
    try trio.stop()
  }

  @Test("a peer that hangs does not count as connected, though its connection is open")
  func hungPeer() throws {
    let trio = try Trio(World.Options(seed: 1, hosts: 3))
    func connected() -> [NodeID] { trio.hosts[0].peers.filter(\.isConnected).map(\.node) }
    #expect(connected() == [2, 3])
    trio.world.block(from: 2, to: 0, true)
    try trio.run(for: .seconds(1))
    #expect(connected() == [2])
    trio.world.block(from: 2, to: 0, false)
    try trio.run(for: .seconds(1))
    #expect(connected() == [2, 3])
    try trio.stop()
  }

  private func start(_ configuration: ReplicaConfiguration) async throws -> Replica {
    try await Replica.start(configuration, logger: quietLogger()) { Counter() }
  }

  /// Waits until `replica` sees what `isDone` wants of its group.
  private func wait(
    _ replica: Replica, _ what: String, _ isDone: (GroupStatus) -> Bool
  ) async throws {
    for _ in 0..<1000 {
      if let status = await replica.status(), isDone(status) { return }
      try await Task.sleep(for: .milliseconds(10))
    }
    let status = await replica.status()
    Issue.record("\(what) did not come: \(status.map { "\($0)" } ?? "stopped")")
  }

  private func isVoter(_ node: NodeID, _ status: GroupStatus) -> Bool {
    status.membership?.members.contains { $0.id == node && $0.kind == .voter } == true
  }

  /// Has the leader make a change, as soon as it can: it has to know that enough members keep up.
  private func change(
    _ replicas: [Replica], _ body: (Replica) async throws(ReplicationError) -> Void
  ) async throws {
    for attempt in 1... {
      do {
        return try await body(leader(replicas))
      } catch let error as ReplicationError where error.code == .notDone && attempt < 300 {
        try await Task.sleep(for: .milliseconds(20))
      }
    }
  }

  private func leader(_ replicas: [Replica]) async throws -> Replica {
    try await wait(replicas[0], "a leader") { $0.leader != nil }
    for replica in replicas where await replica.status()?.role == .leader { return replica }
    return try await leader(replicas)
  }

  // Found by simulations of nodes: it kept its copy for good, and waited for a leader of it.
  @Test(
    "a member with a new folder that is taken out while it is off lets go of the group",
    arguments: [true, false])
  func takenOutMeanwhile(isMuted: Bool) throws {
    let trio = try Trio(World.Options(seed: 1, hosts: 3))
    for _ in 0..<5 { trio.submit() }
    try trio.run(for: .seconds(2))
    trio.hosts[2].stop()
    try trio.run(for: .seconds(1))
    try trio.forget(2, after: isMuted ? 100 : 1, promising: .zero)
    try trio.restart(2)
    // Not for so long that it is made a member anew.
    try trio.run(for: .seconds(1))
    try #require(trio.hosts[2].groups[0].role != nil)
    trio.hosts[2].stop()
    let members = try #require(trio.hosts[0].groups[0].membership?.members)
    try trio.hosts[0].propose(members: members.filter { $0.id != 3 }, of: 0)
    try trio.run(for: .seconds(2))
    try trio.restart(2)
    try trio.run(for: .seconds(15))
    #expect(trio.hosts[2].groups[0].role == nil)
    try trio.stop()
  }

  @Test("who is back with an empty folder has no vote, from the first moment on")
  func forgetful() throws {
    let trio = try Trio(World.Options(seed: 1, hosts: 3))
    for _ in 0..<3 { trio.submit() }
    try trio.run(for: .seconds(2))
    trio.hosts[2].stop()
    try trio.run(for: .seconds(1))
    #expect(trio.hosts[0].groups[0].forgetful.isEmpty)
    try trio.wipe(2)
    try trio.restart(2)
    func peer() -> PeerStatus? { trio.hosts[0].peers.first { $0.node == 3 } }
    while peer()?.isConnected != true { try trio.run(for: .milliseconds(10)) }
    var moments = 0
    while true {
      let status = trio.hosts[0].groups[0]
      let members = [status.membership, status.nextMembership].flatMap { $0?.members ?? [] }
      if status.forgetful != [3], !members.contains(where: { $0.kind == .learner }) { break }
      moments += 1
      try trio.run(for: .milliseconds(10))
    }
    #expect(moments > 300)
    // Its vote is as good as any.
    trio.hosts[1].stop()
    trio.submit()
    try trio.run(for: .seconds(2))
    #expect(trio.count(0, at: 0) == 4)
    try trio.stop()
  }

  @Test("a founder that loses its folder before the first decision is made a member anew, too")
  func forgetfulFounder() throws {
    let trio = try Trio(World.Options(seed: 1, hosts: 3), isFounded: false)
    while trio.hosts.contains(where: { $0.folder.superblock.durable.identity.peers.count < 2 }) {
      try trio.run(for: .microseconds(10))
    }
    #expect(trio.hosts.allSatisfy { $0.groups[0].last == 0 })
    trio.hosts[2].stop()
    trio.hanging = [0, 1]
    try trio.run(for: .milliseconds(5))
    trio.hanging = []
    try trio.wipe(2)
    // No replica has seen its first folder then, but the nodes remember it.
    for index in 0..<2 { try trio.crash(index, isSilent: false) }
    try trio.restart(2)
    try trio.run(for: .seconds(10))
    trio.hosts[1].stop()
    trio.submit()
    try trio.run(for: .seconds(2))
    #expect(trio.count(0, at: 0) == 1)
    try trio.stop()
  }

  @Test("a node joins, becomes a voter by itself, and replaces one that is removed")
  func joins() async throws {
    let configurations = configurations()
    var replicas: [Replica] = []
    for configuration in configurations[..<3] { replicas.append(try await start(configuration)) }
    for _ in 0..<20 { _ = try await replicas[0].propose(bytes(1)) }
    let fourth = try await start(configurations[3])
    #expect(await fourth.status()?.membership == nil)
    try await change(replicas) { (leader) throws(ReplicationError) in
      try await leader.addLearner(4, at: configurations[3].peers[4]!)
    }
    try await wait(fourth, "the vote") { isVoter(4, $0) }
    #expect(integer(try await fourth.propose(bytes(1))) == 21)
    try await change(replicas) { (leader) throws(ReplicationError) in try await leader.remove(1) }
    try await wait(replicas[0], "the farewell") { $0.role == nil }
    // Of the three that are left, two decide: the new one is needed when another stops.
    try await wait(fourth, "a leader of the rest") { $0.leader != nil && $0.leader != 1 }
    await replicas[1].stop()
    #expect(integer(try await fourth.propose(bytes(1))) == 22)
    #expect(integer(try await replicas[2].read([])) == 22)
    // The one that left still carries commands to those that stayed.
    #expect(integer(try await replicas[0].propose(bytes(1))) == 23)
    for replica in [replicas[0], replicas[2], fourth] { await replica.stop() }
  }

  @Test("a member that was off while all others were replaced finds those who came")
  func strangersOnly() async throws {
    // Those who come know each other.
    let configurations = cluster.configurations.map {
      var configuration = $0
      configuration.founders = [1, 2, 3]
      return configuration
    }
    var replicas: [Replica] = []
    for configuration in configurations[..<3] { replicas.append(try await start(configuration)) }
    for _ in 0..<10 { _ = try await replicas[0].propose(bytes(1)) }
    await replicas[2].stop()
    for node in [NodeID(4), 5] {
      replicas.append(try await start(configurations[Int(node.rawValue) - 1]))
      try await change(Array(replicas[..<2])) { (leader) throws(ReplicationError) in
        try await leader.addLearner(node, at: configurations[Int(node.rawValue) - 1].peers[node]!)
      }
      try await wait(replicas.last!, "the vote") { isVoter(node, $0) }
    }
    for node in [NodeID(3), 1, 2] {
      try await change([replicas[3], replicas[4], replicas[1], replicas[0]]) {
        (leader) throws(ReplicationError) in try await leader.remove(node)
      }
    }
    try await wait(replicas[1], "the farewell") { $0.role == nil }
    replicas[2] = try await start(configurations[2])
    #expect(integer(try await replicas[2].propose(bytes(1))) == 11)
    for replica in replicas { await replica.stop() }
  }

  @Test("a node that left stays away after a restart, and can come back")
  func comesBack() async throws {
    let configurations = configurations()
    var replicas: [Replica] = []
    for configuration in configurations[..<3] { replicas.append(try await start(configuration)) }
    for _ in 0..<10 { _ = try await replicas[0].propose(bytes(1)) }
    try await change(replicas) { (leader) throws(ReplicationError) in try await leader.remove(3) }
    // It does not keep commands to itself until it is sure that it has left.
    let asked = ContinuousClock.now
    #expect(integer(try await replicas[2].propose(bytes(1))) == 11)
    #expect(ContinuousClock.now - asked < .seconds(3))
    try await wait(replicas[2], "the farewell") { $0.role == nil }
    await replicas[2].stop()
    replicas[2] = try await start(configurations[2])
    try await wait(replicas[2], "the farewell once more") { $0.role == nil }
    for _ in 0..<10 { _ = try await replicas[0].propose(bytes(1)) }
    try await change(Array(replicas[..<2])) { (leader) throws(ReplicationError) in
      try await leader.addLearner(3, at: configurations[2].peers[3]!)
    }
    // Not the node itself: on its way through the log it comes by the time when it was a voter first.
    for replica in replicas[..<2] { try await wait(replica, "the vote") { isVoter(3, $0) } }
    await replicas[2].stop()
    replicas[2] = try await start(configurations[2])
    await replicas[0].stop()
    #expect(integer(try await replicas[2].propose(bytes(1))) == 22)
    await replicas[1].stop()
    await replicas[2].stop()
  }

  @Test("a node that lost its folder does not vote, is made a member anew, and then does")
  func wipedFolder() async throws {
    let configurations = configurations()
    var replicas: [Replica] = []
    for configuration in configurations[..<3] { replicas.append(try await start(configuration)) }
    for _ in 0..<10 { _ = try await replicas[0].propose(bytes(1)) }
    try await wait(replicas[0], "the folders of all") {
      $0.membership?.members.allSatisfy { $0.incarnation != 0 } == true
    }
    func folder(_ status: GroupStatus?) -> UInt64? {
      status?.membership?.members.first { $0.id == 3 }?.incarnation
    }
    let lost = folder(await replicas[0].status())
    await replicas[2].stop()
    _ = try await replicas[0].propose(bytes(1))
    TemporaryFolder.remove(configurations[2].directory)
    replicas[2] = try await start(configurations[2])
    // With the first stopped, the second and the forgetful third are no majority.
    await replicas[0].stop()
    var impatient = configurations[1]
    impatient.limits.timeoutNanoseconds = 1_000_000_000
    await replicas[1].stop()
    replicas[1] = try await start(impatient)
    let lonely = await #expect(throws: ReplicationError.self) {
      try await replicas[1].propose(bytes(1))
    }
    #expect(lonely?.code == .notDone)
    // The first is back: now the third is given a new membership, and all there is.
    replicas[0] = try await start(configurations[0])
    // A new replica begins with the founding membership, which names no folder.
    try await wait(replicas[2], "the vote") { isVoter(3, $0) && ![0, lost].contains(folder($0)) }
    await replicas[0].stop()
    #expect(integer(try await replicas[2].propose(bytes(1))) == 12)
    await replicas[1].stop()
    await replicas[2].stop()
  }

  @Test("of two processes with one number, the forgetful one does not vote for the other")
  func namesake() async throws {
    let configurations = configurations()
    var replicas: [Replica] = []
    for configuration in configurations[..<3] { replicas.append(try await start(configuration)) }
    _ = try await replicas[0].propose(bytes(1))
    try await wait(replicas[0], "the folders of all") {
      $0.membership?.members.allSatisfy { $0.incarnation != 0 } == true
    }
    await replicas[0].stop()
    #expect(integer(try await replicas[1].propose(bytes(10))) == 11)
    await replicas[1].stop()
    await replicas[2].stop()
    // Node 2 was replaced by an empty one, and now comes back elsewhere. Node 1, which missed the last
    // command, is elected by the empty one if that is taken for the other.
    var empty = configurations[1]
    empty.directory += "-empty"
    let other = try await start(empty)
    var impatient = configurations[0]
    impatient.limits.timeoutNanoseconds = 500_000_000
    replicas[0] = try await start(impatient)
    try await Task.sleep(for: .seconds(1))
    var moved = configurations[1]
    moved.listen = .loopback(port: try freePorts(1)[0])
    replicas[1] = try await start(moved)
    for _ in 0..<10 {
      if let value = try? await replicas[0].read([]) {
        #expect(integer(value) == 11, "an acknowledged command is lost")
      }
      try await Task.sleep(for: .milliseconds(100))
    }
    for replica in replicas[..<2] + [other] { await replica.stop() }
  }

  @Test("a leader that is stopped hands over first: nobody waits for an election")
  func farewell() async throws {
    var replicas: [Replica] = []
    for var configuration in configurations()[..<3] {
      configuration.timing.electionTimeout = 3_000_000_000
      replicas.append(try await start(configuration))
    }
    #expect(integer(try await replicas[0].propose(bytes(1))) == 1)
    let old = try await leader(replicas)
    let others = replicas.filter { $0 !== old }
    let asked = ContinuousClock.now
    await old.stop()
    #expect(integer(try await others[0].propose(bytes(1))) == 2)
    #expect(ContinuousClock.now - asked < .seconds(2))
    // Two stop at once, and each would hand over to the other.
    async let first: Void = others[0].stop()
    async let second: Void = others[1].stop()
    _ = await (first, second)
  }

  @Test("leadership moves to whom it is given")
  func transfer() async throws {
    let configurations = configurations()
    var replicas: [Replica] = []
    for configuration in configurations[..<3] { replicas.append(try await start(configuration)) }
    _ = try await replicas[0].propose(bytes(1))
    let old = try await leader(replicas)
    let target: NodeID = await old.status()?.leader == 2 ? 3 : 2
    try await change(replicas) { (leader) throws(ReplicationError) in
      try await leader.transferLeadership(to: target)
    }
    try await wait(replicas[0], "the new leader") { $0.leader == target }
    #expect(integer(try await replicas[0].propose(bytes(1))) == 2)
    let error = await #expect(throws: ReplicationError.self) {
      try await old.transferLeadership(to: 1)
    }
    #expect(error?.code == .notDone)
    for replica in replicas { await replica.stop() }
  }

  @Test(
    "nobody can say what becomes of a change whose replica stops, or whose task is cancelled",
    arguments: [true, false])
  func unfinishedChange(stops: Bool) async throws {
    var replicas: [Replica] = []
    for var configuration in configurations()[..<3] {
      // Long enough for a leader to go on without a majority for a while.
      configuration.timing.heartbeat = 500_000_000
      configuration.timing.electionTimeout = 5_000_000_000
      replicas.append(try await start(configuration))
    }
    _ = try await replicas[0].propose(bytes(1))
    let leader = try await leader(replicas)
    try await change(replicas) { (leader) throws(ReplicationError) in
      try await leader.addLearner(4, at: .loopback(port: 1))
    }
    // The leader makes changes of its own until it knows the folders of all founders.
    try await wait(leader, "the first changes") { status in
      status.nextMembership == nil
        && status.membership?.members.count { $0.id == 4 || $0.incarnation != 0 } == 4
    }
    // Behind a change the leader takes nothing until the new members have decided something.
    _ = try await leader.propose(bytes(1))
    for replica in replicas where replica !== leader { await replica.stop() }
    let removing = Task { try await leader.remove(4) }
    try await wait(leader, "the proposal of the second change") { $0.last > $0.commit }
    if stops { await leader.stop() } else { removing.cancel() }
    let error = await #expect(throws: ReplicationError.self) { try await removing.value }
    #expect(error?.code == .unknown, "\(error?.message ?? "")")
    await leader.stop()
  }

  @Test("changes that cannot be made are refused with the reason")
  func refusals() async throws {
    let configurations = configurations()
    var replicas: [Replica] = []
    for configuration in configurations[..<3] { replicas.append(try await start(configuration)) }
    _ = try await replicas[0].propose(bytes(1))
    let leader = try await leader(replicas)
    for (node, address) in [(NodeID(0), "localhost:1"), (4, "no port")] {
      let error = await #expect(throws: ReplicationError.self) {
        try await replicas[1].add(node, at: address)
      }
      #expect(error?.code == .notDone)
    }
    await leader.stop()
    let error = await #expect(throws: ReplicationError.self) { try await leader.remove(1) }
    #expect(error?.code == .notDone)
    for replica in replicas { await replica.stop() }
  }
}
