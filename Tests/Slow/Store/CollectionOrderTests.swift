import CycladesStateMachine
import Testing

@testable import CycladesStore
@testable import CycladesStoreTests

@Suite("The order of small collections, and the removal of ranges")
struct CollectionOrderTests {
  private func words(_ harness: Harness, _ line: String) -> [String] {
    Node(parsing: harness.run(bytes(line)))!.leaves.map { String(decoding: $0, as: UTF8.self) }
  }

  /// Restoring computes all sums anew, and verifies the digest.
  private func restored(_ harness: Harness) throws -> StoreShard {
    var source = harness.shard.snapshot()
    let copy = Harness(clusterVersion: .v1).shard
    var part = Reply()
    while source.next(into: &part, byteCountTarget: 100) {
      let bytes = exchange(&part, with: Reply()).bytes
      try copy.restore(bytes.rawSpan)
    }
    #expect(copy.usedBytes == harness.shard.usedBytes)
    return copy
  }

  @Test("a small hash keeps the order of insertion", arguments: [5, 30, 500])
  func hashOrder(count: Int) throws {
    let harness = Harness()
    let fields = (0..<count).map { "f\($0)" }
    for field in fields {
      // Writes to other keys make it compact.
      for line in ["HSET h \(field) 1", "HINCRBY h f0 100"] + (0..<20).map({ "SADD other\($0) x" })
      { _ = harness.run(bytes(line)) }
    }
    for line in ["HDEL h f1", "HSETNX h f1 1", "COPY h g"] { _ = harness.run(bytes(line)) }
    let expected = fields.filter { $0 != "f1" } + ["f1"]
    #expect(words(harness, "HKEYS g") == expected)
    #expect(words(harness, "HSCAN h 0 NOVALUES") == ["0"] + expected)
    var reply = Reply()
    let query = PackedCommand.pack(found(Array("hkeys".utf8))!, bytes("h"), .v2)
    try restored(harness).read(
      query.rawSpan, ApplyContext(group: 0, slot: 0, time: 0), reply: &reply)
    #expect(reply.bytes == harness.run(bytes("HKEYS h")))

    _ = harness.run(bytes("HSET h long " + String(repeating: "x", count: 100)))
    _ = harness.run(bytes("HEXPIRE g 100 FIELDS 1 f2"))
    for key in ["g", "h"] { #expect(fields.allSatisfy { harness("HEXISTS", key, $0) == ":1\r\n" }) }
    _ = try restored(harness)
  }

  @Test(
    "a small sorted set scans by score, from cluster version 6",
    arguments: [ClusterVersion.v5, .v6])
  func scanOrder(version: ClusterVersion) {
    let harness = Harness(clusterVersion: version)
    for number in 0..<20 { _ = harness("ZADD", "z", "\(number)", "m\(number)") }
    let isByScore =
      words(harness, "ZSCAN z 0") == ["0"] + words(harness, "ZRANGE z 0 -1 WITHSCORES")
    #expect(isByScore == (version == .v6))
  }

  @Test("removing a range leaves the other elements", arguments: 1...12)
  func ranges(seed: UInt64) throws {
    let harness = Harness()
    var random = SeededRandom(seed)
    StoreShard.withLeaves(of: 40) {
      for number in 1...1500 {
        for line in [
          "RPUSH l \(number)", "ZADD z \(number % 7) \(number)", "XADD x \(number) f v",
          "LPUSH m \(number)", "XADD y \(number) f v",
        ] { _ = harness.run(bytes(line)) }
      }
    }
    // Changes in the middle must clear the summaries of full nodes.
    for number in [300, 900] {
      for line in ["XDEL y \(number)", "LSET m \(number) other"] { _ = harness.run(bytes(line)) }
    }
    for line in ["LTRIM m 700 -1", "XTRIM y MAXLEN 800"] { _ = harness.run(bytes(line)) }
    // Copies share the nodes that are cut.
    for key in ["l", "z", "x"] { _ = harness("COPY", key, key + "2") }
    let start = Int.random(in: 0..<1500, using: &random)
    let range = start...Int.random(in: start..<1500, using: &random)
    var scores = words(harness, "ZRANGE z 0 -1")
    scores.removeSubrange(range)
    for line in [
      "LTRIM l \(start) \(range.upperBound)", "ZREMRANGEBYRANK z \(start) \(range.upperBound)",
      "XTRIM x MAXLEN \(start)",
    ] { _ = harness.run(bytes(line)) }
    #expect(words(harness, "LRANGE l 0 -1") == range.map { "\($0 + 1)" })
    #expect(words(harness, "ZRANGE z 0 -1") == scores)
    #expect(words(harness, "ZUNION 1 z") == scores)
    #expect(words(harness, "XRANGE x - +") == words(harness, "XRANGE x2 \(1501 - start) +"))
    _ = try restored(harness)
  }
}
