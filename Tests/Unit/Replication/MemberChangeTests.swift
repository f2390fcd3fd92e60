import CycladesPaxos
import CycladesTransport
import Testing

@testable import CycladesReplication

@Suite struct MemberChangeTests {
  private func expect(
    _ error: (any Error)?, _ code: ReplicationError.Code, _ words: String...,
    at location: SourceLocation = #_sourceLocation
  ) {
    let error = error as? ReplicationError
    let message = error?.message ?? "no error"
    #expect(
      error?.code == code && words.allSatisfy { message.contains($0) }
        && !message.contains("shard"),
      "\(message)", sourceLocation: location)
  }

  private func startError(_ world: ReplicaWorld, _ id: NodeID) -> (any Error)? {
    do { try world.start(id) } catch { return error }
    return nil
  }

  @Test func newcomersFindEachOtherAfterAllRestartAtNewAddresses() throws {
    let world = try ReplicaWorld()
    for id in [NodeID(4), 5] {
      try world.start(id)
      #expect(try world.change(.add, id, at: world.follower) == nil)
      #expect(world.membership?.members.last?.kind == .voter)
    }
    // Node 5 removes the founders, one of which leads.
    for id in [NodeID(1), 2, 3] { #expect(try world.change(.remove, id, at: 5) == nil) }
    #expect(world[5].status(of: 0).members == [4, 5])
    for id in ReplicaWorld.ids { world.crash(id) }
    for id in [NodeID(4), 5] { world.move(id, toPort: 7300) }
    for id in [NodeID(4), 5] { try world.start(id) }
    #expect(try world.canWrite(at: 4))
    // Both calls are idempotent.
    #expect(try world.change(.remove, 1, at: 4) ?? world.change(.add, 5, at: 4) == nil)
  }

  @Test func aNodeWithOtherFoundersIsRefusedAndCanBeCorrected() throws {
    let world = try ReplicaWorld()
    world.configurations[4]!.isJoining = false
    try world.start(4)
    for action in [MemberChange.Action.add, .addLearner] {
      let error = try world.change(action, 4, at: world.follower)
      expect(error, .notDone, "`founders` [1, 2, 3, 4]", "isJoining", "not done")
    }
    #expect(world.membership?.members.count == 3)
    #expect(world[4].noLeaderExplanation.contains("`founders`"))
    // The folder has never been used, so it may take other founders.
    world.crash(4)
    world.configurations[4]!.founders = [1, 2, 3]
    try world.start(4)
    #expect(try world.change(.add, 4, at: 4) == nil)
  }

  @Test func addSaysWhyANodeCannotJoin() throws {
    let world = try ReplicaWorld()
    func add(at address: String? = nil) throws -> ReplicationError? {
      try world.change(.add, 4, at: world.follower, address: address, timeout: .seconds(1))
    }
    expect(try add(), .notDone, "cannot reach it at node-4:7200", "connection refused")
    expect(try add(at: "nowhere:1"), .notDone, "unknown host")
    expect(try add(at: ReplicaWorld.name(world.follower)), .notDone, "expected node 4")
    world.configurations[4]!.cluster = "other"
    expect(startError(world, 4), .notDone, "`cluster`", "`founders`", "not done")
    world.configurations[4]!.isJoining = false
    try world.start(4)
    expect(try add(), .notDone, "cluster name")
    #expect(world.membership?.members.count == 3)
    try world.run(for: .seconds(2.5))
    #expect(world[world.leader!].peers.count == 2, "the leader has stopped dialling")
  }

  @Test func removeKeepsAQuorum() throws {
    let world = try ReplicaWorld()
    let (leader, down) = (world.leader!, world.follower)
    world.crash(down)
    try world.run(for: .seconds(1))
    let other = world.follower
    expect(try world.change(.remove, other, at: other, timeout: .seconds(1)), .notDone, "quorum")
    #expect(try world.change(.remove, down, at: other) == nil)
    #expect(try world.change(.remove, leader, at: leader) == nil)
    expect(try world.change(.remove, other, at: leader), .notDone, "no voter")
  }

  @Test(arguments: [false, true]) func foundersAreRemembered(byFirstRelease: Bool) throws {
    let world = try ReplicaWorld()
    world.crash(2)
    if byFirstRelease {
      let folder = try DataFolder(world.configurations[2]!.host(founders: [1, 2, 3]))
      folder.superblock.content.identity.founders = nil
      try folder.superblock.storeNow()
      folder.close()
    }
    world.configurations[2]!.peerNames[4] = ReplicaWorld.name(4)
    let grown = world.configurations[2]!
    world.configurations[2]!.founders = [1, 2, 3, 4]
    expect(startError(world, 2), .foreignFolder, "`founders`", "not done")
    world.configurations[2] = grown
    try world.start(2)
    #expect(try world.canWrite(at: 2))
  }

  @Test func truncatedMessagesAreIgnored() {
    let change = MemberChange(action: .add, node: 4, address: "a:1")
    let messages: [ReplicaMessage] = [
      .request(ChangeRequest(id: 7, change: change, permit: 0)),
      .response(ChangeResponse(id: 7, state: .waiting, hadPermit: true, number: 3, reason: "why")),
      .addresses([4: AddressRecord(version: 9, text: "[::1]:7300")]),
    ]
    for message in messages {
      let prefixes = (3...message.encoded.count).map { Array(message.encoded[..<$0]) }
      #expect(prefixes.compactMap { ReplicaMessage(decoding: $0.rawSpan) } == [message])
    }
  }
}

@Suite struct LeadershipTests {
  @Test func anIdleLeaderThatIsCutOffLosesItsTokenWithinAnElectionTimeout() throws {
    let world = try ReplicaWorld()
    try world.run(for: .seconds(2))
    let old = world.leader!
    let token = world.token(old)!
    world.isolate(old)
    #expect(try world.run(for: .milliseconds(520)) { world.token(old) == nil })
    #expect(try world.run(for: .seconds(3)) { world.leader != nil })
    #expect(world.token(world.leader!)! > token)
  }

  @Test func aPausedLeaderLosesItsTokenWhenItResumes() throws {
    let world = try ReplicaWorld()
    let old = world.leader!
    world.paused = [old]
    #expect(try world.run(for: .seconds(3)) { world.leader != old })
    // Even if nobody can tell it.
    world.isolate(old)
    world.paused = []
    #expect(try world.run(for: .milliseconds(20)) { world.token(old) == nil })
  }
}
