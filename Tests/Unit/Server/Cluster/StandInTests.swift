import CycladesOperations
import CycladesPaxos
import CycladesReplication
import CycladesStore
import CycladesTransport
import Testing

@testable import CycladesServer

@Suite("Stand-ins")
struct StandInTests {
  /// The voters for a shard that is planned on 3, 1 and 4, while node 3 is down.
  private func voters(
    _ current: [Member], changes: [String] = ["drain 2"], down: Set<NodeID> = [3],
    seconds: UInt64 = 5
  ) -> [NodeID] {
    var map = ClusterMap(founders: Array(1...6), shardCount: 1)
    for change in changes {
      var reply = Reply()
      map.apply(Array(change.utf8).rawSpan, ApplyContext(group: 0, slot: 1, time: 0), reply: &reply)
    }
    var standIns = StandIns()
    for time in [0, seconds * 1_000_000_000] {
      standIns.note(
        connected: Set((1...6).map { NodeID($0) }).subtracting(down), map,
        now: Instant(nanoseconds: time))
    }
    return standIns.voters(of: 0, planned: [3, 1, 4], current: current, map)
  }

  private func members(_ nodes: NodeID...) -> [Member] { nodes.map { Member(id: $0) } }

  @Test("a drain takes a live node in place of a dead one, but not of one that may be restarting")
  func drain() {
    #expect(voters(members(1, 2, 4), down: [3, 5]) == [1, 4, 6])
    #expect(voters(members(1, 2, 4), down: [3, 5], seconds: 1) == [3, 1, 4])
    #expect(voters(members(1, 2, 4), down: [3, 5, 6]) == [3, 1, 4])
  }

  @Test("a stand-in stays until the planned node is back", arguments: [NodeID(5), 6])
  func stays(standIn: NodeID) {
    let copying = members(1, 2, 4) + [Member(id: standIn, kind: .learner)]
    #expect(voters(copying) == [1, 4, standIn])
    #expect(voters(members(1, 4, standIn)) == [1, 4, standIn])
    #expect(voters(members(1, 4, standIn), down: []) == [3, 1, 4])
  }

  @Test("nothing is copied for balance alone, or because a voter is down")
  func noCopy() {
    #expect(voters(members(1, 2, 4), changes: []) == [1, 4, 2])
    #expect(voters(members(1, 2, 3, 4)) == [3, 1, 4])
  }

  @Test(
    "a stand-in is in another zone if possible", arguments: [(5, 6), (6, 5)] as [(UInt32, UInt32)])
  func zones(near: UInt32, far: UInt32) {
    let changes = ["drain 2", "join 1 a east", "join \(near) b east", "join \(far) c west"]
    #expect(voters(members(1, 2, 4), changes: changes) == [1, 4, NodeID(far)])
  }
}
