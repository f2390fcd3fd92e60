import CycladesClient
import CycladesPaxos
import FoundationEssentials
import Logging
import Testing

extension ServerTests {
  @Suite("Typed commands", .timeLimit(.minutes(3)))
  struct TypedCommandTests {
    @Test("every typed method against a cluster, and a scan that outlives a node")
    func commands() async throws {
      try await withPatientClient { client, cluster in
        let checks = TypedChecks(client: client)
        try await checks.strings()
        try await checks.keys()
        try await checks.values()
        try await checks.hashes()
        try await checks.lists()
        try await checks.sets()
        try await checks.sortedSets()
        try await checks.streams()
        try await checks.groups()
        try await checks.scripts()
        try await checks.scans { await cluster.stop(TestCluster.nodes[0]) }
      }
    }
  }
}

/// Runs a test with four shards and a client whose commands outlast any stall.
func withPatientClient(_ body: (StoreClient, TestCluster) async throws -> Void) async throws {
  try await withCluster(shards: 4) { cluster in
    var configuration = StoreClientConfiguration()
    (configuration.timeout, configuration.replyTimeout) = (.seconds(60), .seconds(60))
    let client = try await StoreClient.connect(
      to: TestCluster.nodes.map { "127.0.0.1:\(cluster.clusterPort(of: $0))" },
      configuration: configuration, logger: Logger(label: "test") { _ in Silent() })
    do { try await body(client, cluster) } catch { Issue.record(error) }
    await client.close()
  }
}

/// Compiles much faster than as many `#expect`s.
func expectEqual<Value: Equatable>(
  _ found: Value, _ expected: Value, at location: SourceLocation = #_sourceLocation
) {
  #expect(found == expected, sourceLocation: location)
}

/// Expects a `StoreClientError` whose message contains all of `words`.
@discardableResult
func expectFailure<Value>(
  _ code: StoreClientError.Code, _ outcome: StoreClientError.Outcome, _ words: String...,
  at location: SourceLocation = #_sourceLocation, in body: () async throws -> Value
) async -> StoreClientError? {
  let error = await #expect(throws: StoreClientError.self, sourceLocation: location) {
    _ = try await body()
  }
  guard let error else { return nil }
  let matches = words.allSatisfy { error.message.contains($0) }
  #expect(
    error.code == code && error.outcome == outcome && matches, "\(error)", sourceLocation: location)
  return error
}

/// Returns `nil` if a change of leader interrupts a command that the server does not deduplicate.
private func undisturbed<Value>(_ body: () async throws -> Value) async throws -> Value? {
  do {
    return try await body()
  } catch let error as StoreClientError where error.outcome == .unknown {
    return nil
  }
}

private struct User: Codable, Equatable {
  struct Address: Codable, Equatable { var zip: Int }
  var name = "Ada"
  var addresses = [Address(zip: 1)]
  var height = 1.5
}

private struct TypedChecks {
  let client: StoreClient
  let hour = Duration.seconds(3600)

  func expires(_ key: String) async throws -> Bool {
    guard case .expires(let left) = try await client.ttl(key) else { return false }
    return left > hour / 2 && left <= hour * 2
  }

  /// Runs a check on fresh keys until no change of leader interrupts it.
  func withFreshKeys(_ body: (_ tag: String) async throws -> Void) async throws {
    while try await undisturbed({ try await body("{\(UUID())}") }) == nil {}
  }

  func strings() async throws {
    expectEqual(try await client.setIfPresent("s", "a"), false)
    expectEqual(try await client.setIfAbsent("s", "a", lifetime: hour), true)
    expectEqual(try await expires("s"), true)
    expectEqual(try await client.setIfPresent("s", "b"), true)
    expectEqual(try await client.getset("s", "hello"), "b")
    expectEqual(try await client.append("s", "!"), 6)
    expectEqual(try await client.setrange("s", at: 1, "u"), 6)
    expectEqual(try await client.getrange("s", 0, -5), [104, 117])
    expectEqual(try await client.strlen("s"), 6)
    expectEqual(try await client.getex("s", lifetime: hour), "hullo!")
    expectEqual(try await expires("s"), true)
    expectEqual(try await client.getex("s", lifetime: nil), "hullo!")
    expectEqual(try await client.ttl("s"), .persistent)
    expectEqual(try await client.getdel("s"), "hullo!")
    expectEqual(try await client.getdel("s"), nil)
    try await client.mset(["a": 1, "b": 2, "c": "3"])
    expectEqual(try await client.mget(keys: ["c", "s", "a"], as: Int.self), [3, nil, 1])
    expectEqual(try await client.mget(keys: []), [])
    expectEqual(try await client.incrbyfloat("a", by: 0.5), 1.5)
    expectEqual(try await client.del(keys: ["a", "b", "c", "s"]), 3)
  }

  func keys() async throws {
    expectEqual(try await client.ttl("{k}a"), .missing)
    expectEqual(try await client.keyType("{k}a"), nil)
    try await client.set("{k}a", 1)
    expectEqual(try await client.keyType("{k}a"), "string")
    expectEqual(try await client.expire("{k}a", at: Date() + 3600), true)
    expectEqual(try await expires("{k}a"), true)
    expectEqual(try await client.persist("{k}a"), true)
    try await client.rename("{k}a", to: "{k}b")
    expectEqual(try await client.copy("{k}b", to: "{k}c"), true)
    expectEqual(try await client.copy("{k}b", to: "{k}c"), false)
    expectEqual(try await client.copy("{k}b", to: "{k}c", replacing: true), true)
    expectEqual(try await client.renamenx("{k}b", to: "{k}c"), false)
    expectEqual(try await client.dbsize(), 2)
    await expectFailure(.invalidArgument, .notDone, "{k}b") {
      try await client.expire("{k}b", at: Date(timeIntervalSince1970: .infinity))
    }
  }

  func roundTrip<Value: Codable & Equatable>(_ value: Value, _ stored: String? = nil) async throws {
    try await client.set("value", json: value)
    expectEqual(try await client.get("value", as: Value.self), value)
    if let stored { expectEqual(try await client.getString("value"), stored) }
  }

  func values() async throws {
    let id = UUID()
    try await roundTrip(User(), #"{"addresses":[{"zip":1}],"height":1.5,"name":"Ada"}"#)
    try await roundTrip("a \"b\"", "a \"b\"")
    try await roundTrip(String?.some("a"), "\"a\"")
    try await roundTrip(id, id.uuidString)
    try await roundTrip(true, "1")
    try await roundTrip(UInt64.max)
    try await roundTrip(Double.infinity)
    try await roundTrip([Int](), "[]")
    try await roundTrip([UInt8]([0, 255]))
    try await roundTrip(Data([0, 255]))
    await expectFailure(.undecodable, .done, #""\x00\xff""#) {
      try await client.get("value", as: String.self)
    }
    await expectFailure(.undecodable, .done, "User") {
      try await client.get("value", as: User.self)
    }
    await expectFailure(.invalidArgument, .notDone, "\"u\"", "height") {
      try await client.set("u", json: User(height: .nan))
    }
    expectEqual(try await client.get("u", as: User.self), nil)
    let wrong = #"{"addresses":[{"zip":"x"}],"height":1,"name":""}"#
    try await client.rpush("users", wrong)
    let error = await expectFailure(.undecodable, .done, "\"users\"", "addresses[0].zip") {
      try await client.lpop("users", as: User.self)
    }
    expectEqual(error?.reply?.string, wrong)
    try await client.hset("by-id", id, "{}")
    await expectFailure(.undecodable, .done, "by-id", id.uuidString, "\"name\" is missing") {
      try await client.hgetall("by-id", as: User.self)
    }
    expectEqual("\(try await client.send("HGETALL", "by-id"))", "{\"\(id)\": \"{}\"}")
    expectEqual("\(StoreReply.array([.null, .integer(1), .status("OK")]))", "[null, 1, OK]")
  }

  func hashes() async throws {
    expectEqual(try await client.hgetall("h"), [:])
    expectEqual(try await client.hset("h", "a", 1), true)
    expectEqual(try await client.hset("h", fields: ["a": 2, "b": 3]), 1)
    expectEqual(try await client.hset("h", fields: [:]), 0)
    expectEqual(try await client.hsetnx("h", "a", 9), false)
    expectEqual(try await client.hincrby("h", "b", by: 2), 5)
    expectEqual(try await client.hgetall("h", as: Int.self), ["a": 2, "b": 5])
    expectEqual(try await client.hincrbyfloat("h", "a", by: 0.5), 2.5)
    expectEqual(try await client.hmget("h", fields: ["b", "x"]), ["5", nil])
    expectEqual(try await client.hkeys("h").sorted(), ["a", "b"])
    expectEqual(try await client.hvals("h", as: Double.self).sorted(), [2.5, 5])
    try await client.hset("h", "user", json: User())
    expectEqual(try await client.hget("h", "user", as: User.self), User())
    expectEqual(try await client.hdel("h", "a", "x"), 1)
    expectEqual(try await client.hexists("h", "a"), false)
    expectEqual(try await client.hlen("h"), 2)
    try await client.hset("h", "\u{e9}", 1)
    try await client.hset("h", "e\u{301}", 2)
    await expectFailure(.undecodable, .done, "Unicode") { try await client.hgetall("h") }
    await expectFailure(.server, .notDone, "WRONGTYPE") { try await client.llen("h") }
  }

  func lists() async throws {
    expectEqual(try await client.rpush("{l}", 3, 4, 5), 3)
    expectEqual(try await client.lpush("{l}", elements: [2, 1]), 5)
    expectEqual(try await client.lpush("{l}", elements: []), 5)
    try await client.lset("{l}", -1, 6)
    expectEqual(try await client.linsert("{l}", 5, before: 6), true)
    expectEqual(try await client.linsert("{l}", 7, after: 6), true)
    expectEqual(try await client.linsert("{l}", 0, after: 9), false)
    expectEqual(try await client.lrange("{l}", as: Int.self), [1, 2, 3, 4, 5, 6, 7])
    expectEqual(try await client.lindex("{l}", 1), "2")
    expectEqual(try await client.lpos("{l}", 3), 2)
    expectEqual(try await client.lrem("{l}", 3), 1)
    try await client.ltrim("{l}", 1, -1)
    expectEqual(try await client.lmove("{l}", "{l}2"), "2")
    expectEqual(try await client.rpop("{l}", count: 2), ["7", "6"])
    expectEqual(try await client.rpop("{l}"), "5")
    expectEqual(try await client.lpop("{l}", count: 2), ["4"])
    expectEqual(try await client.lpop("{l}", count: 2), [])
    try await withFreshKeys { tag in
      expectEqual(try await client.blpop(keys: [tag], timeout: .zero)?.element, nil)
      async let popped = client.blpop(keys: [tag, tag + "2"], timeout: nil, as: User.self)
      try await client.lpush(tag + "2", json: User())
      expectEqual(try await popped.map { $0 == (tag + "2", User()) }, true)
      try await client.rpush(tag, "a", "b", "c")
      expectEqual(try await client.brpop(keys: [tag], timeout: hour)?.element, "c")
      expectEqual(try await client.blmove(tag, tag + "2", from: .right, timeout: hour), "b")
    }
  }

  func sets() async throws {
    let keys = ["{s}a", "{s}b"]
    expectEqual(try await client.sadd("{s}a", 1, 2, 3, 9), 4)
    expectEqual(try await client.srem("{s}a", 9, 8), 1)
    expectEqual(try await client.sadd("{s}b", members: [2]), 1)
    expectEqual(try await client.smove("{s}a", "{s}b", member: 3), true)
    expectEqual(try await client.smembers("{s}a", as: Int.self), [1, 2])
    expectEqual(try await client.sismember("{s}a", 1), true)
    expectEqual(try await client.smismember("{s}a", members: [3, 2]), [false, true])
    expectEqual(try await client.sinter(keys: keys), ["2"])
    expectEqual(try await client.sunion(keys: keys), ["1", "2", "3"])
    expectEqual(try await client.sdiff(keys: keys), ["1"])
    expectEqual(try await client.sunionstore("{s}c", keys: keys), 3)
    expectEqual(try await client.sdiffstore("{s}d", keys: keys), 1)
    expectEqual(try await client.sinterstore("{s}e", keys: keys), 1)
    expectEqual(try await client.srandmember("{s}e", count: -2), ["2", "2"])
    expectEqual(try await client.spop("{s}d"), "1")
    expectEqual(try await client.spop("{s}c", count: 2).count, 2)
    expectEqual(try await client.scard("{s}c"), 1)
  }

  func sortedSets() async throws {
    let z = "{z}"
    func flat(_ scored: [(member: String, score: Double)]) -> [String] {
      scored.map { "\($0)=\($1)" }
    }
    expectEqual(try await client.zadd(z, members: [("a", 1), ("b", 2), ("c", .infinity)]), 3)
    expectEqual(try await client.zadd(z, "a", score: 0, condition: .ifGreater), false)
    expectEqual(try await client.zadd(z, "a", score: 0, condition: .ifAbsent), false)
    expectEqual(try await client.zadd(z, "x", score: 0, condition: .ifPresent), false)
    expectEqual(try await client.zadd(z, "a", score: 0, condition: .ifLess), true)
    expectEqual(try await client.zincrby(z, "a", by: 0.5), 0.5)
    expectEqual(try await client.zscore(z, "c"), .infinity)
    expectEqual(try await client.zmscore(z, members: ["x", "b"]), [nil, 2])
    expectEqual(try await client.zrank(z, "a", reversed: true), 2)
    expectEqual(try await client.zrank(z, "x"), nil)
    expectEqual(try await client.zcount(z, min: .exclusive(0.5)), 2)
    expectEqual(try await client.zrange(z, reversed: true), ["c", "b", "a"])
    expectEqual(flat(try await client.zrangeWithScores(z, 0, 1)), ["a=0.5", "b=2.0"])
    expectEqual(try await client.zrangebyscore(z, min: 0.5, max: 2, reversed: true), ["b", "a"])
    expectEqual(flat(try await client.zrangebyscoreWithScores(z, offset: 1, count: 1)), ["b=2.0"])
    expectEqual(
      try await client.zinterstore("{z}0", keys: [z, z], weights: [0, 0], aggregate: .min), 3)
    expectEqual(
      try await client.zrangebylex("{z}0", min: .exclusive("a"), max: .inclusive("b")), ["b"])
    expectEqual(try await client.zunionstore("{z}2", keys: [z, z]), 3)
    expectEqual(flat(try await client.zpopmin("{z}2", count: 2)), ["a=1.0", "b=4.0"])
    expectEqual(flat(try await client.zpopmax(z)), ["c=inf"])
    expectEqual(try await client.zremrangebyscore(z, min: 2, max: .unbounded), 1)
    expectEqual(try await client.zremrangebyrank("{z}0", 0, 1), 2)
    expectEqual(try await client.zrem(z, "a", "x"), 1)
    expectEqual(try await client.zcard(z), 0)
    try await withFreshKeys { key in
      expectEqual(try await client.bzpopmin(keys: [key], timeout: .nanoseconds(1))?.score, nil)
      try await client.zadd(key, members: [("a", 1), ("b", 2), ("c", 3)])
      expectEqual(
        try await client.bzpopmin(keys: [key], timeout: hour).map { $0 == (key, "a", 1) }, true)
      expectEqual(try await client.bzpopmax(keys: [key], timeout: hour)?.member, "c")
    }
  }

  func streams() async throws {
    let ids = (1...4).map { StoreStreamID(milliseconds: $0) }
    for id in ids {
      try await client.xadd("{x}", fields: ["n": id.milliseconds], id: id, trim: .maxLength(3))
    }
    let last = try await client.xadd("{x}", fields: ["user": StoreJSON(User()), "a": "b"])
    expectEqual(
      try await client.xrange("{x}", min: .exclusive(ids[1]), count: 2).map(\.id), [ids[2], ids[3]])
    expectEqual(try await client.xrange("{x}", count: 0).count, 0)
    expectEqual(
      try await client.xrevrange("{x}", max: .inclusive(ids[2])).map { $0["n"] }, ["3", "2"])
    let entry = try #require(try await client.xread("{x}", after: ids[3]).first)
    expectEqual(
      [entry.stream, "\(entry.id)"] + entry.fields.map(\.name), ["{x}", "\(last)", "a", "user"])
    expectEqual(try entry.value("user", as: User.self), User())
    await expectFailure(.undecodable, .done, "{x}", "\(last)", "\"a\"") {
      try entry.value("a", as: Int.self)
    }
    expectEqual(try await client.xread("{x}", after: nil, block: .zero).count, 0)
    async let waited = client.xread(after: ["{x}": last, "{x}2": .zero], block: hour)
    try await client.xadd("{x}2", fields: ["n": 1])
    expectEqual(try await waited.map(\.stream), ["{x}2"])
    expectEqual(try await client.xdel("{x}", ids: [last]), 1)
    expectEqual(try await client.xtrim("{x}", .minID(ids[3])), 2)
    expectEqual(try await client.xlen("{x}"), 1)
  }

  func groups() async throws {
    let ids = (1...3).map { StoreStreamID(milliseconds: $0) }
    try await withFreshKeys { key in
      func read(_ count: Int?, noAck: Bool = false) async throws -> [StoreStreamID] {
        try await client.xreadgroup(
          keys: [key], group: "g", consumer: "a", count: count, noAck: noAck
        ).map(\.id)
      }
      expectEqual(try await client.xgroupCreate(key, group: "g", after: nil), true)
      expectEqual(try await client.xgroupCreate(key, group: "g", after: .zero), false)
      expectEqual(try await read(nil), [])
      for id in ids { try await client.xadd(key, fields: ["n": 1], id: id) }
      expectEqual(try await read(2), [ids[0], ids[1]])
      expectEqual(
        try await client.xreadgroup(keys: [key], group: "g", consumer: "a", block: hour).map(\.id),
        [ids[2]])
      expectEqual(try await client.xack(key, group: "g", ids: [ids[0]]), 1)
      try await client.xdel(key, ids: [ids[1]])
      let again = try await client.xreadgroup(key, group: "g", consumer: "a", pendingAfter: .zero)
      expectEqual(again.map(\.fields.count), [0, 1])
      expectEqual(
        try await client.xclaim(key, group: "g", consumer: "b", minIdle: hour, ids: [ids[2]]).count,
        0)
      let claimed = try await client.xautoclaim(key, group: "g", consumer: "b", minIdle: .zero)
      expectEqual([claimed.entries.map(\.id), claimed.deleted], [[ids[2]], [ids[1]]])
      expectEqual(claimed.next, nil)
      expectEqual(
        try await client.xclaim(key, group: "g", consumer: "c", minIdle: .zero, ids: ids).count, 1)
      let pending = try await client.xpending(
        key, group: "g", consumer: "c", minIdle: .zero, count: 9)
      expectEqual(pending.map { "\($0.id) \($0.consumer) \($0.deliveries)" }, ["3-0 c 4"])
      expectEqual(try await client.xgroupDelConsumer(key, group: "g", consumer: "c"), 1)
      try await client.xgroupSetID(key, group: "g", after: .zero)
      expectEqual(try await read(1, noAck: true), [ids[0]])
      expectEqual(try await client.xpending(key, group: "g", count: 9), [])
      expectEqual(try await client.xgroupDestroy(key, group: "g"), true)
    }
  }

  func scripts() async throws {
    #if Scripts
      let script = StoreScript("return redis.call('INCRBY', KEYS[1], ARGV[1])")
      try await withFreshKeys { key in
        for round in 1...4 {
          if round == 3 { try await client.send("SCRIPT", "FLUSH") }
          expectEqual(
            try await client.evalsha(script, keys: [key], arguments: [2]).integer, round * 2)
        }
        expectEqual(try await client.eval("return ARGV[1]", arguments: [true]).string, "1")
      }
    #endif
  }

  func scans(failover: () async -> Void) async throws {
    let names = (0..<300).map { "item:\($0)" }
    let values = Dictionary(uniqueKeysWithValues: names.map { ($0, 7) })
    try await client.mset(values)
    try await client.hset("big-hash", fields: values)
    try await client.sadd("big-set", members: names)
    try await client.zadd("big-zset", members: names.map { ($0, 7) })
    var found = [Set<String>](repeating: [], count: 5)
    for try await (field, value) in client.hscan("big-hash", count: 50, as: Int.self)
    where value == 7 {
      found[0].insert(field)
    }
    for try await member in client.sscan("big-set", count: 50) { found[1].insert(member) }
    for try await (member, score) in client.zscan("big-zset", count: 50) where score == 7 {
      found[2].insert(member)
    }
    for try await key in client.scan(matching: "item:*", count: 20) {
      if found[3].insert(key).inserted, found[3].count == 100 { await failover() }
    }
    for try await key in client.scan(matching: "big-*", keyType: "set") { found[4].insert(key) }
    expectEqual(found, [Set<String>](repeating: Set(names), count: 4) + [["big-set"]])
  }
}
