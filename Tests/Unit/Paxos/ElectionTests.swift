import CycladesPaxos
import Testing

@Suite struct ElectionTests {
  @Test("when the leader's process has ended, followers stand at once, one after the other")
  func ended() throws {
    for (node, patience) in [(2, 10), (3, 160)] as [(UInt32, UInt64)] {
      var follower = try Driver(node: node)
      _ = follower.start()
      _ = follower.receive(
        .heartbeat(ballot(1, 1), commit: 0, last: 0, round: 1), from: 1)
      #expect(follower.core.leader == 1)
      let other = 5 - node
      #expect(follower.step(.ended(NodeID(other), now: follower.now)) == [])
      #expect(
        follower.receive(.canvass(commit: 0, token: 1), from: other).description.contains(" no "))
      #expect(
        follower.step(.ended(1, now: follower.now)) == ["follower in 1.1, leader unknown"])
      #expect(
        follower.receive(.canvass(commit: 0, token: 2), from: other).description.contains(" yes "))
      #expect(follower.wait((patience - 1) * 1_000_000) == [])
      #expect(follower.wait(1_000_000).contains("to \(other): pre-vote commit 0"))
    }
  }

  @Test("who is refused for having decided less fetches that and asks again, but only once")
  func canvassAgain() throws {
    var node = try Driver(node: 2, members: [1, 2, 3, 4, 5])
    _ = node.start()
    #expect(node.wait(Driver.aeon).contains("to 3: pre-vote commit 0"))
    func refuse(_ commit: Slot, _ token: UInt64) -> [String] {
      node.receive(
        .canvassReply(granted: false, promised: ballot(1, 1), commit: commit, token: token),
        from: 3)
    }
    func asksAgain(_ slot: Slot) -> Bool {
      node.receive(.learn([entry(slot, ballot(1, 1))]), from: 3).contains(
        "to 3: pre-vote commit \(slot)")
    }
    #expect(refuse(2, 1) == ["to 3: fetch from 1"])
    // Another who knows more, and votes for it all the same, changes nothing.
    _ = node.receive(
      .canvassReply(granted: true, promised: ballot(1, 1), commit: 1, token: 1), from: 4)
    #expect(!asksAgain(1))
    #expect(asksAgain(2))
    _ = node.wait(Driver.heartbeat)
    #expect(refuse(3, 2) == ["to 3: fetch from 3"])
    #expect(!asksAgain(3))
  }

  @Test("a leader that was taken for dead, and lives, is followed as before")
  func notEnded() throws {
    var follower = try Driver(node: 2)
    _ = follower.start()
    _ = follower.receive(.heartbeat(ballot(1, 1), commit: 0, last: 0, round: 1), from: 1)
    _ = follower.step(.ended(1, now: follower.now))
    _ = follower.receive(.heartbeat(ballot(1, 1), commit: 0, last: 0, round: 2), from: 1)
    #expect(follower.core.leader == 1)
    #expect(follower.wait(400_000_000) == [])
  }

  @Test(
    "a candidate starts a pre-vote, promises itself, prepares, and opens its ballot with a no-op")
  func wholeElection() throws {
    var node = try Driver()
    #expect(node.start() == [])
    #expect(
      node.wait(Driver.aeon) == ["to 2: pre-vote commit 0", "to 3: pre-vote commit 0"])
    #expect(
      node.receive(
        .canvassReply(granted: true, promised: ballot(4, 3), commit: 0, token: 1), from: 3)
        == [
          "write promise 5.1 #1",
          "to 2: prepare 5.1 from 1 after #1",
          "to 3: prepare 5.1 from 1 after #1",
          "candidate in 5.1, leader unknown",
        ])
    #expect(
      node.receive(.promise(ballot(5, 1), from: 1, commit: 0, entries: []), from: 2) == [],
      "its own promise is not durable yet")
    #expect(
      node.sync() == [
        "write 1@5.1 no-op #2",
        "to 2: accept 1@5.1 commit 0",
        "to 3: accept 1@5.1 commit 0",
        "to 2: heartbeat 5.1 commit 0 last 1 round 1",
        "to 3: heartbeat 5.1 commit 0 last 1 round 1",
        "leader in 5.1, leader 1",
      ])
  }

  @Test("a node that still hears the leader denies a pre-vote")
  func liveLeaderIsKept() throws {
    var node = try Driver(node: 2)
    _ = node.start()
    _ = node.receive(.heartbeat(ballot(1, 1), commit: 0, last: 0, round: 1), from: 1)
    #expect(
      node.receive(.canvass(commit: 9, token: 4), from: 3)
        == ["to 3: pre-vote no promised 1.1 commit 0"])
    _ = node.wait(600_000_000)
    #expect(
      node.receive(.canvass(commit: 9, token: 5), from: 3)
        == ["to 3: pre-vote yes promised 1.1 commit 0"])
  }

  @Test(
    "a promise with entries is repeated on a new connection, or much later, and not while it travels"
  )
  func largePromise() throws {
    var node = try Driver(
      node: 2,
      recovered: Recovered(
        promised: ballot(1, 1), commit: 0, applied: 0, entries: [entry(1, ballot(1, 1))]))
    _ = node.start()
    let prepare = Message.prepare(ballot(2, 3), from: 1)
    let promise = "to 3: promise 2.3 commit 0 [1@1.1]"
    #expect(node.receive(prepare, from: 3).contains(promise + " after #1"))
    _ = node.sync()
    #expect(node.receive(prepare, from: 3) == [])
    _ = node.step(.connected(NodeID(3)))
    #expect(node.receive(prepare, from: 3) == [promise])
    _ = node.wait(Driver.aeon)
    #expect(node.receive(prepare, from: 3) == [promise])
  }

  @Test("a node that lost entries grants no pre-vote until it has caught up from the sender")
  func forgotten() throws {
    var node = try Driver(
      node: 2,
      recovered: Recovered(promised: .zero, commit: 0, applied: 0, entries: [], forgotten: 2))
    _ = node.start()
    #expect(node.receive(.canvass(commit: 1, token: 1), from: 3) == [])
    #expect(node.receive(.canvass(commit: 2, token: 1), from: 1) == ["to 1: fetch from 1"])
    _ = node.receive(.learn([entry(1, ballot(1, 1))]), from: 1)
    #expect(node.receive(.canvass(commit: 2, token: 2), from: 1) == [])
    _ = node.receive(.learn([entry(2, ballot(1, 1))]), from: 1)
    #expect(node.receive(.canvass(commit: 2, token: 3), from: 1).count == 1)
  }

  @Test("a candidate that has decided less is denied, and fetches what it lacks")
  func laggardFetchesFirst() throws {
    var node = try Driver()
    _ = node.start()
    _ = node.wait(Driver.aeon)
    #expect(
      node.receive(.canvassReply(granted: false, promised: .zero, commit: 5, token: 1), from: 2)
        == ["to 2: fetch from 1"])
    #expect(node.core.role == .follower)
  }

  @Test("an answer to an earlier pre-vote does not count")
  func staleCanvassReply() throws {
    var node = try Driver()
    _ = node.start()
    _ = node.wait(Driver.aeon)
    _ = node.wait(Driver.aeon)
    #expect(
      node.receive(.canvassReply(granted: true, promised: .zero, commit: 0, token: 1), from: 2)
        == [])
  }

  @Test("of two accepted values the one of the higher ballot is proposed again, gaps become no-ops")
  func highestBallotWins() throws {
    let recovered = Recovered(
      promised: ballot(3, 3), commit: 0, applied: 0,
      entries: [entry(1, ballot(3, 3), 31), entry(2, ballot(1, 1), 12)])
    var node = try Driver(recovered: recovered)
    _ = node.start()
    _ = node.wait(Driver.aeon)
    _ = node.receive(.canvassReply(granted: true, promised: .zero, commit: 0, token: 1), from: 2)
    _ = node.sync()
    _ = node.receive(
      .promise(
        node.core.ballot, from: 1, commit: 0,
        entries: [
          entry(1, ballot(2, 2), 21), entry(2, ballot(2, 2), 22), entry(3, ballot(2, 2), 23),
        ]),
      from: 2)
    #expect(node.core.role == .leader)
    #expect(node.persisted.map(\.payload.checksum.low) == [31, 22, 23, 0])
    #expect(node.persisted.allSatisfy { $0.ballot == ballot(4, 1) })
    #expect(node.persisted.last?.payload.isNoop == true)
  }

  @Test("a candidate is told only of what it does not have, and counts its own for the rest")
  func holding() throws {
    let own = Recovered(
      promised: ballot(2, 3), commit: 0, applied: 0,
      entries: [entry(1, ballot(2, 3), 1), entry(2, ballot(2, 3), 2), entry(3, ballot(1, 2), 3)])
    var node = try Driver(recovered: own)
    _ = node.start()
    _ = node.wait(Driver.aeon)
    #expect(
      node.receive(.canvassReply(granted: true, promised: .zero, commit: 0, token: 1), from: 2)
        .contains("to 2: prepare 3.1 from 1 holding 2.3 through 2 after #1"))
    _ = node.sync()
    let other = Recovered(
      promised: ballot(2, 3), commit: 0, applied: 0,
      entries: [entry(1, ballot(2, 3), 1), entry(2, ballot(1, 2), 9), entry(3, ballot(2, 3), 4)])
    var voter = try Driver(node: 2, recovered: other)
    _ = voter.start()
    let prepare = Message.prepare(
      ballot(3, 1), from: 1, holding: Holding(ballot: ballot(2, 3), through: 2))
    #expect(
      voter.receive(prepare, from: 1).contains("to 1: promise 3.1 commit 0 [3@2.3] after #1"))
    _ = node.receive(
      .promise(ballot(3, 1), from: 1, commit: 0, entries: [entry(3, ballot(2, 3), 4)]), from: 2)
    #expect(node.core.role == .leader)
    #expect(node.persisted.map(\.payload.checksum.low) == [1, 2, 4, 0])
  }

  @Test("each ballot that decides nothing may take twice as long as the one before")
  func patience() throws {
    var node = try Driver()
    _ = node.start()
    var times: [UInt64] = []
    for token in UInt64(1)...5 {
      while node.core.role == .follower {
        _ = node.wait(Driver.heartbeat)
        for canvass in token...token + 40 {
          _ = node.receive(
            .canvassReply(granted: true, promised: .zero, commit: 0, token: canvass), from: 2)
        }
      }
      _ = node.sync()
      let start = node.now
      while node.core.role == .candidate { _ = node.wait(Driver.heartbeat) }
      times.append((node.now - start) / 500_000_000)
    }
    #expect(times == [1, 2, 4, 8, 8])
  }

  @Test("who has forgotten what it accepted does not stand, though it founded the group alone")
  func forgetful() throws {
    var recovered = Recovered()
    recovered.forgotten = 5
    var node = try Driver(members: [1], recovered: recovered)
    _ = node.start()
    for _ in 0..<5 {
      _ = node.wait(Driver.aeon)
      _ = node.sync()
    }
    #expect(node.core.role == .follower && node.core.hasForgotten)
    _ = node.step(.installed(through: 5, schedule: nil))
    _ = node.wait(Driver.aeon)
    _ = node.sync()
    #expect(node.core.role == .leader)
  }

  @Test("a candidate takes office when what it has learned is in its log, where others can have it")
  func learnedMeanwhile() throws {
    var node = try Driver()
    _ = node.start()
    _ = node.wait(Driver.aeon)
    _ = node.receive(
      .canvassReply(granted: true, promised: ballot(4, 3), commit: 0, token: 1), from: 2)
    _ = node.sync()
    _ = node.receive(.learn([entry(1, ballot(4, 3))]), from: 3)
    _ = node.receive(
      .promise(ballot(5, 1), from: 1, commit: 0, entries: [entry(1, ballot(4, 3))]), from: 2)
    #expect(node.core.role == .candidate && node.core.commit == 1)
    _ = node.sync()
    #expect(node.core.role == .leader)
    #expect(node.receive(.fetch(from: 1), from: 2) == ["provide 1...1 to 2"])
  }

  @Test("a leader that hears no quorum for an election timeout steps down and refuses reads")
  func leaderWithoutQuorum() throws {
    var node = try Driver()
    node.lead()
    _ = node.step(.read(id: 9))
    let effects = node.wait(600_000_000)
    #expect(effects.contains("read 9 refused"))
    #expect(effects.last == "follower in 1.1, leader unknown")
    #expect(!node.core.canPropose)
  }

  @Test("a leader whose disk makes no progress steps down, though its peers answer")
  func stalledDisk() throws {
    var node = try Driver()
    node.lead()
    _ = node.propose(1)
    for round in 1..<43 {
      _ = node.receive(.heartbeatReply(ballot(1, 1), through: 1, round: UInt64(round)), from: 2)
      #expect(node.core.role == .leader || round > 39)
      _ = node.wait(Driver.heartbeat)
    }
    #expect(node.core.role == .follower)
  }

  @Test("a replica turns down no candidate for entries that its stalled disk cannot supply")
  func stalledDiskBlocksNoElection() throws {
    var node = try Driver()
    node.lead()
    let slot = try #require(node.propose(1).slot)
    for peer: UInt32 in [2, 3] {
      _ = node.receive(.accepted(ballot(1, 1), through: slot), from: peer)
    }
    for _ in 0..<43 { _ = node.wait(Driver.heartbeat) }
    #expect(node.core.commit == slot && node.core.role == .follower)
    #expect(node.receive(.prepare(ballot(2, 2), from: slot), from: 2).isEmpty)
    _ = node.sync()
    #expect(node.receive(.prepare(ballot(2, 2), from: slot), from: 2).count == 1)
  }

  @Test("a deposed leader cannot commit")
  func deposedLeader() throws {
    var node = try Driver()
    node.lead()
    let slot = try #require(node.propose(1).slot)
    #expect(
      node.receive(.prepare(ballot(2, 2), from: 1), from: 2).suffix(2) == [
        "to 2: promise 2.2 commit 0 [1@1.1 2@1.1] after #4", "follower in 2.2, leader unknown",
      ])
    _ = node.sync()
    _ = node.receive(.accepted(ballot(1, 1), through: slot), from: 2)
    _ = node.receive(.accepted(ballot(1, 1), through: slot), from: 3)
    #expect(node.core.commit == 0)
  }

  @Test("a group of one elects itself, and decides only what its own disk holds")
  func alone() throws {
    var node = try Driver(members: [1])
    _ = node.start()
    _ = node.wait(Driver.aeon)
    #expect(node.core.role == .candidate)
    _ = node.sync()
    #expect(node.core.role == .leader)
    #expect(node.core.commit == 0)
    _ = node.sync()
    #expect(node.core.commit == 1)
    _ = node.propose(1)
    #expect(node.core.commit == 1)
    #expect(node.sync() == ["apply 2@1.1"])
    #expect(node.step(.read(id: 3)) == ["read 3 ready"])
  }

  @Test("a candidate that is refused for a higher ballot goes above it the next time")
  func refusedCandidate() throws {
    var node = try Driver()
    _ = node.start()
    _ = node.wait(Driver.aeon)
    _ = node.receive(.canvassReply(granted: true, promised: .zero, commit: 0, token: 1), from: 2)
    _ = node.receive(.reject(round: 1, promised: ballot(7, 2), commit: 0), from: 2)
    #expect(node.core.role == .follower)
    _ = node.sync()
    #expect(node.core.ballot == ballot(1, 1), "a ballot heard of second hand is not adopted")
    _ = node.wait(Driver.aeon)
    _ = node.receive(
      .canvassReply(granted: true, promised: ballot(7, 2), commit: 0, token: 2), from: 2)
    #expect(node.core.ballot == ballot(8, 1))
  }
}
