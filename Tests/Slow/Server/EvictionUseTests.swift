import CycladesReplication
import CycladesStore
import CycladesTransport
import Testing

@testable import CycladesServer
@testable import CycladesServerTests

/// Of four shards, `{b}` is in the first and `{a}` in the last.
@Suite("Every read is a use for LRU and LFU")
struct EvictionUseTests {
  enum Path: CaseIterable {
    case alone, pipeline, block, pipelinedBlock, script, undeclaredScript, readOnlyScript
  }

  /// By the command that creates a key, the reads of one or two such keys, `@` and `#`.
  private static let reads = [
    "SET @ text": [
      "GET @", "GETRANGE @ 0 1", "SUBSTR @ 0 1", "STRLEN @", "MGET @ #", "LCS @ #", "DUMP @",
      "TOUCH @ #", "BITCOUNT @", "BITPOS @ 1", "GETBIT @ 1", "BITFIELD_RO @ GET u8 0",
    ],
    "PFADD @ x": ["PFCOUNT @", "PFCOUNT @ #"],
    "RPUSH @ 1 2": ["LINDEX @ 0", "LLEN @", "LPOS @ 1", "LRANGE @ 0 -1", "SORT_RO @"],
    "SADD @ x y": [
      "SCARD @", "SISMEMBER @ x", "SMISMEMBER @ x", "SMEMBERS @", "SRANDMEMBER @", "SSCAN @ 0",
      "SDIFF @ #", "SINTER @ #", "SINTERCARD 2 @ #", "SUNION @ #", "SINTER none @ #",
      "SDIFF none @ #", "SINTERCARD 3 @ none #",
    ],
    "HSET @ f v": [
      "HGET @ f", "HMGET @ f", "HGETALL @", "HKEYS @", "HVALS @", "HLEN @", "HEXISTS @ f",
      "HSTRLEN @ f", "HRANDFIELD @", "HSCAN @ 0", "HTTL @ FIELDS 1 f", "HPTTL @ FIELDS 1 f",
      "HEXPIRETIME @ FIELDS 1 f", "HPEXPIRETIME @ FIELDS 1 f",
    ],
    "ZADD @ 1 x 2 y": [
      "ZCARD @", "ZCOUNT @ 0 9", "ZLEXCOUNT @ - +", "ZSCORE @ x", "ZMSCORE @ x", "ZRANK @ x",
      "ZREVRANK @ x", "ZRANDMEMBER @", "ZSCAN @ 0", "ZRANGE @ 0 -1", "ZREVRANGE @ 0 -1",
      "ZRANGEBYSCORE @ 0 9", "ZREVRANGEBYSCORE @ 9 0", "ZRANGEBYLEX @ - +", "ZREVRANGEBYLEX @ + -",
      "ZDIFF 2 @ #", "ZINTER 2 @ #", "ZINTERCARD 2 @ #", "ZUNION 2 @ #", "ZINTER 3 none @ #",
      "ZDIFF 3 none @ #",
    ],
    "GEOADD @ 1 1 x 2 2 y": [
      "GEODIST @ x y", "GEOHASH @ x", "GEOPOS @ x", "GEORADIUS_RO @ 1 1 9 km",
      "GEORADIUSBYMEMBER_RO @ x 9 km", "GEOSEARCH @ FROMMEMBER x BYRADIUS 9 km",
    ],
    "XADD @ 1 f v; XGROUP CREATE @ g 0": [
      "XLEN @", "XRANGE @ - +", "XREVRANGE @ + -", "XREAD STREAMS @ # 0 0", "XPENDING @ g",
      "XINFO STREAM @",
    ],
  ]

  /// As in Redis, these only ask about a key.
  private static let questions = [
    "EXISTS @ #", "TYPE @", "TTL @", "PTTL @", "EXPIRETIME @", "PEXPIRETIME @", "OBJECT ENCODING @",
    "MEMORY USAGE @",
  ]

  private static let keys = ["{a}key", "{b}key"]

  private static func withKeys(_ line: String) -> String {
    line.replacing("@", with: keys[0]).replacing("#", with: keys[1])
  }

  @Test func coversTheCommandTable() {
    let lines = Self.reads.values.joined() + Self.questions
    let covered = Set(lines.map { $0.prefix { $0 != " " }.lowercased() })
    let reads = Command.all.filter { $0.isReadOnly && $0.hasKeys && !$0.flags.contains(.script) }
    #expect(reads.count > 70)
    #expect(Set(reads.map(\.name)).subtracting(covered) == [])
  }

  @Test(arguments: Path.allCases.prefix(Script.isSupported ? .max : 4), [false, true])
  func reads(path: Path, areValuesLarge: Bool) throws {
    var knobs = Knobs()
    if areValuesLarge { knobs.inlineValueBytesMax = 0 }
    try Knobs.$current.withValue(knobs) {
      let cluster = try makeCluster()
      defer { cluster.stop() }
      let client = cluster.client(of: 0)
      for (creation, lines) in Self.reads.sorted(by: { $0.key < $1.key }) {
        for line in lines.map(Self.withKeys) {
          let used = usedKeys(by: request(line, path), after: creation, client, cluster)
          #expect(used == Self.keys.filter(line.contains), "\(line)")
        }
      }
    }
  }

  @Test func questionsAreNoUse() throws {
    let cluster = try makeCluster()
    defer { cluster.stop() }
    let client = cluster.client(of: 0)
    for line in Self.questions.map(Self.withKeys) {
      #expect(usedKeys(by: line, after: "SET @ text", client, cluster) == [], "\(line)")
    }
  }

  private func makeCluster() throws -> VirtualCluster {
    try VirtualCluster(nodes: 1) {
      $0.shards = 4
      $0.spareShards = 0
      $0.memoryPolicy = .allKeysLRU
    }
  }

  private func request(_ line: String, _ path: Path) -> String {
    let own = Self.keys.filter(line.contains) + (line.contains("none") ? ["none"] : [])
    let call = #""redis.call(unpack(ARGV))""#
    return switch path {
    case .alone: line
    case .pipeline: "SET c 1; SET d 1; \(line); SET c 2"
    case .block: "MULTI; SET c 1; \(line); EXEC"
    case .pipelinedBlock: "SET c 1; SET d 1; MULTI; \(line); EXEC; SET c 2"
    case .script: "EVAL \(call) \(own.count + 1) c \(own.joined(separator: " ")) \(line)"
    case .undeclaredScript: "EVAL \(call) 1 c \(line)"
    case .readOnlyScript: "EVAL_RO \(call) 2 c d \(line)"
    }
  }

  /// The keys that a request leaves warmer than a later key of their shard.
  private func usedKeys(
    by request: String, after creation: String, _ client: VirtualCluster.Client,
    _ cluster: VirtualCluster
  ) -> [String] {
    client.call("FLUSHALL")
    for key in Self.keys {
      client.call(creation.replacing("@", with: key))
      client.call("SET \(key).later 1")
    }
    let replies = client.call(request)
    #expect(!replies.contains("-ERR") && !replies.contains("-WRONGTYPE"), "\(request)")
    let victims = cluster.stores[0]!.victims(.allKeysLRU)
    func coldness(_ key: String) -> Double {
      victims.first { $0.key == Array(key.utf8) }?.coldness ?? .nan
    }
    return Self.keys.filter { coldness($0) < coldness("\($0).later") }
  }
}
