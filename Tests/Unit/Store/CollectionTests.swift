import CycladesStateMachine
import Testing

@testable import CycladesStore

@Suite("Collections")
struct CollectionTests {
  /// How long a command takes, which must be far from what would halt a shard.
  func time(_ call: Harness, _ words: [String], _ expected: String) -> Duration {
    let start = CPUClock.now
    let reply = String(decoding: call.run(words.map { Array($0.utf8) }), as: UTF8.self)
    #expect(reply.hasPrefix(expected), "\(words[0]): \(reply.prefix(60))")
    return CPUClock.now - start
  }

  private let members = (0..<1_000).map { "m\($0)" }

  @Test(
    "keys that are missing or repeated cost a combination no look at every member",
    arguments: [false, true])
  func idleKeys(isRepeated: Bool) {
    let call = Harness()
    _ = call.run(bytes(["SADD", "big"] + members))
    let idle = (0..<20_000).map { isRepeated ? "big" : "none\($0)" }
    let count = "\(idle.count + 1)"
    for words in [
      ["SUNIONSTORE", "d"] + idle + ["big"], ["SUNION"] + idle + ["big"],
      ["SINTERCARD", count] + idle + ["big"],
    ] {
      let isEmpty = words[0] == "SINTERCARD" && !isRepeated
      let reply = words[0] == "SUNION" ? "*1000" : isEmpty ? ":0" : ":1000"
      #expect(time(call, words, reply) < .seconds(5), "\(words[0])")
    }
    for words in [["SDIFFSTORE", "d", "big"] + idle, ["ZDIFFSTORE", "d", count, "big"] + idle] {
      #expect(time(call, words, isRepeated ? ":0" : ":1000") < .seconds(5), "\(words[0])")
    }
    guard !isRepeated else { return }
    #expect(time(call, ["ZUNIONSTORE", "d", count] + idle + ["big"], ":1000") < .seconds(5))
  }

  @Test("what many collections have is looked up in one, not in each")
  func manyKeys() {
    let call = Harness()
    var keys: [String] = []
    for number in 0..<400 {
      keys.append("s\(number)")
      _ = call.run(bytes(["SADD", keys[number]] + (0..<200).map { "m\(number * 100 + $0)" }))
    }
    #expect(time(call, ["SUNIONSTORE", "d"] + keys, ":40100") < .seconds(5))
    #expect(time(call, ["ZUNIONSTORE", "z", "400"] + keys, ":40100") < .seconds(5))
    // The first and the last hundred are in one set, all others in two.
    #expect(call("ZCOUNT", "z", "1", "1") == ":200\r\n")
    #expect(call("ZCOUNT", "z", "2", "2") == ":39900\r\n")
    #expect(time(call, ["SDIFFSTORE", "r", "d"] + keys.dropLast(), ":100") < .seconds(5))
    #expect(call("SISMEMBER", "r", "m40099") == ":1\r\n")
    #expect(time(call, ["ZDIFFSTORE", "r", "400", "z"] + keys.dropFirst(), ":100") < .seconds(5))
    #expect(call("ZSCORE", "r", "m99") == "$1\r\n1\r\n")
  }

  @Test("values that grow in a hash do not stay together")
  func growingValues() {
    let (grown, whole) = (Harness(), Harness())
    let fields = (0..<100).map { "f\($0)" }
    for field in fields { _ = grown("HSET", "h", field, "") }
    for field in fields {
      let value = String(repeating: field, count: 700)
      #expect(grown("HSET", "h", field, value) == ":0\r\n")
      #expect(whole("HSET", "h", field, value) == ":1\r\n")
    }
    #expect(grown.shard.digest == whole.shard.digest)
    #expect(grown.shard.usedBytes == whole.shard.usedBytes)
    func expectShortRuns(in table: borrowing Table) {
      let name = Array("h".utf8)
      guard let entry = table.find(name.rawSpan) else {
        Issue.record("there is no hash")
        return
      }
      let hash = Collection(entry)
      var rank = 0
      while rank < hash.count {
        let run = hash.run(from: rank, byteCount: .max)
        #expect(run.bytes.byteCount < 10_000)
        rank += run.count
      }
    }
    for call in [grown, whole] { expectShortRuns(in: call.shard.shard.table) }
  }

  @Test("elements near the first one of a long list come and go without a look at all others")
  func elementsNearTheFirst() {
    let (call, other) = (Harness(), Harness())
    let elements = (0..<100_000).map { "\($0)" }
    for harness in [call, other] { _ = harness.run(bytes(["RPUSH", "l"] + elements)) }
    let start = CPUClock.now
    for number in 0..<200 {
      #expect(call("LINSERT", "l", "BEFORE", "\(number)", "x\(number)") == ":100001\r\n")
      #expect(call("LREM", "l", "1", "\(number)") == ":1\r\n")
    }
    #expect(CPUClock.now - start < .seconds(1))
    for number in 0..<200 { _ = other("LSET", "l", "\(number)", "x\(number)") }
    #expect(call.shard.digest == other.shard.digest)
  }

  /// What was large once says so for good, in OBJECT ENCODING and in digests.
  func makeLarge(_ harness: Harness) {
    #expect(harness("ZADD", "c", "1", long) == ":1\r\n")
  }

  var long: String { String(repeating: "l", count: 100) }

  @Test(
    "what is left when most of a collection was popped is whole", arguments: [1, 40, 970, 1000])
  func mostIsPopped(count: Int) {
    for (fill, pop, read) in [
      ("SADD", "SPOP", "SMEMBERS c"), ("ZADD", "ZPOPMAX", "ZRANGE c 0 -1"),
      ("RPUSH", "RPOP", "LRANGE c 0 -1"),
    ] {
      let (call, other) = (Harness(), Harness())
      let items = members.flatMap { fill == "ZADD" ? ["1", $0] : [$0] }
      _ = call.run(bytes([fill, "c"] + items))
      _ = call.run(bytes([pop, "c", "\(count)"]))
      let rest = Node(parsing: call.run(bytes(read)))!.leaves
      #expect(rest.count == members.count - count, "\(pop)")
      if rest.isEmpty {
        #expect(call("EXISTS", "c") == ":0\r\n")
      } else {
        let one = [Array("1".utf8)]
        if fill == "ZADD" { makeLarge(other) }
        _ = other.run(bytes([fill, "c"]) + rest.flatMap { fill == "ZADD" ? one + [$0] : [$0] })
        if fill == "ZADD" { #expect(other("ZREM", "c", long) == ":1\r\n") }
      }
      #expect(call.shard.digest == other.shard.digest, "\(pop)")
    }
  }

  @Test("an element in the middle of a long list is replaced without a look at all others")
  func replacedElement() {
    let call = Harness()
    let elements = (0..<100_000).map { "\($0)" }
    _ = call.run(bytes(["RPUSH", "l"] + elements))
    let start = CPUClock.now
    for number in 0..<300 { _ = call("LSET", "l", "\(number * 300)", "x\(number)") }
    #expect(CPUClock.now - start < .seconds(1))
    let other = Harness()
    let expected = elements.enumerated().map { index, element in
      index % 300 == 0 && index < 90_000 ? "x\(index / 300)" : element
    }
    _ = other.run(bytes(["RPUSH", "l"] + expected))
    #expect(call.shard.digest == other.shard.digest)
    #expect(call.shard.usedBytes == other.shard.usedBytes)
  }
}

@Suite("What a reply has no room for")
struct OverfullReplyTests {
  @Test(
    "is not taken",
    arguments: [
      "LPOP l 1500", "RPOP l 1500", "LMPOP 1 l LEFT COUNT 1500", "SPOP s 1500",
      "ZPOPMIN z 1500", "ZPOPMAX z 1500", "ZMPOP 1 z MIN COUNT 1500",
      "XREADGROUP GROUP g c NOACK STREAMS x >", "XREADGROUP GROUP g c STREAMS x >",
    ])
  func pops(line: String) {
    let call = Harness(valueBytesMax: 1000)
    let text = String(repeating: "x", count: 900)
    let members = (0..<1500).map { "\($0)\(text)" }
    if line.hasPrefix("X") {
      for number in 1...1200 { _ = call("XADD", "x", "\(number)", "f", text) }
      _ = call("XGROUP", "CREATE", "x", "g", "0")
      _ = call("XGROUP", "CREATECONSUMER", "x", "g", "c")
    } else {
      _ = call.run(bytes(["RPUSH", "l"] + members))
      _ = call.run(bytes(["SADD", "s"] + members))
      _ = call.run(bytes(["ZADD", "z"] + members.flatMap { ["1", $0] }))
    }
    let digest = call.shard.digest
    #expect(String(decoding: call.run(bytes(line)), as: UTF8.self).hasPrefix("-ERR the reply is"))
    #expect(call.shard.digest == digest)
  }

  @Test(
    "waits for the next call where the others have some",
    arguments: [
      "XREADGROUP GROUP g c STREAMS x y > >", "XREADGROUP GROUP g c NOACK STREAMS x y > >",
      "XCLAIM x h c 0 \((1...1200).map { "\($0)-0" }.joined(separator: " "))",
      "XAUTOCLAIM x h c 0 0 COUNT 1500",
    ])
  func streams(line: String) throws {
    let call = Harness(valueBytesMax: 1000)
    let text = String(repeating: "x", count: 900)
    for number in 1...1200 {
      _ = call("XADD", "x", "\(number)", "f", text)
      if number <= 600 { _ = call("XADD", "y", "\(number)", "f", text) }
    }
    _ = call("XGROUP", "CREATE", "x", "g", "500-0")
    _ = call("XGROUP", "CREATE", "y", "g", "0")
    _ = call("XGROUP", "CREATE", "x", "h", "0")
    for _ in 0..<2 {
      _ = call("XREADGROUP", "GROUP", "h", "d", "COUNT", "600", "STREAMS", "x", ">")
    }
    func texts() throws -> Int {
      let reply = try #require(Node(parsing: call.run(bytes(line))))
      return reply.leaves.count { $0 == Array(text.utf8) }
    }
    if line.hasPrefix("XREADGROUP") {
      #expect(try [texts(), texts()] == [700, 600])
    } else {
      let count = try texts()
      #expect((1000..<1200).contains(count))
      #expect(call("XPENDING", "x", "h", "-", "+", "1500", "c").hasPrefix("*\(count)\r\n"))
      #expect(call("XPENDING", "x", "h", "-", "+", "1500", "d").hasPrefix("*\(1200 - count)\r\n"))
    }
  }

  @Test("is refused to a command of a transaction, and not to the others")
  func transactions() {
    let call = Harness(valueBytesMax: 1 << 20)
    _ = call("SETRANGE", "k", "1000000", "x")
    _ = call("RPUSH", "l", "a", "b")
    _ = call("SET", "n", "1")
    let lines = ["LPOP l", "GET k", "GET k", "GETDEL k", "SET m v", "INCR n", "LPOP l"]
    let reply = Node(parsing: call.transaction(lines.map { bytes($0) }))
    let answers = (reply?.leaves ?? []).map { String(decoding: $0.prefix(16), as: UTF8.self) }
    #expect(answers.count == 7 && answers[0] == "a")
    #expect(answers.dropFirst(3) == ["ERR the reply is", "OK", "2", "b"])
    #expect(call("STRLEN", "k") == ":1000001\r\n")
  }

  @Test(
    "is not taken by scripts either", .enabled(if: Script.isSupported),
    arguments: [["GETDEL", "k"], ["GETSET", "k", "v"], ["SET", "k", "v", "GET"]])
  func strings(words: [String]) {
    let call = Harness()
    _ = call("SETRANGE", "k", "70000000", "x")
    let script = "return redis.call('\(words.joined(separator: "', '"))')"
    #expect(call("EVAL", script, "1", "k").hasPrefix("-ERR the reply is longer than a script"))
    #expect(call("STRLEN", "k") == ":70000001\r\n")
  }
}

@Suite("What is drawn at random")
struct RandomDrawTests {
  private func filled() -> Harness {
    let call = Harness()
    let numbers = (0..<1_000).map { "\($0)" }
    _ = call.run(bytes(["SADD", "s"] + numbers))
    _ = call.run(bytes(["HSET", "h"] + numbers.flatMap { [$0, $0] }))
    _ = call.run(bytes(["ZADD", "z"] + numbers.flatMap { [$0, $0] }))
    return call
  }

  @Test(
    "commands of one moment draw anew",
    arguments: ["SRANDMEMBER s", "HRANDFIELD h", "ZRANDMEMBER z", "SRANDMEMBER s 1"])
  func draws(line: String) {
    let call = filled()
    var drawn: Set<[UInt8]> = []
    for _ in 0..<50 {
      call.slot = 9
      drawn.insert(call.run(bytes(line)))
    }
    #expect(drawn.count > 30)
    let reply = Node(parsing: call.transaction([[[UInt8]]](repeating: bytes(line), count: 50)))
    #expect(Set(reply?.leaves ?? []).count > 30)
  }

  @Test("replicas draw the same in the log, whatever they were asked besides")
  func replicasAgree() {
    let (a, b) = (filled(), filled())
    let draw = [bytes("SRANDMEMBER s"), bytes("SPOP s"), bytes("HRANDFIELD h 3")]
    // One of them has applied an entry that the other one has from a snapshot.
    _ = a.transaction([bytes("SRANDMEMBER s")])
    b.slot = a.slot
    for _ in 0..<20 {
      _ = a("SRANDMEMBER", "s")
      a.slot = b.slot
      #expect(a.transaction(draw) == b.transaction(draw))
    }
    #expect(a.shard.digest == b.shard.digest)
  }

  @Test("to sort does not look for a value in a hundred million places")
  func sorting() {
    let call = Harness()
    _ = call.run(bytes(["RPUSH", "l"] + (0..<100_000).map { "\($0)" }))
    let gets = (0..<1000).flatMap { _ in ["GET", "k*"] }
    let clock = CPUClock()
    let time = clock.measure {
      for rest in [gets, gets + ["STORE", "d"]] {
        #expect(text(call.run(bytes(["SORT", "l", "BY", "x"] + rest))).hasPrefix("-ERR the sort"))
      }
      #expect(text(call.run(bytes(["SORT", "l", "LIMIT", "0", "2"] + gets))).hasPrefix("*2000"))
    }
    #expect(time < .seconds(5), "\(time)")
    #expect(call("SORT", "l", "GET", "#", "GET", "k*", "STORE", "d") == ":200000\r\n")
  }
}
