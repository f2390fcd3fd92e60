import CycladesReplication
import CycladesStore
import CycladesTransport
import Testing

@testable import CycladesServer
@testable import CycladesServerTests

extension CrossShardTests {
  @Test("a loop of calls takes few round trips", .enabled(if: Script.isSupported))
  func loops() throws {
    let cluster = try makeCluster()
    defer { cluster.stop() }
    let client = cluster.client(of: 0)
    var start = cluster.now
    for _ in 0..<100 { client.call("RPUSH a 1 2 3 4 5 6 7 8 9 10") }
    let hundredWrites = cluster.now - start
    start = cluster.now
    let script =
      "local n = 0 while redis.call('RPOPLPUSH', 'a', 'b') do n = n + redis.call('INCR', 'n' .. n) end return n"
    #expect(client.call(#"EVAL "\#(script)" 0; LLEN b"#) == ":1000 :1000")
    #expect(cluster.now - start < hundredWrites)
  }

  @Test("DBSIZE never sees half a transaction")
  func wholeCounts() throws {
    let cluster = try makeCluster()
    defer { cluster.stop() }
    cluster.client(of: 1).write(
      (0..<200).map { "MSET {a}\($0) 1 {b}\($0) 1 {c}\($0) 1" }.flatMap { ["MULTI", $0, "EXEC"] })
    let reader = cluster.client(of: 0)
    for _ in 0..<40 { #expect(Int(reader.call("DBSIZE").dropFirst())?.isMultiple(of: 3) == true) }
  }

  @Test("a client or its node that vanishes leaves all or nothing", arguments: [false, true])
  func vanishing(killsNode: Bool) throws {
    let cluster = try makeCluster()
    defer { cluster.stop() }
    let reader = cluster.client(of: 0)
    for step in 0..<5 {
      let client = cluster.client(of: 1)
      client.write(["MSET a \(step) b \(step) c \(step) d \(step)"])
      cluster.run(for: .microseconds(300 << step))
      killsNode ? cluster.kill(1) : client.close()
      #expect(Set(reader.call("MGET a b c d").split(separator: " ")).count == 1)
      expectNoLocks(cluster)
      if killsNode { try cluster.start(1) }
      cluster.run(for: .milliseconds(500))
    }
  }

  @Test("a home without a majority fails the transaction in time, and other keys go on")
  func homeWithoutMajority() throws {
    let cluster = try makeCluster(nodes: 5)
    defer { cluster.stop() }
    cluster.run(for: .seconds(3))
    let members = cluster.stores[0]!.status.shards.map { $0.members.map { Int($0) - 1 } }
    let lost = Set(members[0].suffix(2))
    let key = ["b", "c", "d", "a"][try #require(members.firstIndex { !lost.isSubset(of: $0) })]
    let (client, other) = (cluster.client(of: members[0][0]), cluster.client(of: members[0][0]))
    cluster.paused = lost
    let start = cluster.now
    client.send("MSET b 1 \(key) 1")
    #expect(other.call("INCR {\(key)}other") == ":1")
    let reply = client.awaitReplies()
    #expect(reply.hasPrefix("-UNKNOWNOUTCOME") || reply.hasPrefix("-CLUSTERDOWN"))
    #expect(cluster.now - start < .seconds(5))
    #expect(other.call("INCR {\(key)}other") == ":2")
    cluster.paused = []
    expectNoLocks(cluster)
    #expect(["1 1", "nil nil"].contains(other.call("MGET b \(key)")))
  }
}
