import CycladesPaxos
import CycladesTransport
import Glibc
import Logging
import Testing

@testable import CycladesReplication
@testable import CycladesReplicationTests

/// Two of three data folders are gone for good, and the third has to do.
@Suite(.serialized, .timeLimit(.minutes(1))) struct QuorumLossTests {
  private let configurations: [ReplicaConfiguration]
  private let folders: CounterCluster

  init() throws {
    folders = try CounterCluster(4)
    configurations = folders.configurations.map {
      var configuration = $0
      configuration.founders = [1, 2, 3]
      return configuration
    }
  }

  private func start(_ position: Int) async throws -> Replica {
    try await Replica.start(configurations[position], logger: quietLogger()) { Counter() }
  }

  /// The first replica's folder, to be looked at offline.
  private func loss(lost: Set<NodeID> = [2, 3]) throws -> QuorumLoss {
    let configuration = configurations[0]
    var host = HostConfiguration(
      cluster: configuration.cluster, node: 1, peers: configuration.peers,
      peerListen: configuration.peers[1]!, directory: configuration.directory,
      groups: [GroupConfiguration(id: 0, members: configuration.founders)])
    host.timing = configuration.timing
    return try QuorumLoss(host, lost: lost, logger: quietLogger()) { _ in Counter() }
  }

  /// Three replicas count to 30, and stop.
  private func countAndStop() async throws {
    var replicas: [Replica] = []
    for position in 0..<3 { replicas.append(try await start(position)) }
    for _ in 0..<30 { _ = try await replicas[0].propose(bytes(1)) }
    // It may be the one that decisions can do without, and lag a moment behind.
    var last: Slot = 0
    for replica in replicas { last = max(last, await replica.status()?.applied ?? 0) }
    for _ in 0..<500 {
      guard (await replicas[0].status()?.applied ?? 0) < last else { break }
      try await Task.sleep(for: .milliseconds(10))
    }
    for replica in replicas { await replica.stop() }
  }

  private func voters(_ status: GroupStatus?) -> [NodeID] {
    (status?.membership?.members ?? []).filter { $0.kind == .voter }.map(\.id)
  }

  @Test("the survivor reads and writes again, and the group grows from it")
  func survivor() async throws {
    try await countAndStop()
    for position in 1...2 { TemporaryFolder.remove(configurations[position].directory) }
    var loss = try loss()
    #expect(loss.groups[0].fate == .goesOn)
    #expect(loss.groups[0].last >= 30)
    try loss.recover()
    // Done again it finds nothing to do.
    _ = consume loss
    #expect(try self.loss().groups[0].fate == .isAlone)

    var survivor = try await start(0)
    #expect(integer(try await survivor.read([])) == 30)
    #expect(integer(try await survivor.propose(bytes(1))) == 31)
    #expect(await voters(survivor.status()) == [1])
    await survivor.stop()
    survivor = try await start(0)
    #expect(integer(try await survivor.propose(bytes(1))) == 32)

    let fourth = try await start(3)
    try await survivor.addLearner(4, at: configurations[3].peers[4]!)
    for _ in 0..<500 {
      guard await voters(survivor.status()) != [1, 4] else { break }
      try await Task.sleep(for: .milliseconds(20))
    }
    #expect(await voters(survivor.status()) == [1, 4])
    #expect(integer(try await fourth.propose(bytes(1))) == 33)
    #expect(integer(try await fourth.read([])) == 33)
    await fourth.stop()
    await survivor.stop()
  }

  @Test("a node that was always alone goes on without what it cannot read")
  func unreadable() async throws {
    let cluster = try CounterCluster(1)
    let configuration = cluster.configurations[0]
    var replica = try await cluster.start(0)
    for _ in 0..<300 {
      _ = try await replica.propose(bytes(1) + [UInt8](repeating: 7, count: 3000))
    }
    await replica.stop()
    let path = configuration.directory + "/" + LogSegment.name(1)
    let file = try Files.open(path, O_RDWR)
    try Files.write([UInt8](repeating: 0, count: 64 << 10), to: file, path, at: 512 << 10)
    Files.close(file)
    var host = HostConfiguration(
      cluster: configuration.cluster, node: 1, peers: configuration.peers,
      peerListen: configuration.peers[1]!, directory: configuration.directory,
      groups: [GroupConfiguration(id: 0, members: [1])])
    host.timing = configuration.timing
    var loss = try QuorumLoss(host, lost: [], logger: quietLogger()) { _ in Counter() }
    #expect(loss.groups[0].fate == .goesOn && loss.groups[0].unreadable > 0)
    try loss.recover()
    _ = consume loss
    replica = try await cluster.start(0)
    let value = integer(try await replica.read([]))
    #expect((50..<250).contains(value))
    #expect(integer(try await replica.propose(bytes(1))) == value + 1)
    await replica.stop()
  }

  @Test("those who were given up are refused, whatever they have")
  func givenUp() async throws {
    try await countAndStop()
    var loss = try loss()
    try loss.recover()
    _ = consume loss
    // Nodes 2 and 3 were not lost at all: they go on by themselves, and the survivor by itself.
    let replicas = [try await start(1), try await start(2)]
    #expect(integer(try await replicas[0].propose(bytes(100))) == 130)
    let survivor = try await start(0)
    #expect(integer(try await survivor.propose(bytes(1))) == 31)
    try await Task.sleep(for: .milliseconds(500))
    #expect(integer(try await survivor.read([])) == 31)
    #expect(integer(try await replicas[1].read([])) == 130)
    for replica in replicas + [survivor] { await replica.stop() }
  }

  @Test("one that was given up is told so, and does not take the survivor for a node to talk to")
  func toldOfBeingGivenUp() throws {
    let notes = Notes()
    let trio = try Trio(
      World.Options(seed: 1, hosts: 3), logger: Logger(label: "test") { _ in notes })
    trio.submit()
    try trio.run(for: .seconds(1))
    for host in trio.hosts { host.stop() }
    try trio.run(for: .seconds(1))
    var loss = try trio.loss(at: 0, lost: [2, 3])
    try loss.recover()
    _ = consume loss
    for index in 0...1 { try trio.restart(index) }
    for _ in 0..<500 {
      try trio.run(for: .milliseconds(10))
      #expect(trio.hosts[1].peerDirectory.link(to: 1)?.isReady == false)
    }
    #expect(trio.hosts[1].leader(of: 0) == nil)
    #expect(notes.lines.contains { $0.contains("node 1 declared this node lost") })
    trio.hosts[2].stop()
    try trio.stop()
  }

  @Test("members that are not known to be decided do not make a quorum by themselves")
  func undecidedMembers() throws {
    let trio = try Trio(World.Options(seed: 1, hosts: 3), groups: [[1, 2]])
    trio.submit()
    try trio.run(for: .seconds(5))
    var members = try #require(trio.hosts[0].replicas[0]).core.schedule.newest.members
    members[1].kind = .learner
    // Alone it can write that it goes on alone, but not decide it.
    trio.hosts[1].stop()
    try trio.hosts[0].propose(members: members, of: 0)
    try trio.run(for: .milliseconds(50))
    trio.hosts[0].stop()
    try trio.run(for: .seconds(1))
    var loss = try trio.loss(at: 0, lost: [2])
    #expect(loss.groups[0].membership.members == members)
    #expect(loss.groups[0].fate == .goesOn)
    try loss.recover()
    _ = consume loss
    #expect(try trio.loss(at: 0, lost: [2]).groups[0].fate == .isAlone)
    try trio.stop()
  }

  @Test(
    "a group that the node leaves is not held, whoever is lost, and is not begun anew",
    arguments: [false, true])
  func leftGroup(hasLeft: Bool) throws {
    let trio = try Trio(World.Options(seed: 1, hosts: 3), groups: [[1, 2, 3], [1, 2, 3]])
    for group: UInt32 in 0...1 { trio.submit(group: group) }
    try trio.run(for: .seconds(5))
    let members = try #require(trio.hosts[0].replicas[0]).core.schedule.newest.members
    try trio.hosts[0].propose(members: members.filter { $0.id != 3 }, of: 0)
    try trio.run(for: .seconds(hasLeft ? 30 : 5))
    #expect((trio.hosts[2].machine(of: 0) == nil) == hasLeft)
    trio.hosts[2].stop()
    try trio.run(for: .seconds(1))
    #expect(try trio.loss(at: 2, lost: [1]).groups.map(\.fate) == [.absent, .hasQuorum])
    var loss = try trio.loss(at: 2, lost: [1, 2])
    #expect(loss.groups.map(\.fate) == [.absent, .goesOn])
    try loss.recover()
    _ = consume loss
    try trio.restart(2)
    try trio.run(for: .seconds(2))
    #expect(trio.hosts[2].machine(of: 0) == nil)
    #expect(trio.count(1, at: 2) == 1)
    try trio.stop()
  }

  @Test("nothing is done while a quorum is left, another survivor has a claim, or the node runs")
  func refusals() async throws {
    try await countAndStop()
    func code(_ body: () throws -> Void) -> ReplicationError.Code? {
      do {
        try body()
        return nil
      } catch { return (error as? ReplicationError)?.code }
    }
    func recover(_ lost: Set<NodeID>) -> ReplicationError.Code? {
      code {
        var loss = try loss(lost: lost)
        try loss.recover()
      }
    }
    #expect(recover([3]) == .notDone)
    #expect(recover([1]) == .badConfiguration)
    let replica = try await start(0)
    #expect(recover([2, 3]) == .folderBusy)
    await replica.stop()
    let again = try await start(1)
    await again.stop()
    #expect(try loss(lost: [3]).groups[0].fate == .hasQuorum)
  }
}
