import CycladesPaxos
import CycladesTransport
import Testing

@testable import CycladesReplication

@Suite("Groups without work", .serialized, .timeLimit(.minutes(1)))
struct QuiescenceTests {
  /// Waits until a replica's status is as it should be.
  private func wait(
    _ replica: Replica, _ isDone: (GroupStatus) -> Bool
  ) async throws -> Bool {
    for _ in 0..<1_000 {
      if let status = await replica.status(), isDone(status) { return true }
      try await Task.sleep(for: .milliseconds(10))
    }
    return false
  }

  @Test(
    "an idle group falls quiet, answers when asked, and replaces a leader that is lost meanwhile")
  func idleGroup() async throws {
    let cluster = try CounterCluster()
    let replicas = try await cluster.startAll()
    _ = try await replicas[0].propose(bytes(1))
    for replica in replicas { #expect(try await wait(replica) { $0.isQuiet }) }
    // Ticks do not wake it. A stall of this process beyond the election timeout rightly does.
    var quietSamples = 0
    for _ in 0..<1_000 where quietSamples < 300 {
      for replica in replicas {
        let isQuiet = await replica.status()?.isQuiet == true
        quietSamples = isQuiet ? quietSamples + 1 : 0
      }
      try await Task.sleep(for: .milliseconds(10))
    }
    #expect(quietSamples >= 300)
    #expect(integer(try await replicas[1].propose(bytes(1))) == 2)
    #expect(integer(try await replicas[2].read([])) == 2)
    for replica in replicas { #expect(try await wait(replica) { $0.isQuiet }) }
    let lost = try #require(await replicas[1].status()?.leader)
    let others = (0..<3).filter { cluster.configurations[$0].node != lost }
    for index in 0..<3 where !others.contains(index) { await replicas[index].stop() }
    // Nobody asks for anything.
    for index in others {
      #expect(try await wait(replicas[index]) { $0.leader != nil && $0.leader != lost })
    }
    for index in others { #expect(try await wait(replicas[index]) { $0.isQuiet }) }
    #expect(integer(try await replicas[others[0]].propose(bytes(1))) == 3)
    for index in others { await replicas[index].stop() }
  }

  /// Makes a host's node heartbeats time out while its group is busy, and runs for `duration` more.
  private func timeOut(_ host: Int, in trio: Trio, thenRunFor duration: Duration) throws {
    trio.hosts[host].peerDirectory.heartbeats = HeartbeatSchedule(interval: 3_600_000_000_000)
    for _ in 0..<10 {
      try trio.run(for: .milliseconds(100))
      trio.submit()
    }
    try trio.run(for: duration)
  }

  @Test("a leader steps down if its last follower times out just before the group would quiesce")
  func lastFollower() throws {
    let trio = try Trio(World.Options(seed: 1, hosts: 3))
    trio.hanging = [2]
    try timeOut(1, in: trio, thenRunFor: .milliseconds(200))
    trio.hanging = [1, 2]
    try trio.run(for: .seconds(2))
    #expect(trio.hosts[0].status(of: 0).role == .follower)
    #expect(!trio.hosts[0].quorums.hasAny)
    trio.hanging = []
    try trio.stop()
  }

  @Test("followers replace a leader that had timed out before it asked them to quiesce")
  func lateRequest() throws {
    let trio = try Trio(World.Options(seed: 1, hosts: 3))
    try timeOut(0, in: trio, thenRunFor: .milliseconds(200))
    var areQuiet: Bool { trio.hosts.allSatisfy { $0.status(of: 0).isQuiet } }
    for _ in 0..<100 where !areQuiet { try trio.run(for: .milliseconds(10)) }
    try #require(areQuiet)
    trio.hanging = [0]
    try trio.run(for: .seconds(2))
    #expect(trio.hosts[1].status(of: 0).role == .leader)
    trio.hanging = []
    try trio.stop()
  }
}
