import CycladesPaxos
import CycladesState
import Testing

@testable import CycladesReplicated

@Suite struct ShardLayoutTests {
  private func settings(nodes: UInt32, sharesGroups: Bool = true) -> ShardSettings {
    ShardSettings(
      shards: 32, replicationFactor: 3, founders: (1...nodes).map { NodeID($0) },
      sharesGroups: sharesGroups)
  }

  private func apply(_ command: ShardMap.Command, to map: inout ShardMap, at time: UInt64 = 0)
    throws
  {
    try map.apply(command, ApplyContext(group: 32, slot: 1, time: time))
  }

  private func leaders(_ settings: ShardSettings, _ map: ShardMap) -> [NodeID] {
    settings.plan(for: map).members.dropLast().compactMap(\.first)
  }

  @Test(
    "a fork takes shards only from its parent, and a group has the shard with its ID",
    arguments: [1, 6, 32, 100])
  func forks(shardCount: Int) {
    for count in 1..<max(1, shardCount) {
      let before = ShardLayout(shardCount: shardCount, groupCount: count)
      let after = ShardLayout(shardCount: shardCount, groupCount: count + 1)
      let group = UInt32(count)
      #expect(after.shards(of: group).first == group)
      for shard in 0..<UInt32(shardCount) {
        if ShardLayout.fork(of: group, takes: shard) {
          #expect(
            after.group(of: shard) == group
              && before.group(of: shard) == ShardLayout.parent(of: group))
        } else {
          #expect(after.group(of: shard) == before.group(of: shard))
        }
      }
    }
    let last = ShardLayout(shardCount: shardCount, groupCount: shardCount)
    #expect((0..<UInt32(shardCount)).allSatisfy { last.group(of: $0) == $0 })
  }

  @Test(
    "a cluster begins with the fewest groups that give each node a replica",
    arguments: [(1, 1), (3, 1), (4, 2), (6, 2), (7, 4), (12, 4), (13, 8), (48, 16)]
      as [(UInt32, Int)])
  func founding(nodes: UInt32, groups: Int) {
    let settings = settings(nodes: nodes)
    let members = settings.plan(for: settings.foundingMap).members.dropLast().filter { !$0.isEmpty }
    #expect(members.count == groups)
    #expect(members.allSatisfy { Set($0).count == min(3, Int(nodes)) })
    #expect(Set(members.joined()).count >= Int(nodes) - Int(nodes) / 12)
  }

  @Test("a group has a replica in each zone, however uneven the zones are")
  func zones() throws {
    let settings = settings(nodes: 7)
    var map = settings.foundingMap
    let zones = ["a", "a", "a", "a", "b", "b", "c"]
    for (id, zone) in zip(UInt32(1)..., zones) {
      try apply(.update(id: id, zone: zone, weight: nil), to: &map)
    }
    for members in settings.plan(for: map).members.prefix(4) {
      #expect(Set(members.map { zones[Int($0.rawValue) - 1] }).count == 3)
    }
  }

  @Test("leaders gather, spread for a time, and follow their callers", arguments: [true, false])
  func leaders(sharesGroups: Bool) throws {
    let settings = settings(nodes: 3, sharesGroups: sharesGroups)
    var map = settings.foundingMap
    try apply(.wantGroups(8), to: &map)
    // Nodes of an earlier release must come to the same plan.
    #expect(Set(leaders(settings, map)).count == (sharesGroups ? 1 : 3))
    try apply(.spreadLeaders(milliseconds: 100), to: &map)
    try apply(.gatherLeaders(on: 2), to: &map, at: 99)
    #expect(Set(leaders(settings, map)).count == 3)
    try apply(.gatherLeaders(on: 2), to: &map, at: 100)
    #expect(leaders(settings, map) == Array(repeating: 2, count: sharesGroups ? 8 : 32))
  }

  @Test("a folder says whether its shards share groups", arguments: [true, false])
  func fingerprint(sharesGroups: Bool) {
    let settings = settings(nodes: 3, sharesGroups: sharesGroups)
    #expect(settings.fingerprint == (sharesGroups ? 0x5348_0002_0003_0020 : 0x5348_0001_0003_0020))
    #expect(
      ShardSettings(fingerprint: settings.fingerprint, founders: [1, 2, 3])?.sharesGroups
        == sharesGroups)
  }

  @Test("the commands of a group keep their bytes, and cut ones are refused")
  func commands() throws {
    let fork = GroupCommand.fork(5, founders: [Member(id: 2, incarnation: 3, kind: .voter)]).encoded
    #expect(GroupCommand.release(5).encoded == [2, 5, 0, 0, 0])
    #expect(try GroupCommand(decoding: fork.rawSpan).encoded == fork)
    for count in fork.indices {
      let cut = Array(fork.prefix(count))
      #expect(throws: StateCodingError.self) { try GroupCommand(decoding: cut.rawSpan) }
    }
  }
}
