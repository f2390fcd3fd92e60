import CycladesStateMachine
import Testing

@testable import CycladesStore

@Suite("A shard")
struct StoreShardTests {
  @Test("a key ends when log time reaches its deadline, and not before")
  func logTime() {
    let call = Harness()
    #expect(call("SET", "k", "v", "PX", "100") == "+OK\r\n")
    #expect(call.shard.nextDeadline == call.time + 100)
    call.time += 99
    #expect(call("GET", "k") == "$1\r\nv\r\n")
    #expect(call("PTTL", "k") == ":1\r\n")
    call.time += 1
    #expect(call("GET", "k") == "$-1\r\n")
    #expect(call("TTL", "k") == ":-2\r\n")
    #expect(call("DBSIZE") == ":0\r\n")
    #expect(call.shard.nextDeadline == nil)
  }

  @Test("a query is due when it may see a key that has ended and is still there")
  func dueQueries() {
    let call = Harness()
    _ = (call("SET", "brief", "v", "PX", "100"), call("SET", "long", "v", "PX", "200"))
    _ = call("SET", "endless", "v")
    func isDue(_ words: String..., after time: UInt64) -> Bool {
      let command = Command.named(Array(words[0].utf8).rawSpan)!
      let packed = PackedCommand.pack(command, words.dropFirst().map { Array($0.utf8) }, .v2)
      return call.shard.isDue(packed.rawSpan, by: call.time + time)
    }
    #expect(!isDue("get", "brief", after: 99))
    #expect(isDue("get", "brief", after: 100))
    #expect(!isDue("get", "long", after: 100) && !isDue("get", "none", after: 100))
    #expect(isDue("mget", "endless", "brief", after: 100))
    #expect(!isDue("mget", "endless", "long", after: 100))
    for command in ["dbsize", "randomkey"] { #expect(isDue(command, after: 100)) }
    #expect(isDue("keys", "*", after: 100) && isDue("sort_ro", "endless", after: 100))
  }

  @Test("relative times count from log time, so replicas agree whatever their clocks say")
  func relativeTimes() {
    let call = Harness()
    call.time = 5_000_000
    _ = call("SET", "k", "v", "EX", "10")
    #expect(call("PEXPIRETIME", "k") == ":5010000\r\n")
    call.time += 1_499
    #expect(call("TTL", "k") == ":9\r\n")
    _ = call("EXPIRE", "k", "100")
    #expect(call("EXPIRETIME", "k") == ":5101\r\n")
  }

  @Test("the latest deadline there is can be asked for in every unit")
  func latestDeadline() {
    let call = Harness()
    _ = call("SET", "k", "v")
    #expect(call("PEXPIREAT", "k", "9223372036854775807") == ":1\r\n")
    #expect(call("PEXPIRETIME", "k") == ":9223372036854775807\r\n")
    #expect(call("EXPIRETIME", "k") == ":9223372036854776\r\n")
    #expect(call("TTL", "k").hasPrefix(":922"))
  }

  @Test("a reply that no memory would be large enough for is refused, alone and in a transaction")
  func endlessReply() {
    let call = Harness(valueBytesMax: 1000)
    _ = call("SADD", "s", "a", "b")
    for command in ["SRANDMEMBER", "HRANDFIELD", "ZRANDMEMBER"] {
      _ = call("HSET", "h", "f", "v")
      _ = call("ZADD", "z", "1", "m")
      let key = ["S": "s", "H": "h", "Z": "z"][command.prefix(1)]!
      #expect(call(command, key, "-700000000").hasPrefix("-ERR the reply is longer"))
      #expect(call(command, key, "-3").hasPrefix("*3"))
    }
  }

  @Test("of commands sent together, none is carried out for which there is no room to answer")
  func repliesTogether() {
    let call = Harness(valueBytesMax: 1 << 20)
    _ = call("SETRANGE", "long", "1000000", "x")
    _ = call("SET", "k", "v")
    _ = call("RPUSH", "l", String(repeating: "e", count: 5000))
    var reply = Reply()
    var ends = [0]
    let context = ApplyContext(group: 0, slot: call.slot, time: call.time)
    for words in ["GETEX long", "GET long", "GET long", "GET k", "INCR n", "GET long"].map(bytes) {
      let packed = PackedCommand.pack(found(words[0])!, Array(words[1...]), .v2)
      call.shard.apply(packed.rawSpan, context, reply: &reply)
      ends.append(reply.byteCount)
    }
    #expect(ends[3] > 3_000_000)
    // Others have sent them, perhaps: what is short is answered.
    let last = zip(ends[3...], ends[4...]).map { text(Array(reply.bytes[$0..<$1])) }
    #expect(last[0] == "$1\\r\\nv\\r\\n" && last[1] == ":1\\r\\n")
    #expect(last[2].hasPrefix("-ERR the reply is longer"))
    // Nor is anything moved or run whose answer might be lost.
    for line in ["LMOVE l m LEFT LEFT", "LPOP l"] + ["EVAL redis.call('incr','n') 0"] {
      let packed = PackedCommand.pack(found(bytes(line)[0])!, Array(bytes(line)[1...]), .v2)
      call.shard.apply(packed.rawSpan, context, reply: &reply)
    }
    #expect(call("LLEN", "l") == ":1\r\n" && call("GET", "n") == "$1\r\n1\r\n")
    ends[6] = reply.byteCount
    // What else there is to do goes on: a step of a split would have to be begun anew.
    let step = PackedCommand.move(.leave(firstSlot: 8192, isWhole: true))
    call.shard.apply(step.rawSpan, context, reply: &reply)
    #expect(text(Array(reply.bytes[ends[6]...])) == "*2\\r\\n:1\\r\\n:0\\r\\n")
  }

  @Test("what is put together apart has the limit of the whole reply")
  func fragments() {
    let hundred = [UInt8](repeating: 0, count: 100)
    var reply = Reply()
    let start = reply.limitNext(250)
    reply.append(contentsOf: hundred)
    var outer = reply.fragment
    outer.append(contentsOf: hundred)
    var inner = outer.fragment
    inner.append(contentsOf: hundred)
    #expect(inner.isOverfull && inner.byteCount == 0)
    outer.append(inner)
    reply.append(outer)
    let isTooMuch = reply.endLimit(start)
    #expect(isTooMuch)
    var free = Reply().fragment
    for _ in 0..<10 { free.append(contentsOf: hundred) }
    #expect(!free.isOverfull && free.byteCount == 1000)
  }

  @Test("SORT stores no more than the longest value may have, of however few values")
  func sortedValues() {
    let call = Harness(valueBytesMax: 1000)
    for element in ["1", "2", "3"] { _ = call("RPUSH", "l", element) }
    for key in ["k1", "k2", "k3"] { _ = call("SET", key, String(repeating: "v", count: 400)) }
    #expect(call("SORT", "l", "LIMIT", "0", "2", "GET", "k*", "STORE", "d") == ":2\r\n")
    #expect(call("SORT", "l", "GET", "k*", "STORE", "d").hasPrefix("-ERR the list that SORT"))
    #expect(call("LLEN", "d") == ":2\r\n")
  }

  @Test("a scan of a small database ends soon, whatever is in others")
  func scanOfSmallDatabase() {
    let call = Harness()
    for number in 0..<20_000 { _ = call("SET", "k\(number)", "v") }
    call.database = 1
    #expect(call("SCAN", "0") == "*2\r\n$1\r\n0\r\n*0\r\n")
    let names = Set((0..<30).map { "n\($0)" })
    for name in names { _ = call("SET", name, "v") }
    var (cursor, found, steps) = ("0", Set<String>(), 0)
    repeat {
      let page = Node(parsing: call.run([Array("SCAN".utf8), Array(cursor.utf8)]))!
      let words = page.leaves.map { String(decoding: $0, as: UTF8.self) }
      (cursor, steps) = (words[0], steps + 1)
      found.formUnion(words.dropFirst())
    } while cursor != "0"
    #expect(found == names)
    #expect(steps < 40, "\(steps) steps")
    #expect(call("FLUSHDB") == "+OK\r\n")
    #expect(call("DBSIZE") == ":0\r\n")
    call.database = 0
    #expect(call("DBSIZE") == ":20000\r\n")
  }

  @Test("a shard that nobody needs any more is freed bit by bit")
  func dismantling() {
    let call = Harness()
    for key in 0..<20_000 { _ = call("SET", "\(key)", String(repeating: "v", count: 64)) }
    _ = call("RPUSH", "list", "a", "b")
    var (allocated, steps) = ([call.shard.allocatedBytes], 1)
    while call.shard.dismantle() {
      allocated.append(call.shard.allocatedBytes)
      steps += 1
    }
    #expect(steps > 20 && steps < 1000)
    let largest = zip(allocated, allocated.dropFirst()).map { $0 - $1 }.max()!
    #expect(largest < allocated[0] / 10)
    #expect(call.shard.allocatedBytes < 10_000)
    #expect(call.shard.keyCount == 0)
  }

  @Test("what a batch will touch is fetched before, whatever its bytes are, and nothing changes")
  func warming() {
    let call = Harness()
    for number in 0..<500 { _ = call("SET", "key:\(number)", "value") }
    _ = call("RPUSH", "list", "item")
    let digest = call.shard.digest
    let get = found(Array("get".utf8))!.code
    var batch: [UInt8] = []
    for number in 0..<300 {
      let packed = PackedCommand.pack(code: get, [Array("key:\(number * 2)".utf8)], .v2)
      batch += [UInt8(packed.count), 0, 0, 0] + packed
    }
    call.shard.warm(batch.rawSpan)
    var random = SeededRandom(17)
    for _ in 0..<2000 {
      var broken = batch
      for _ in 0..<4 { broken[Int.random(in: 0..<400, using: &random)] = 0xff }
      broken.removeLast(Int.random(in: 0..<broken.count, using: &random))
      call.shard.warm(broken.rawSpan)
    }
    #expect(call.shard.digest == digest)
    #expect(call("GET", "key:499") == "$5\r\nvalue\r\n")
  }

  @Test("MEMORY USAGE tells what a key adds to what is used")
  func memoryUsage() {
    let call = Harness()
    let before = call.shard.usedBytes
    #expect(call("MEMORY", "USAGE", "s") == "$-1\r\n")
    _ = call("SADD", "s", "a", "b")
    let added = call.shard.usedBytes - before
    #expect(added > 50 && call("MEMORY", "USAGE", "s", "SAMPLES", "0") == ":\(added)\r\n")
    #expect(call("MEMORY", "USAGE").hasPrefix("-ERR wrong number of arguments"))
    #expect(call("MEMORY", "USAGE", "s", "SAMPLES") == "-ERR syntax error\r\n")
    #expect(call("MEMORY", "USAGE", "s", "SAMPLES", "-1") == "-ERR syntax error\r\n")
  }

  @Test("a key is set or deleted if it has a value, so that a lock is released by who has it")
  func ifEqual() {
    let call = Harness()
    #expect(call("SET", "lock", "me", "IFEQ", "me") == "$-1\r\n")
    #expect(call("DELIFEQ", "lock", "me") == ":0\r\n")
    #expect(call("SET", "lock", "me", "NX", "PX", "100") == "+OK\r\n")
    #expect(call("SET", "lock", "you", "IFEQ", "you") == "$-1\r\n")
    #expect(call("SET", "lock", "me", "ifeq", "me", "PX", "500") == "+OK\r\n")
    #expect(call("PTTL", "lock") == ":500\r\n")
    #expect(call("SET", "lock", "x", "IFEQ", "you", "GET") == "$2\r\nme\r\n")
    #expect(call("SET", "lock", "us", "GET", "IFEQ", "me", "KEEPTTL") == "$2\r\nme\r\n")
    #expect(call("PTTL", "lock") == ":500\r\n")
    #expect(call("DELIFEQ", "lock", "me") == ":0\r\n")
    #expect(call("DELIFEQ", "lock", "us") == ":1\r\n")
    #expect(call("EXISTS", "lock") == ":0\r\n")
    _ = call("RPUSH", "list", "me")
    #expect(call("DELIFEQ", "list", "me").hasPrefix("-WRONGTYPE"))
    #expect(call("SET", "list", "me", "IFEQ", "me").hasPrefix("-WRONGTYPE"))
    for options in ["IFEQ", "NX IFEQ a", "IFEQ a XX", "IFEQ a IFEQ a"] {
      let reply = call.run(bytes("SET k v \(options)"))
      #expect(reply == Array("-ERR syntax error\r\n".utf8), "\(options)")
    }
  }

  @Test("GET and SET in their plainest form are refused where any other would be")
  func plainForms() {
    let call = Harness(valueBytesMax: 100)
    #expect(call("SET", "k", String(repeating: "v", count: 100)) == "+OK\r\n")
    #expect(
      call("SET", "k", String(repeating: "v", count: 101))
        == "-ERR string exceeds maximum allowed size (proto-max-bulk-len)\r\n")
    _ = call("RPUSH", "list", "item")
    #expect(call("GET", "list").hasPrefix("-WRONGTYPE"))
    #expect(call("SET", "list", "v") == "+OK\r\n")
    #expect(call("SET", "gone", "v", "PX", "10") == "+OK\r\n")
    #expect(call("SET", "gone", "w") == "+OK\r\n")
    call.time += 20
    #expect(call("GET", "gone") == "$1\r\nw\r\n")
    let set = found(Array("set".utf8))!.code
    let packed = PackedCommand.pack(code: set, [[1], [2]], .v2)
    var reply = Reply()
    call.shard.read(packed.rawSpan, ApplyContext(group: 0, slot: 1, time: 1), reply: &reply)
    #expect(String(decoding: reply.bytes, as: UTF8.self) == "-ERR a write was sent as a read\r\n")
  }

  @Test("a read sees the time it is given and changes nothing")
  func reads() {
    let call = Harness()
    _ = call("SET", "k", "v", "PX", "100")
    let digest = call.shard.digest
    let bytes = PackedCommand.bare(Command.all.first { $0.name == "dbsize" }!, .v2)
    var reply = Reply()
    let late = ApplyContext(group: 0, slot: 9, time: call.time + 1_000)
    call.shard.read(bytes.rawSpan, late, reply: &reply)
    #expect(reply.bytes == Array(":1\r\n".utf8))
    #expect(call.shard.digest == digest)
  }

  @Test("a write sent as a read is refused and has no effect")
  func writeAsRead() {
    let call = Harness()
    _ = call("SET", "k", "v")
    let flush = PackedCommand.bare(Command.all.first { $0.name == "flushall" }!, .v2)
    var reply = Reply()
    call.shard.read(
      flush.rawSpan, ApplyContext(group: 0, slot: 1, time: call.time), reply: &reply)
    #expect(reply.bytes == Array("-ERR a write was sent as a read\r\n".utf8))
    #expect(call.shard.keyCount == 1)
  }

  @Test("a command of a later version, or with too few arguments, is answered and not trapped on")
  func unknownCode() {
    let call = Harness()
    var reply = Reply()
    var packed = PackedCommand.bare(Command.all.first { $0.name == "get" }!, .v2)
    let context = ApplyContext(group: 0, slot: 1, time: call.time)
    call.shard.apply(packed.rawSpan, context, reply: &reply)
    #expect(reply.bytes == Array("-ERR wrong number of arguments for 'get' command\r\n".utf8))
    packed[0] = 109
    reply.removeAll()
    call.shard.apply(packed.rawSpan, context, reply: &reply)
    #expect(reply.bytes == Array("-ERR command 109 is not known to this version\r\n".utf8))
  }

  @Test("a value above the limit is refused and not cut short")
  func valueLimit() {
    let call = Harness(valueBytesMax: 10)
    let refusal = "-ERR string exceeds maximum allowed size (proto-max-bulk-len)\r\n"
    let eleven = "01234567890"
    #expect(call("SET", "k", "0123456789") == "+OK\r\n")
    for words in [
      ["SET", "k", eleven], ["SETNX", "new", eleven], ["SETEX", "k", "9", eleven],
      ["GETSET", "k", eleven], ["MSET", "a", "1", "k", eleven], ["MSETNX", "a", "1", "b", eleven],
      ["APPEND", "k", "x"], ["APPEND", "new", eleven], ["SETRANGE", "k", "10", "x"],
      ["SETRANGE", "k", "9223372036854775807", "x"],
    ] {
      #expect(call.run(words.map { Array($0.utf8) }) == Array(refusal.utf8), "\(words)")
    }
    #expect(call("GET", "k") == "$10\r\n0123456789\r\n")
    #expect(call.shard.keyCount == 1)
  }

  @Test("replies follow the protocol version in the command")
  func versions() {
    let call = Harness()
    #expect(call("MGET", "a", "b") == "*2\r\n$-1\r\n$-1\r\n")
    call.version = .v3
    #expect(call("MGET", "a", "b") == "*2\r\n_\r\n_\r\n")
    #expect(call("SET", "a", "1", "GET") == "_\r\n")
  }

  @Test("replicas that apply the same commands have the same digest at every step")
  func replicasAgree() {
    let (a, b) = (Harness(), Harness())
    var random = SeededRandom(11)
    for step in 0..<2_000 {
      let key = "k\(Int.random(in: 0..<50, using: &random))"
      let words: [String] = [
        ["SET", key, "\(step)", "PX", "\(step % 50 + 1)"], ["APPEND", key, "x"], ["DEL", key],
        ["INCR", key], ["PERSIST", key], ["RENAME", key, "other"], ["COPY", key, "c", "REPLACE"],
      ].randomElement(using: &random)!
      let arguments = words.map { Array($0.utf8) }
      #expect(a.run(arguments) == b.run(arguments))
      #expect(a.shard.digest == b.shard.digest)
      a.time += 3
      b.time = a.time
    }
    #expect(a.shard.keyCount > 0)
    _ = a("SET", "k1", "different")
    #expect(a.shard.digest != b.shard.digest)
  }

  @Test("RENAME takes the expiry along, and COPY gives it to the copy")
  func expiryMoves() {
    let call = Harness()
    _ = call("SET", "a", "v", "PX", "500")
    _ = call("SET", "b", "w")
    #expect(call("RENAME", "a", "b") == "+OK\r\n")
    #expect(call("PTTL", "b") == ":500\r\n")
    #expect(call("COPY", "b", "c") == ":1\r\n")
    #expect(call("PTTL", "c") == ":500\r\n")
    call.time += 500
    #expect(call("EXISTS", "a", "b", "c") == ":0\r\n")
  }
}
