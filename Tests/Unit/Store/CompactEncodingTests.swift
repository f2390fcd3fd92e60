import CycladesPaxos
import CycladesStateMachine
import Testing

@testable import CycladesStore

/// A shard's only collection is never compact, so one shard for each key is the reference.
@Suite("Compact collections")
struct CompactEncodingTests {
  /// By type. K is the key, M a member and S a score.
  private static let templates = [
    ["HSET K M M M M", "HDEL K M", "HGETALL K", "HSCAN K 0", "HEXPIRE K 99 FIELDS 1 M"],
    ["ZADD K S M S M", "ZINCRBY K S M", "ZPOPMIN K", "ZRANGE K 0 -1 WITHSCORES", "ZRANK K M"],
    ["RPUSH K M M", "LPOP K", "LSET K 1 M", "LRANGE K 0 -1", "LREM K 1 M"],
    ["SADD K M M", "SREM K M", "SMEMBERS K", "SINTER K K", "SISMEMBER K M"],
  ]
  private static let common = ["MEMORY USAGE K", "EXPIRE K 99", "OBJECT ENCODING K", "DUMP K"]
  private static let scores = [
    "0", "-0", "1", "1", "-2.5", "0.1", "inf", "1700000000123", "5e-324",
  ]

  @Test("replies, digests, used bytes and snapshots do not depend on the encoding")
  func equivalence() throws {
    let (shared, alone) = (Harness(), (0..<40).map { _ in Harness() })
    let members =
      (0..<45).map { "m\($0)" } + [0, 124, 255, 256].map { String(repeating: "x", count: $0) }
    var random = SplitMix(seed: 1)
    for _ in 0..<5000 {
      let key = Int(random.next() % 40)
      let own = Self.templates[key % 4]
      let template = try #require((own + [own[0]] + Self.common).randomElement(using: &random))
      let words = template.split(separator: " ").map { word -> String in
        switch word {
        case "K": "key\(key)"
        case "M": members.randomElement(using: &random)!
        case "S": Self.scores.randomElement(using: &random)!
        default: String(word)
        }
      }
      let (found, expected) = (shared.run(bytes(words)), alone[key].run(bytes(words)))
      try #require(found == expected, "\(words)")
    }
    #expect(shared.shard.digest == alone.reduce(0) { $0 &+ $1.shard.digest })
    #expect(shared.shard.usedBytes == alone.reduce(0) { $0 + $1.shard.usedBytes })
    #expect(try shared.restored().shard.usedBytes == shared.shard.usedBytes)
  }

  @Test("small collections take little memory, and can be copied and read together")
  func memory() {
    let harness = Harness()
    let keys = (0..<1000).map { "key\($0)" }
    for key in keys { _ = harness("ZADD", key, "10", "alice", "25", "bob", "7.5", "carol") }
    #expect(harness.shard.allocatedBytes < 100 * keys.count)
    #expect(harness("RENAME", "key0", "renamed") == "+OK\r\n")
    _ = harness.run(bytes(["ZINTERSTORE", "sum", "1000", "renamed"] + keys.dropFirst()))
    #expect(harness("ZSCORE", "sum", "carol") == "$4\r\n7500\r\n")
  }

  @Test("an undo log has the same size for both encodings, and restores a compact collection")
  func undo() {
    let (shared, alone) = (Harness(), Harness())
    let value = String(repeating: "v", count: 200)
    for key in 0..<100 { _ = shared("HSET", "key\(key)", "a", value, "b", value) }
    _ = alone("HSET", "key0", "a", value, "b", value)
    let key = Array("key0".utf8)
    let sizes = [shared, alone].map { harness -> Int in
      harness.shard.shard.table.beginUndo()
      _ = harness.shard.shard.table.remove(key.rawSpan)
      defer { harness.shard.shard.table.endUndo(rollingBack: true) }
      return harness.shard.shard.table.undoBytes
    }
    #expect(sizes == [160, 160])
    #expect(shared("HGETALL", "key0") == alone("HGETALL", "key0"))
  }
}
