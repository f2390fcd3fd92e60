import CycladesStateMachine
import Testing

@testable import CycladesStore
@testable import CycladesStoreTests

extension CollectionTests {
  @Test(
    "when most of a long collection goes, it takes no longer than what stays",
    arguments: [
      ("RPUSH", "LTRIM c 1000 1099"), ("RPUSH", "LTRIM c -100 -1"), ("RPUSH", "LREM c 0 x"),
      ("ZADD", "ZREMRANGEBYRANK c 100 -1"), ("ZADD", "ZREMRANGEBYSCORE c 50 (199950"),
    ])
  func mostGoes(fill: String, removal: String) {
    let (call, other) = (Harness(), Harness())
    let isSparse = removal.contains("LREM")
    let items = (0..<200_000).flatMap { number in
      fill == "ZADD"
        ? ["\(number)", "m\(number)"] : [isSparse && number % 2000 > 0 ? "x" : "\(number)"]
    }
    let filling = time(call, [fill, "c"] + items, ":200000")
    let words = removal.split(separator: " ").map(String.init)
    let removing = time(call, words, removal.contains("TRIM") ? "+OK" : ":199900")
    // LREM looks at every element all the same.
    #expect(isSparse || removing * 4 < filling)
    let read = fill == "ZADD" ? "ZRANGE c 0 -1 WITHSCORES" : "LRANGE c 0 -1"
    let rest = Node(parsing: call.run(bytes(read)))!.leaves.map {
      String(decoding: $0, as: UTF8.self)
    }
    let expected: [String] =
      switch removal {
      case "LTRIM c 1000 1099": Array(items[1000..<1100])
      case "LTRIM c -100 -1": Array(items.suffix(100))
      case "LREM c 0 x": items.filter { $0 != "x" }
      case "ZREMRANGEBYRANK c 100 -1": (0..<100).flatMap { ["m\($0)", "\($0)"] }
      default: (Array(0..<50) + Array(199_950..<200_000)).flatMap { ["m\($0)", "\($0)"] }
      }
    #expect(rest == expected)
    let again = stride(from: 0, to: rest.count, by: 2).flatMap { [rest[$0 + 1], rest[$0]] }
    if fill == "ZADD" { makeLarge(other) }
    _ = other.run(bytes([fill, "c"] + (fill == "ZADD" ? again : rest)))
    if fill == "ZADD" { #expect(other("ZREM", "c", long) == ":1\r\n") }
    #expect(call.shard.digest == other.shard.digest)
  }
}

extension RandomDrawTests {
  @Test(
    "a command that names a large value a thousand times is refused, one that does so twice is not")
  func repetition() {
    let harness = Harness()
    _ = harness.run(bytes("SETBIT b 80000000 1"))
    let many = Array(repeating: "b", count: 1000)
    #expect(
      text(harness.run(bytes(["BITOP", "XOR", "d"] + many))).hasPrefix("-ERR the command names"))
    let members = (0..<2000).flatMap { ["1", "\($0)" + String(repeating: "x", count: 1000)] }
    _ = harness.run(bytes(["ZADD", "z"] + members))
    let sets = ["ZUNIONSTORE", "d", "1000"] + Array(repeating: "z", count: 1000)
    #expect(text(harness.run(bytes(sets))).hasPrefix("-ERR the command names"))
    for number in 1...1000 { _ = harness("XADD", "s", "\(number)", "f", "v") }
    _ = harness("XGROUP", "CREATE", "s", "g", "0")
    _ = harness("XREADGROUP", "GROUP", "g", "c", "STREAMS", "s", ">")
    let streams = Array(repeating: "s", count: 5000) + Array(repeating: "0", count: 5000)
    for words in [["XREADGROUP", "GROUP", "g", "c", "STREAMS"], ["XREAD", "STREAMS"]] {
      #expect(text(harness.run(bytes(words + streams))).hasPrefix("-ERR the command names"))
    }
    #expect(text(harness.run(bytes("XREAD COUNT 1 STREAMS s s 0 5"))).hasPrefix("*2"))
    #expect(text(harness.run(bytes("BITOP XOR d b b"))) == ":10000001\\r\\n")
    #expect(text(harness.run(bytes(["BITOP", "OR", "d"] + many[..<10]))) == ":10000001\\r\\n")
  }
}
