import CycladesStateMachine
import CycladesRing
import Testing

@testable import CycladesStore

@Suite("Cluster map")
struct ClusterMapTests {
  @discardableResult
  private func apply(_ command: String, to map: inout ClusterMap) -> String {
    var reply = Reply()
    let bytes = Array(command.utf8)
    map.apply(bytes.rawSpan, ApplyContext(group: 16, slot: 1, time: 0), reply: &reply)
    return String(decoding: reply.bytes, as: UTF8.self)
  }

  private func holders(_ map: ClusterMap) -> [Set<String>] {
    (0..<map.plan.shardCount).map { Set(map.plan.members(of: $0)) }
  }

  private func makeMap(_ founders: UInt32...) -> ClusterMap {
    ClusterMap(founders: founders, shardCount: 64)
  }

  @Test("nodes join, drain, weigh and leave, and repeating that changes nothing")
  func changes() {
    var map = makeMap(3, 1, 2)
    #expect(map.nodes.map(\.id) == [1, 2, 3])
    for command in ["join 4 host:1", "weight 4 250", "drain 2", "up 2", "drain 1", "remove 1"] {
      #expect(apply(command, to: &map) == "+OK\r\n")
      let before = map
      if command != "remove 1" {
        #expect(apply(command, to: &map) == "+OK\r\n")
        #expect(map == before)
      }
    }
    #expect(map.epoch == 6)
    #expect(map.nodes.map(\.id) == [2, 3, 4])
    #expect(map.node(4) == ClusterMap.Node(id: 4, address: "host:1", weight: 250))
  }

  @Test(
    "what makes no sense is refused, and changes nothing",
    arguments: [
      "", "drain", "drain x", "drain 9", "drain 0", "weight 1", "weight 1 -5", "weight 1 10001",
      "split 0 64 300", "split 0 1 100", "split 0 64 0", "split 70 64 1", "remove 1", "paint 1",
      "join 1", "up 1 2", "join 99999999999 a:1",
    ])
  func refused(command: String) {
    var map = makeMap(1, 2)
    #expect(apply(command, to: &map).hasPrefix("-ERR "))
    #expect(map == makeMap(1, 2))
  }

  @Test("a library loads by the rules of the map's version", .enabled(if: Script.isSupported))
  func libraryVersion() throws {
    // The portable `^` of version 2 costs steps, so only version 1 finishes this loop.
    let code = """
      #!lua name=a
      local sum = 0
      for i = 1, 60000 do sum = sum + i ^ 1.5 end
      redis.register_function('f', function() return 1 end)
      """
    let library = try FunctionLibrary(Array(code.utf8), version: .v1)
    let load = ClusterMap.command(for: [library], .replace)
    func loads(into map: inout ClusterMap) -> Bool {
      var reply = Reply()
      map.apply(load.rawSpan, ApplyContext(group: 16, slot: 1, time: 0), reply: &reply)
      return String(decoding: reply.bytes, as: UTF8.self) == "+OK\r\n"
    }
    var map = makeMap(1, 2, 3)
    #expect(loads(into: &map))
    apply("version 2", to: &map)
    #expect(!loads(into: &map))
    #expect(try copy(map).functions.find("f") != nil)
  }

  @Test("functions are part of the map, and of its snapshots", .enabled(if: Script.isSupported))
  func functions() throws {
    var map = makeMap(1, 2, 3)
    let code = "#!lua name=a\nredis.register_function('f', function() return 1 end)"
    let load = ClusterMap.command(for: [try FunctionLibrary(Array(code.utf8))], .append)
    for expected in ["+OK\r\n", "-ERR Library 'a' already exists\r\n"] {
      var reply = Reply()
      map.apply(load.rawSpan, ApplyContext(group: 16, slot: 1, time: 0), reply: &reply)
      #expect(String(decoding: reply.bytes, as: UTF8.self) == expected)
    }
    #expect(map.epoch == 1)
    apply("drain 2", to: &map)
    let restored = try copy(map)
    #expect(restored == map)
    #expect(restored.functions.find("f") != nil)
    #expect(apply("functions delete a", to: &map) == "+OK\r\n")
    #expect(apply("functions delete a", to: &map).hasPrefix("-ERR "))
    #expect(apply("functions paint", to: &map).hasPrefix("-ERR "))
    #expect(map.functions.all.isEmpty)
  }

  @Test("any bytes are answered")
  func anyBytes() {
    var map = makeMap(1)
    var random = SystemRandomNumberGenerator()
    for length in 0..<300 {
      let bytes = (0..<length).map { _ in UInt8.random(in: 0...255, using: &random) }
      var reply = Reply()
      map.apply(bytes.rawSpan, ApplyContext(group: 0, slot: 1, time: 0), reply: &reply)
      #expect(reply.byteCount > 0)
    }
  }

  @Test("a newcomer takes its exact share and nothing else moves; a leaver's goes to the others")
  func shares() {
    for nodes in 3...12 as ClosedRange<UInt32> {
      var map = ClusterMap(founders: Array(1...nodes), shardCount: 64)
      let newcomer = "\(nodes + 1)"
      let before = holders(map)
      apply("join \(newcomer) a:1", to: &map)
      let joined = holders(map)
      for (old, new) in zip(before, joined) {
        #expect(new.subtracting(old).isSubset(of: [newcomer]))
      }
      let ideal = 64 * 3 / Double(nodes + 1)
      #expect(abs(Double(joined.count { $0.contains(newcomer) }) - ideal) < 1)
      apply("drain \(newcomer)", to: &map)
      for (old, new) in zip(joined, holders(map)) {
        #expect(old.subtracting(new).isSubset(of: [newcomer]))
      }
    }
  }

  @Test("whatever happens to the nodes, each has its share and little else moves")
  func sticky() throws {
    var needless = 0
    for seed in 0..<20 {
      var random = SeededRandom(UInt64(seed))
      var map = ClusterMap(founders: [1, 2, 3], shardCount: 48)
      var restored = map
      for _ in 0..<20 {
        let before = holders(map)
        let id = UInt32.random(in: 1...9, using: &random)
        let command = ["join \(id) a:1", "drain \(id)", "up \(id)", "away \(id)", "back \(id)"]
          .randomElement(using: &random)!
        apply(command, to: &map)
        apply(command, to: &restored)
        #expect(map == restored, "the same changes lead to the same plan")
        restored = try copy(map)

        let able = Set(map.nodes.filter { !$0.isDraining && !$0.isAway }.map { "\($0.id)" })
        if able.isEmpty { continue }
        let after = holders(map)
        #expect(after.allSatisfy { $0.count == min(3, able.count) && $0.isSubset(of: able) })
        let loads = able.map { node in after.count { $0.contains(node) } }
        #expect(loads.max()! - loads.min()! <= 1, "seed \(seed), \(command): \(loads)")
        // A node that gets replicas need not lose any.
        for node in able {
          let gains = zip(before, after).count { !$0.contains(node) && $1.contains(node) }
          let losses = zip(before, after).count { $0.contains(node) && !$1.contains(node) }
          needless += min(gains, losses)
        }
      }
    }
    #expect(needless <= 60 * 20 / 100, "in 1200 changes")
  }

  @Test("nodes hold by weight, and no more of a shard is in one zone than must be")
  func weightsAndZones() {
    for seed in 0..<25 {
      var random = SeededRandom(UInt64(seed))
      var map = makeMap()
      for id in 1...Int.random(in: 3...12, using: &random) {
        apply("join \(id) a:1 \(["a", "b", "c", "d"].randomElement(using: &random)!)", to: &map)
        apply("weight \(id) \([50, 100, 200].randomElement(using: &random)!)", to: &map)
      }
      let zones = Dictionary(grouping: map.nodes, by: \.zone)
      let most = (1...3).first { most in
        zones.values.reduce(0) { $0 + min($1.count, most) } >= 3
      }!
      let holders = holders(map)
      for members in holders {
        let used = Dictionary(grouping: members) { map.node(UInt32($0)!)!.zone }
        #expect(members.count == 3 && used.values.allSatisfy { $0.count <= most }, "seed \(seed)")
      }
      // Within a zone nothing stands in the way of exact shares, but that a node has a shard once.
      for nodes in zones.values {
        let loads = nodes.map { node in
          (
            count: Double(holders.count { $0.contains("\(node.id)") }), weight: Double(node.weight)
          )
        }
        for a in loads {
          for b in loads where b.count < 64 {
            #expect(a.count / a.weight <= (b.count + 1) / b.weight, "seed \(seed): \(loads)")
          }
        }
      }
    }
  }

  @Test("with fewer nodes than replicas all hold everything, with none all stays where it is")
  func few() {
    var map = makeMap(1, 2)
    #expect(holders(map).allSatisfy { $0 == ["1", "2"] })
    apply("drain 1", to: &map)
    #expect(holders(map).allSatisfy { $0 == ["2"] })
    #expect(map.voters() == [2])
    apply("drain 2", to: &map)
    #expect(holders(map).allSatisfy { $0 == ["2"] })
    #expect(map.voters() == [1, 2])
  }

  @Test(
    "shards that were split off are spread over all nodes, and a newcomer gets its share of them")
  func splitOff() throws {
    var map = ClusterMap(founders: [1, 2, 3], shardCount: 1)
    func leaders(of shards: Range<Int>) -> [String: Int] {
      shards.reduce(into: [:]) { $0[map.plan.members(of: $1)[0], default: 0] += 1 }
    }
    var slot = KeySlot.count
    for target in 1...5 {
      slot /= 2
      #expect(apply("split 0 \(target) \(slot)", to: &map) == "+OK\r\n")
      #expect(apply("moved \(target)", to: &map) == "+OK\r\n")
      let loads = leaders(of: 0..<target + 1).values
      #expect(loads.max()! - (loads.count < 3 ? 0 : loads.min()!) <= 1, "\(target)")
    }
    #expect(leaders(of: 0..<6) == ["1": 2, "2": 2, "3": 2])
    var before = map
    for node in 4...6 {
      #expect(apply("join \(node) host:\(node)", to: &map) == "+OK\r\n")
      let holders = (0..<6).flatMap { map.plan.members(of: $0) }
      #expect(
        (1...node).allSatisfy { id in
          (18 / node...18 / node + 1).contains(holders.count { $0 == "\(id)" })
        })
      let moved = (0..<6).reduce(0) { sum, shard in
        sum + Set(map.plan.members(of: shard)).subtracting(before.plan.members(of: shard)).count
      }
      // Where those that were split off are is not remembered but reckoned anew, so a few more move than must.
      #expect(moved <= 18 / node + 3, "\(moved) for node \(node)")
      before = map
    }
    // Who begins with a snapshot has the same plan.
    var (source, part) = (map.snapshot(), Reply())
    while source.next(into: &part, byteCountTarget: 1 << 20) {}
    var copy = ClusterMap(founders: [1, 2, 3], shardCount: 1)
    try copy.restore(part.bytes.rawSpan)
    #expect(copy == map)
  }

  @Test("a node is given up only when enough are left, and one takes the place of another")
  func awayAndReplace() throws {
    var map = makeMap(1, 2, 3)
    #expect(apply("away 1", to: &map).hasPrefix("-ERR too few nodes"))
    apply("join 4 host:1", to: &map)
    #expect(apply("away 1", to: &map) == "+OK\r\n")
    #expect(holders(map).allSatisfy { $0 == ["2", "3", "4"] })
    #expect(map.voters() == [2, 3, 4])
    #expect(apply("away 2", to: &map).hasPrefix("-ERR"))
    #expect(apply("back 1", to: &map) == "+OK\r\n")
    apply("weight 2 300", to: &map)
    for _ in 0..<2 { #expect(apply("replace 2 4", to: &map) == "+OK\r\n") }
    #expect(map.node(4)?.weight == 300 && map.node(2)?.isDraining == true)
  }

  @Test("replicas are spread over zones")
  func zones() throws {
    var map = makeMap()
    for (id, zone) in ["a", "a", "a", "b", "b", "c"].enumerated() {
      apply("join \(id + 1) host:\(id) \(zone)", to: &map)
    }
    for members in holders(map) {
      let zones = members.map { map.node(UInt32($0)!)!.zone }
      #expect(Set(zones) == ["a", "b", "c"])
    }
  }

  /// What a node has that is given a snapshot of the map.
  @Test("automatic shards are created and merged, and every step survives a snapshot")
  func layout() throws {
    var map = makeMap(1, 2, 3, 4)
    #expect(apply("auto on 64", to: &map).hasPrefix("-"))
    for command in [
      "version 5", "auto on 64", "divide 0 65 100 size 1:1,2:1,3:1", "merge 2 3", "merged 0",
    ] {
      #expect(apply(command, to: &map) == "+OK\r\n", "\(command)")
      #expect(try copy(map) == map)
    }
    #expect(map.table.slots(of: 2) == 512..<1024 && map.table.isSpare(3))
    for command in [
      "merge 0 1", "merge 4 6", "divide 1 64 300 size", "divide 1 66 300 size",
      "divide 1 3 256 load",
    ] {
      #expect(apply(command, to: &map).hasPrefix("-"), "\(command)")
    }
  }

  private func copy(_ map: ClusterMap) throws -> ClusterMap {
    var source = map.snapshot()
    var part = Reply()
    #expect(source.next(into: &part, byteCountTarget: 1 << 16))
    var restored = ClusterMap(founders: [9], shardCount: map.plan.shardCount)
    try restored.restore(part.bytes.rawSpan)
    return restored
  }

  @Test("a cancelled split gives its spare shard back, unless that has the slots by then")
  func cancelling() {
    var map = makeMap(1, 2, 3)
    #expect(apply("cancel 0", to: &map).hasPrefix("-ERR shard 0 is not being split"))
    for command in ["split 0 64 100", "kept 64 0"] { apply(command, to: &map) }
    #expect(map.splits.count == 1, "nobody has cancelled it")
    for command in ["cancel 0", "kept 64 0", "split 1 64 300", "cancel 1", "kept 64 0"] {
      #expect(apply(command, to: &map) == "+OK\r\n")
    }
    #expect(map.splits.map(\.source) == [1], "what comes late is about the earlier one")
    for command in ["moved 64", "kept 64 1"] { apply(command, to: &map) }
    #expect(map.splits == [.init(source: 1, target: 64, slot: 300, round: 1, isDone: true)])
  }

  @Test("the ring has the nodes that may hold shards, however the map came to them")
  func ring() {
    var map = makeMap(1, 2)
    for command in ["join 4 host:4", "join 3 host:3", "drain 4"] { apply(command, to: &map) }
    #expect(map.ring?.members.map(\.id) == ["1", "2", "3"])
    #expect(map.ring == makeMap(1, 2, 3).ring)
  }

  @Test("a snapshot restores the map, and damage is refused")
  func snapshot() throws {
    var map = makeMap(1, 2, 3)
    for command in [
      "join 4 host:1", "join 5 host:2 east", "weight 4 250", "drain 2", "away 3", "split 0 64 100",
      "moved 64", "split 2 65 600", "cancel 2", "kept 65 0", "split 1 65 300", "cancel 1",
    ] {
      apply(command, to: &map)
    }
    #expect(map.splits.map(\.isDone) == [true, false])
    var restored = try copy(map)
    #expect(restored == map)
    let old = Array("map 7\n1 100 1 host:1".utf8)
    try restored.restore(old.rawSpan)
    #expect(restored.node(1)?.isDraining == true && restored.node(1)?.zone == "")
    #expect(holders(restored) == holders(map), "all stays while no node may hold any")
    for text in [
      "", "map", "map x", "map 1\n1", "map 1\na 1 0 x", "map 1\n1 1 4 x", "pam 1",
      "map 1\n1 1 0 x\nshard 1", "map 1\n1 1 0 x" + String(repeating: "\nshard x", count: 64),
    ] {
      let bytes = Array(text.utf8)
      #expect(throws: StoreError.self) { try restored.restore(bytes.rawSpan) }
    }
  }
}
