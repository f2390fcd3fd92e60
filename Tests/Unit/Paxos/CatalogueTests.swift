import CycladesPaxos
import Testing

/// What broke in other systems, as far as no other test is about it.
@Suite struct CatalogueTests {
  /// etcd's Raft warns of it: the end of an older write is taken for that of a newer one of the slot.
  @Test("a slot that was written again is not acknowledged when the first write ends")
  func overtakenWrite() throws {
    var node = try Driver(node: 2)
    _ = node.start()
    _ = node.receive(.accept(entry(1, ballot(1, 1))), from: 1)
    #expect(
      node.receive(.accept(entry(1, ballot(2, 3), 8)), from: 3) == [
        "write promise 2.3 #3", "write 1@2.3 #4", "follower in 2.3, leader 3",
      ])
    #expect(node.step(.persisted(token: 2)) == [])
    #expect(node.step(.persisted(token: 3)) == [])
    #expect(node.step(.persisted(token: 4)) == ["to 3: accepted 2.3 through 1"])
  }

  /// TigerBeetle #1619: two views in a row, and reasoning about the durable one.
  @Test(
    "a candidate that promised another ballot, before its own was durable, does not stand for it")
  func overtakenBallot() throws {
    var node = try Driver()
    _ = node.start()
    _ = node.wait(Driver.aeon)
    _ = node.receive(.canvassReply(granted: true, promised: .zero, commit: 0, token: 1), from: 2)
    #expect(node.core.role == .candidate && node.core.ballot == ballot(1, 1))
    #expect(
      node.receive(.prepare(ballot(2, 3), from: 1), from: 3) == [
        "write promise 2.3 #2", "to 3: promise 2.3 commit 0 [] after #2",
        "follower in 2.3, leader unknown",
      ])
    #expect(node.step(.persisted(token: 1)) == [])
    #expect(node.receive(.promise(ballot(1, 1), from: 1, commit: 0, entries: []), from: 2) == [])
    #expect(node.core.role == .follower)
  }

  /// What a replica has in a slot, or had before it was damaged.
  private enum Cell: CaseIterable {
    case nothing, older, newer

    var entry: Entry? {
      switch self {
      case .nothing: nil
      case .older: CycladesPaxosTests.entry(1, ballot(1, 2), 10)
      case .newer: CycladesPaxosTests.entry(1, ballot(2, 3), 20)
      }
    }
  }

  /// TigerBeetle #1530: a rule for what may be taken for never accepted, wrong in one case of many.
  @Test("whatever three disks held, and whichever of them were damaged, what was decided is kept")
  func damagedSlots() throws {
    var led = 0
    for first in Cell.allCases {
      for second in Cell.allCases {
        for third in Cell.allCases {
          let cells = [first, second, third]
          let isOlderDecided = cells.count { $0 == .older } >= 2
          // Nobody could propose another value after that.
          if isOlderDecided && cells.contains(.newer) { continue }
          let decided: UInt64? =
            isOlderDecided ? 10 : cells.count { $0 == .newer } >= 2 ? 20 : nil
          for damage in 0..<8 {
            let isDamaged = (0..<3).map { damage >> $0 & 1 == 1 && cells[$0] != .nothing }
            guard let proposed = try proposal(cells, isDamaged) else { continue }
            led += 1
            #expect(decided == nil || proposed == decided, "\(cells) \(isDamaged)")
          }
        }
      }
    }
    #expect(led > 50, "a damaged minority keeps nobody from leading")
  }

  /// What a candidate on the first disk proposes in the slot, when both others answer; zero for a no-op,
  /// nil when it must not lead.
  private func proposal(_ cells: [Cell], _ isDamaged: [Bool]) throws -> UInt64? {
    let own = isDamaged[0] ? nil : cells[0].entry
    let recovered = Recovered(
      promised: ballot(2, 3), commit: 0, applied: 0, entries: own.map { [$0] } ?? [],
      damaged: isDamaged[0] ? [1] : [])
    var node = try Driver(recovered: recovered)
    _ = node.start()
    _ = node.wait(Driver.aeon)
    for peer in 2...3 as ClosedRange<UInt32> {
      let yes = Message.canvassReply(
        granted: true, promised: ballot(2, 3), commit: 0, token: 1)
      _ = node.receive(yes, from: peer)
    }
    _ = node.sync()
    #expect(node.core.role == .candidate)
    for peer in 1...2 {
      let entries = isDamaged[peer] ? [] : cells[peer].entry.map { [$0] } ?? []
      _ = node.receive(
        .promise(
          node.core.ballot, from: 1, commit: 0, entries: entries,
          unknown: isDamaged[peer] ? 1...1 : nil), from: UInt32(peer + 1))
    }
    guard node.core.role == .leader else { return nil }
    return node.persisted.first { $0.slot == 1 }?.payload.checksum.low
  }

  /// RedisRaft #28, #44, #48: logs, snapshots and members that disagree.
  @Test(
    "of two changes the first counts, and a second only when that governs, from any snapshot on")
  func twoChanges() throws {
    func membership(_ number: UInt32) -> Membership {
      Membership(number: number, members: (0...number).map { Member(id: NodeID($0 + 1)) })
    }
    for window in 1...4 {
      for first in 1...8 as ClosedRange<Slot> {
        for second in (first + 1)...9 {
          for number in 1...2 as ClosedRange<UInt32> {
            let start = MembershipSchedule(current: membership(0))
            var replicas = [start]
            for slot in 1...16 as ClosedRange<Slot> {
              for index in replicas.indices {
                if slot == first {
                  let counts = replicas[index].decide(membership(1), in: slot, window: window)
                  #expect(counts)
                } else if slot == second {
                  let isInForce = second >= first + Slot(window)
                  let counts = replicas[index].decide(
                    membership(number), in: slot, window: window)
                  #expect(counts == (isInForce && number == 2))
                }
                _ = replicas[index].advance(behind: slot)
              }
              #expect(Set(replicas).count == 1)
              // One more replica goes on from a snapshot of here.
              replicas.append(
                try #require(MembershipSchedule(decoding: replicas[0].encoded)))
            }
          }
        }
      }
    }
  }
}
