import Testing

@testable import CycladesStore

@Suite("What commands make of a few bytes")
struct MemoryBoundTests {
  private let harness = Harness()
  private let refusal = "-OOM command not allowed when used memory > 'maxmemory'.\r\n"

  /// A shard with a string, a set, a sorted set and a list of 100 KB each, which may come to a megabyte.
  init() {
    harness.stateBytesMax = 1 << 20
    let members = (0..<1000).map { "\($0)" + String(repeating: "m", count: 96) }
    _ = harness("SET", "big", String(repeating: "x", count: 100_000))
    _ = harness.run((["SADD", "set"] + members).map { Array($0.utf8) })
    _ = harness.run((["ZADD", "sorted"] + members.flatMap { ["1", $0] }).map { Array($0.utf8) })
    _ = harness.run((["RPUSH", "list"] + members).map { Array($0.utf8) })
    _ = harness.run(bytes("RPUSH letters" + String(repeating: " g", count: 20)))
  }

  @Test(arguments: [(ClusterVersion.v6, 2), (.v7, 10)])
  func aBurstBoundsEachCommandAndTheirSum(version: ClusterVersion, accepted: Int) {
    let call = Harness(clusterVersion: version)
    call.shard.bound(growth: 250_000, burst: (each: 250_000, total: 1_050_000))
    call.stateBytesMax = call.shard.stateBytesMax
    #expect(call("SETRANGE", "large", "250000", "x") == refusal)
    #expect((0..<20).count { call("SETRANGE", "\($0)", "100000", "x") != refusal } == accepted)
  }

  @Test(
    "fits into what the entry says that there is memory for",
    arguments: [
      "COPY big *", "COPY set *", "BITOP OR * big big", "SUNIONSTORE * set",
      "SDIFFSTORE * set none", "ZUNIONSTORE * 1 sorted", "ZRANGESTORE * sorted 0 -1",
      "SORT list BY none STORE *", "SORT letters BY none GET bi* STORE *", "SETRANGE * 100000 x",
      "SETBIT * 800000 1", "BITFIELD * SET u8 800000 1",
    ])
  func bound(form: String) {
    let words = form.split(separator: " ").map(String.init)
    var refused = 0
    for number in 0..<30 {
      let words = words.map { $0 == "*" ? "made\(number)" : $0 }
      let reply = String(decoding: harness.run(words.map { Array($0.utf8) }), as: UTF8.self)
      if reply == refusal { refused += 1 } else { #expect(!reply.hasPrefix("-"), "\(reply)") }
    }
    #expect(refused > 10)
    // What items take beside their bytes is reckoned with about.
    #expect(harness.shard.usedBytes <= (1 << 20) + 20_000)
    // What brings its bytes along was looked at before.
    #expect(harness("SET", "small", "x") == "+OK\r\n")
  }

  @Test("also in transactions and scripts, which may end what they have begun")
  func several() throws {
    let copies = (0..<30).map { ["COPY", "big", "copy\($0)"].map { Array($0.utf8) } }
    let replies = String(decoding: harness.transaction(copies), as: UTF8.self)
    #expect(replies.hasPrefix("*30\r\n:1\r\n") && replies.hasSuffix(refusal))
    #expect(harness.shard.usedBytes <= 1 << 20)
    for number in 0..<30 { _ = harness("DEL", "copy\(number)") }
    guard Script.isSupported else { return }
    let text = "return redis.call('set', KEYS[1], string.rep('x', 100000))"
    for number in 0..<30 { _ = harness("EVAL", text, "1", "made\(number)") }
    #expect(harness("EVAL", text, "1", "last").hasPrefix("-OOM"))
    #expect(harness.shard.usedBytes <= 1 << 20)
    #expect(harness("EVAL", "redis.call('del', 'none') " + text, "1", "last") == "+OK\r\n")
    let endless = "redis.call('del', 'none') for i = 1, 1000 do " + text.dropFirst(7) + " end"
    _ = harness("EVAL", endless.replacing("KEYS[1]", with: "i"), "0")
    #expect(harness.shard.usedBytes <= 18 << 20)
  }

  @Test("what a dump unpacks, and whom entries are delivered to, counts as well")
  func others() {
    let dump = harness.run([Array("DUMP".utf8), Array("big".utf8)])
    let payload = Array(dump.drop { $0 != 10 }.dropFirst().dropLast(2))
    harness.stateBytesMax = UInt64(harness.shard.usedBytes + 1000)
    // This one is not packed: it brings what it makes.
    let restored = harness.run([Array("RESTORE".utf8), Array("other".utf8), [48], payload])
    #expect(restored == Array("+OK\r\n".utf8))
    for _ in 0..<2000 { _ = harness("XADD", "stream", "*", "f", "v") }
    let name = String(repeating: "n", count: 500)
    _ = harness("XGROUP", "CREATE", "stream", name, "0")
    let before = harness.shard.usedBytes
    _ = harness("XREADGROUP", "GROUP", name, name, "COUNT", "2000", "STREAMS", "stream", ">")
    #expect((1000..<100_000).contains(harness.shard.usedBytes - before))
  }
}
