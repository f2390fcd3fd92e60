import CycladesStateMachine
import CycladesRing
import Testing

@testable import CycladesStore

@Suite("Transactions, memory and waiting")
struct TransactionTests {
  /// The versions of keys, as WATCH learns them.
  func versions(_ call: Harness, _ keys: String...) -> [Int64] {
    var reply = Reply()
    let query = PackedCommand.watch(keys.map { Array($0.utf8) })
    call.shard.apply(
      query.rawSpan, ApplyContext(group: 0, slot: 0, time: call.time), reply: &reply)
    return Node(parsing: reply.bytes)!.leaves.map { Int64(String(decoding: $0, as: UTF8.self))! }
  }

  func execute(
    _ call: Harness, watching key: String, _ version: Int64, _ lines: String...
  ) -> String {
    let reply = call.transaction(
      lines.map { bytes($0) }, watching: [(Array(key.utf8), version)])
    return String(decoding: reply, as: UTF8.self)
  }

  @Test(
    "a transaction is carried out if what it watches is as it was",
    arguments: [
      "SET k v", "SET k w", "DEL k", "EXPIRE k 100", "PERSIST k", "RPUSH l x", "LPOP l",
      "RPOPLPUSH l l", "LSET l 0 z", "HSET h f 2", "HDEL h f", "SADD s b", "ZADD z 2 m", "ZREM z m",
      "SET other x", "GET k", "FLUSHALL", "COPY k k2", "RENAME k k2",
    ])
  func watch(change: String) {
    for key in ["k", "l", "h", "s", "z", "none"] {
      let call = Harness()
      for line in [
        "SET k v PX 50", "RPUSH l a b c", "HSET h f 1", "SADD s a", "ZADD z 1 m",
      ] { _ = call.run(bytes(line)) }
      let version = versions(call, key)[0]
      #expect(execute(call, watching: key, version, "STRLEN x") == "*1\r\n:0\r\n")
      let before = Dump(call)
      _ = call.run(bytes(change))
      let name = Array(key.utf8)
      let isSame = Dump(call).entries[name] == before.entries[name]
      let reply = execute(call, watching: key, version, "SET done yes")
      #expect(reply == (isSame ? "*1\r\n+OK\r\n" : "*-1\r\n"), "\(key) after \(change)")
      #expect((call("EXISTS", "done") == ":1\r\n") == isSame)
    }
  }

  @Test("a transaction does not go through the same data for minutes")
  func endlessWork() {
    let call = Harness(clusterVersion: .v2)
    _ = call("SETRANGE", "b", "50000000", "x")
    let before = call.shard.digest
    let counts = [[[UInt8]]](repeating: bytes("BITCOUNT b"), count: 2000)
    var reply = String(decoding: call.transaction([bytes("SET k v")] + counts), as: UTF8.self)
    #expect(reply.hasPrefix("-EXECABORT Transaction discarded: its commands would scan"))
    let claims = (0..<30).map { bytes("SETRANGE big\($0) 500000000 x") }
    reply = String(decoding: call.transaction(claims), as: UTF8.self)
    #expect(reply.hasPrefix("-EXECABORT") && call.shard.digest == before)
    // Nobody could tell before how long this one is; what costs nothing is carried out all the same.
    let late = [[[UInt8]]](repeating: bytes("PFCOUNT c"), count: 30)
    reply = String(
      decoding: call.transaction([bytes("RENAME b c")] + late + [bytes("SET k v")]), as: UTF8.self)
    #expect(reply.hasPrefix("*32\r\n+OK\r\n-WRONGTYPE") && reply.contains("-ERR the commands of"))
    #expect(reply.hasSuffix("+OK\r\n") && call("GET", "k") == "$1\r\nv\r\n")
    // What no value can have is refused, not counted.
    let absurd = "SETRANGE k \(Int64.max) x"
    reply = String(
      decoding: call.transaction([bytes(absurd), bytes(absurd), bytes("SET k v")]), as: UTF8.self)
    #expect(reply.hasPrefix("*3\r\n-ERR string exceeds") && reply.hasSuffix("+OK\r\n"))
  }

  /// A list, a sorted set, a set, a stream and a string of 20 MB each, with few bytes in front.
  private func largeValues() -> Harness {
    let harness = Harness()
    let long = String(repeating: "x", count: 1 << 20)
    for number in 1...400 { _ = harness.run(bytes("XADD x \(number) f v")) }
    for number in 1...20 {
      for command in ["RPUSH l", "ZADD z \(number + 100)", "SADD s", "XADD x \(number + 1000) f"] {
        _ = harness.run(bytes(command) + [Array("\(long)\(number)".utf8)])
      }
    }
    for number in 1...400 {
      for command in ["LPUSH l", "ZADD z \(number % 5)", "SADD s"] {
        _ = harness.run(bytes("\(command) \(number)"))
      }
    }
    for line in ["SADD few 1 2 a", "SETRANGE b 20000000 x", "XGROUP CREATE x g 0"] {
      _ = harness.run(bytes(line))
    }
    return harness
  }

  @Test("a command counts for what it goes through, and not for all that its keys hold")
  func costs() {
    let harness = largeValues()
    for line in [
      "LTRIM l 0 999", "LMPOP 1 l LEFT", "LMOVE l l LEFT LEFT", "LRANGE l 0 3", "BLPOP l 0",
      "ZREMRANGEBYRANK z 0 0", "ZREMRANGEBYSCORE z (5 (6", "ZREMRANGEBYLEX z [x [x",
      "ZMPOP 1 z MIN",
      "ZRANDMEMBER z", "SRANDMEMBER s 2", "GEOADD z 13.4 38.1 a", "GEOPOS z 1", "GEODIST z 1 2",
      "GEOHASH z 1", "BITFIELD b INCRBY u8 160000000 1", "SETBIT b 160000000 1",
      "SETRANGE b 20000000 x", "XTRIM x MAXLEN 50", "XREAD COUNT 1 STREAMS x 99",
      "XREADGROUP GROUP g c COUNT 1 STREAMS x >", "OBJECT ENCODING b", "SET b a", "SETEX b 9 a",
      "DEL b l", "UNLINK l", "XGROUP DESTROY x g", "FLUSHDB",
    ] { #expect(harness.cost(line) == 0, "\(line)") }
    for line in [
      "ZRANGESTORE top z 0 3", "ZSCAN z 0 COUNT 1", "SSCAN s 0 COUNT 3", "SINTER s few",
      "SINTERCARD 2 s few", "SINTERSTORE s few s", "SDIFF few s", "SUNIONSTORE s few",
      "COPY few l REPLACE", "BITCOUNT b 0 9", "BITPOS b 1 -1", "XPENDING x g", "XINFO GROUPS x",
      "GEOSEARCH z FROMLONLAT 13 38 BYRADIUS 1 km", "RANDOMKEY", "LREM few 0 x",
    ] { #expect(harness.cost(line) < 1 << 20, "\(line)") }
    for line in [
      "SDIFF s few s", "SUNION s few", "SSCAN s 0 COUNT 9999", "COPY l few", "DUMP z",
      "ZRANGESTORE top z 0 -1", "BITOP NOT c b", "XINFO STREAM x FULL", "SORT l ALPHA",
      "SETRANGE b 90000000 x",
    ] { #expect(harness.cost(line) > 15 << 20, "\(line)") }
  }

  @Test("to make collections of many short items counts by how many there are")
  func manyItems() {
    let harness = Harness()
    _ = harness.run(bytes(["SADD", "s"] + (0..<10_000).map { "\($0)" }))
    _ = harness.run(bytes(["ZADD", "z"] + (0..<10_000).flatMap { ["1", "\($0)"] }))
    for line in [
      "SUNIONSTORE d s", "SINTERSTORE d s s", "SDIFFSTORE d s x", "SORT s",
    ] { #expect(harness.cost(line) > 3_000_000, "\(line)") }
    for line in ["ZUNIONSTORE d 1 z", "ZINTERSTORE d 1 z", "ZRANGESTORE d z 0 -1"] {
      #expect(harness.cost(line) > 5_000_000, "\(line)")
    }
    for line in ["SINTERCARD 2 s s", "SUNION s", "COPY s d"] {
      #expect(harness.cost(line) < 3_000_000, "\(line)")
    }
    let unions = [[[UInt8]]](repeating: bytes("ZUNIONSTORE d 1 z"), count: 300)
    #expect(text(harness.transaction(unions)).hasPrefix("-EXECABORT"))
  }

  @Test("scripts that do much are all carried out, or it is known before")
  func longScripts() {
    let script = bytes(["EVAL", "for i = 1, 5e5 do local x = i end return 1", "0"])
    let call = Harness()
    call.shard.shard.scripts.limits = ScriptLimits()
    let reply = text(call.transaction([[[UInt8]]](repeating: script, count: 100)))
    #expect(reply.hasPrefix("*100") && !reply.contains("-ERR"))
  }

  @Test(
    "short work on a large value may be done as often as one likes, in transactions and scripts")
  func manyCommands() {
    let harness = largeValues()
    for line in [
      "LMPOP 1 l LEFT", "ZREMRANGEBYRANK z 0 0", "BITFIELD b INCRBY u8 160000000 1",
      "XREADGROUP GROUP g c COUNT 1 STREAMS x >", "EVAL return(redis.call('zcard','z')) 1 z",
    ] {
      let reply = text(harness.transaction([[[UInt8]]](repeating: bytes(line), count: 100)))
      #expect(reply.hasPrefix("*100") && !reply.contains("-ERR"), "\(reply.prefix(200))")
      if line.hasPrefix("EVAL") { continue }
      let script = "for i = 1, 50 do redis.pcall(unpack(ARGV)) end return 'done'"
      let answer = text(harness.run(bytes(["EVAL", script, "0"]) + bytes(line)))
      #expect(answer == "$4\\r\\ndone\\r\\n")
    }
    #expect(harness("LLEN", "l") == ":270\r\n" && harness("ZCARD", "z") == ":270\r\n")
  }

  @Test("to look for idle entries counts by how many are looked at")
  func idleEntries() {
    let call = Harness()
    for number in 1...2000 { _ = call("XADD", "s", "\(number)", "f", "v") }
    _ = call("XGROUP", "CREATE", "s", "g", "0")
    _ = call("XREADGROUP", "GROUP", "g", "c", "STREAMS", "s", ">")
    #expect(call.cost("XAUTOCLAIM s g c 5 0 COUNT 1000000") > 100_000)
    #expect(call.cost("XAUTOCLAIM s g c 5 0 COUNT 10 JUSTID") < 20_000)
    #expect(call.cost("XAUTOCLAIM s none c 5 0") == 0)
  }

  @Test(arguments: [ClusterVersion.v6, .v7]) func watchUnchangedBit(version: ClusterVersion) {
    let call = Harness(clusterVersion: version)
    _ = call("SETBIT", "k", "3", "1")
    let before = versions(call, "k")
    _ = call("SETBIT", "k", "3", "1")
    #expect((versions(call, "k") == before) == (version == .v7))
    _ = call("SETBIT", "k", "8", "0")
    #expect(versions(call, "k") != before)
  }

  @Test("a key that ends is not as it was")
  func watchExpiry() {
    let call = Harness()
    _ = call("SET", "k", "v", "PX", "50")
    let version = versions(call, "k")[0]
    call.time += 50
    #expect(execute(call, watching: "k", version, "SET k w") == "*-1\r\n")
  }

  @Test(
    "a key that was changed and changed back is not as it was",
    arguments: [
      ["INCR n", "DECR n"], ["SET n 5"], ["DEL n", "SET n 5"], ["LPOP l", "LPUSH l a"],
      ["HSET h f 2", "HSET h f 1"], ["SET none x", "DEL none"], ["PEXPIRE n 500", "PERSIST n"],
      ["SETRANGE n 0 5"], ["RENAME n m", "RENAME m n"], ["COPY n c", "COPY c n REPLACE"],
    ])
  func watchUndone(changes: [String]) throws {
    for isRestored in [false, true] {
      var call = Harness()
      for line in ["SET n 5", "LPUSH l b a", "HSET h f 1"] { _ = call.run(bytes(line)) }
      let keys = ["n", "l", "h", "none"]
      let before = keys.map { versions(call, $0)[0] }
      // Watching changes nothing, nor does what changes nothing.
      for line in ["SETNX n 6", "HSET h f 1", "LREM l 0 x", "PERSIST n", "SADD other x"] {
        _ = call.run(bytes(line))
      }
      #expect(keys.map { versions(call, $0)[0] } == before)
      for line in changes { _ = call.run(bytes(line)) }
      if isRestored { call = try restored(call) }
      for (key, version) in zip(keys, before) {
        let isChanged = changes[0].split(separator: " ")[1] == key
        let reply = execute(call, watching: key, version, "STRLEN x")
        #expect(reply == (isChanged ? "*-1\r\n" : "*1\r\n:0\r\n"), "\(key), \(isRestored)")
      }
    }
  }

  /// A replica that began with a snapshot.
  private func restored(_ call: Harness) throws -> Harness {
    let copy = Harness()
    copy.time = call.time
    var (source, part) = (call.shard.snapshot(), Reply())
    while source.next(into: &part, byteCountTarget: 1000) {
      try copy.shard.restore(part.bytes.rawSpan)
      part.removeAll()
    }
    return copy
  }

  @Test(
    "a replica that begins with a snapshot counts changes as the others do, though nothing is watched"
  )
  func watchedBefore() throws {
    let parent = Harness()
    _ = versions(parent, "a", "b")
    // A shard that was split off, to which neither key went, goes on with the count.
    var part = Reply()
    parent.shard.shard.table.watched.encode(from: KeySlot.count, into: &part)
    let bytes = part.bytes
    var reader = ByteReader(bytes.rawSpan)
    let call = Harness()
    call.shard.shard.table.watched = try WatchedKeys(&reader)
    let copy = try restored(call)
    #expect(versions(copy, "k") == versions(call, "k"))
  }

  @Test("nobody rests on a key for ever that a client watched and left")
  func watchEnds() {
    let call = Harness()
    let version = versions(call, "k")[0]
    call.time += 599_999
    #expect(execute(call, watching: "k", version, "STRLEN x") == "*1\r\n:0\r\n")
    call.time += 1
    #expect(execute(call, watching: "k", version, "STRLEN x") == "*-1\r\n")
  }

  @Test("a name that is longer than what all watched keys may have is refused")
  func longWatch() {
    let call = Harness()
    var reply = Reply()
    call.shard.apply(
      PackedCommand.watch([[UInt8](repeating: 1, count: 9 << 20)]).rawSpan,
      ApplyContext(group: 0, slot: 0, time: call.time), reply: &reply)
    #expect(text(reply.bytes).hasPrefix("-ERR too many keys"))
  }

  @Test("a command that fails leaves the others standing, and a malformed entry changes nothing")
  func failures() {
    let call = Harness()
    let reply = call.transaction(["SET a 1", "LPUSH a x", "INCR a"].map { bytes($0) })
    #expect(
      String(decoding: reply, as: UTF8.self)
        == """
        *3\r\n+OK\r\n-WRONGTYPE Operation against a key holding the wrong kind of value\r\n:2\r\n
        """.replacing("\n", with: "\n"))
    let digest = call.shard.digest
    let inner = PackedCommand.pack(code: 16, [[97], [98]], .v2)
    for words in [
      [], [[]], [Array("x".utf8)], [Array("-1".utf8)], [Array("9".utf8)],
      [Array("0".utf8), inner, Array(inner.dropLast())], [Array("0".utf8), inner, []],
      [Array("0".utf8), inner, PackedCommand.pack(code: PackedCommand.transactionCode, [], .v2)],
      [Array("0".utf8), inner, PackedCommand.pack(code: 4, [], .v2)],
    ] as [[[UInt8]]] {
      var reply = Reply()
      let packed = PackedCommand.pack(code: PackedCommand.transactionCode, words, .v2)
      call.shard.apply(
        packed.rawSpan, ApplyContext(group: 0, slot: 1, time: call.time), reply: &reply)
      #expect(String(decoding: reply.bytes, as: UTF8.self) == "-ERR malformed transaction\r\n")
      #expect(call.shard.digest == digest)
    }
  }

  @Test(
    "a transaction over all keys is refused by a shard that some have left",
    arguments: [ClusterVersion.v4, .v5])
  func allKeysAfterSplit(version: ClusterVersion) {
    func isRefused(_ reply: [UInt8]) -> Bool {
      version == .v4 ? text(reply).hasPrefix("-TRYAGAIN") : DeferredCommand(reply.rawSpan) != nil
    }
    let call = Harness(clusterVersion: version)
    _ = (call("SET", "a", "1"), call("SET", "b", "1"))
    var reply = Reply()
    let steps: [PackedCommand.Move] = [
      .leave(firstSlot: 8192, isWhole: true), .freeze(firstSlot: 8192, attempt: 1),
    ]
    for step in steps {
      let context = ApplyContext(group: 0, slot: call.slot, time: call.time)
      call.shard.apply(PackedCommand.move(step).rawSpan, context, reply: &reply)
    }
    #expect(String(decoding: reply.bytes, as: UTF8.self) == "*2\r\n:1\r\n:0\r\n*1\r\n:1\r\n")
    let digest = call.shard.digest
    // The first key has left, the second has not.
    for key in ["a", "b"] {
      let reply = call.transaction([bytes("FLUSHALL"), bytes("SET \(key) 2")])
      #expect(isRefused(reply))
    }
    #expect(isRefused(call.transaction([bytes("SCAN 0")])))
    #expect(call.shard.digest == digest)
  }

  @Test("above the memory limit what may need more is refused, alike on all replicas")
  func memoryLimit() {
    let call = Harness(memoryBytesMax: 20_000)
    let refusal = "-OOM command not allowed when used memory > 'maxmemory'.\r\n"
    var refusedAt: Int?
    for i in 0..<300 {
      let reply = call("SET", "key\(i)", String(repeating: "v", count: 100))
      if reply == refusal { refusedAt = refusedAt ?? i } else { #expect(refusedAt == nil) }
    }
    #expect((80..<140).contains(refusedAt ?? 0))
    #expect(call("RPUSH", "list", "x") == refusal)
    #expect(call("GET", "key0").hasPrefix("$100"))
    let before = call.shard.digest
    let execution = call.transaction(["DEL key0", "SET a b"].map { bytes($0) })
    #expect(String(decoding: execution, as: UTF8.self).hasPrefix("-EXECABORT"))
    #expect(call.shard.digest == before)
    for i in 0..<10 { #expect(call("DEL", "key\(i)") == ":1\r\n") }
    #expect(call("SET", "a", "b") == "+OK\r\n")
  }

  @Test("keys that are waited for are announced when there may be something, or nothing any more")
  func ready() {
    let call = Harness()
    call.shard.await(Array("l".utf8))
    call.shard.await(Array("z".utf8))
    func ready(_ lines: String...) -> [String] {
      for line in lines { _ = call.run(bytes(line)) }
      return call.shard.takeReady().map { String(decoding: $0, as: UTF8.self) }
    }
    #expect(ready("RPUSH other x", "DEL l", "LPUSHX l x", "GET l") == [])
    #expect(ready("SET l x") == ["l"])
    #expect(ready("DEL l") == ["l"])
    #expect(ready("RPUSH l x", "RPUSH l y", "ZADD z 1 m") == ["l", "z"])
    #expect(ready("RPOPLPUSH other l") == ["l"])
    #expect(ready("DEL l", "RPUSH m x", "RENAME m l") == ["l"])
    #expect(ready("ZUNIONSTORE z 1 z", "ZADD z XX 1 nobody") == ["z"])
    call.shard.forget(Array("l".utf8))
    #expect(ready("RPUSH l x") == [])
  }
}

@Suite("A scan of the whole keyspace")
struct KeyspaceScanTests {
  @Test(
    "goes on where it was after shards were split", arguments: [(4, 16), (8, 8)])
  func resharding(before: Int, after: Int) {
    let maps = [before, after].map { SlotTable(foundingCount: $0) }
    let keys = (0..<2_000).map { Array("key\($0)".utf8) }
    let sets = maps.map { map in
      let shards = map.shards.map { _ in StoreShard(seed: 7) }
      for key in keys {
        let set = PackedCommand.pack(code: 16, [key, [49]], .v2)
        var reply = Reply()
        shards[map.shard(of: key.rawSpan)].apply(
          set.rawSpan, ApplyContext(group: 0, slot: 0, time: 1), reply: &reply)
      }
      return shards
    }
    let parser = RequestParser()
    for stop in [0, 3, 17, 60] {
      var (cursor, steps) = ("0", 0)
      var seen: Set<[UInt8]> = []
      repeat {
        let version = steps < stop ? 0 : 1
        let bytes = request("SCAN", cursor, "COUNT", "20")
        let span = bytes.rawSpan
        _ = parser.parse(span)
        let scan = Command.all.first { $0.name == "scan" }!
        guard
          case .packed(let shard, let packed) = maps[version].route(
            scan, parser.arguments(of: span), .v2)
        else { fatalError("a scan goes to a shard") }
        var reply = Reply()
        sets[version][shard].read(
          packed.rawSpan, ApplyContext(group: 0, slot: 0, time: 1), reply: &reply)
        let leaves = Node(parsing: reply.bytes)!.leaves
        cursor = String(decoding: leaves[0], as: UTF8.self)
        #expect(UInt64(cursor)! < 1 << 53)
        seen.formUnion(leaves.dropFirst())
        steps += 1
      } while cursor != "0" && steps < 10_000
      #expect(seen == Set(keys))
    }
  }
}
