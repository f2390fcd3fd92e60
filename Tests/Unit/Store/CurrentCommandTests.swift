import CycladesStateMachine
import Testing

@testable import CycladesStore

/// What cluster version 3 takes from Redis 8 and Valkey 9. `make differential` compares much more.
@Suite("Commands as current servers have them")
struct CurrentCommandTests {
  /// Runs lines such as `GET a => 1`, which give the start of an error or all of another reply.
  private func check(_ lines: String, on harness: Harness = Harness()) {
    for line in lines.split(whereSeparator: { $0 == "\n" || $0 == ";" }) {
      let parts = line.split(separator: " => ")
      let reply = Node(parsing: harness.run(bytes(String(parts[0]))))?.leaves ?? []
      let answer = reply.map { $0.isEmpty ? "nil" : text($0) }.joined(separator: " ")
      let expected = parts.count > 1 ? String(parts[1]) : answer.hasPrefix("ERR") ? "" : answer
      #expect(
        expected.hasPrefix("ERR") ? answer.hasPrefix(expected) : answer == expected,
        "\(line): \(answer)")
    }
  }

  private func fill(_ harness: Harness, _ ids: ClosedRange<Int>, size: Int = 1) {
    let value = String(repeating: "v", count: size)
    for id in ids { _ = harness.run(bytes("XADD s \(id) f \(value)")) }
  }

  @Test func newCommandsAndOptions() {
    check(
      """
      MSETEX 2 a 1 b 2 EX 100 => 1; TTL b => 100; MSETEX 2 a 3 c 4 NX => 0; MSETEX 2 a 3 c 4 XX => 0
      MSETEX 1 a 5 XX KEEPTTL => 1; MGET a c => 5 nil; TTL a => 100; MSETEX 1 a 6 => 1; TTL a => -1
      MSETEX 2 a 1 b => ERR syntax; MSETEX 0 a 1 => ERR invalid numkeys; MSETEX 1 a 1 GET => ERR syntax
      MSETEX 1 a 1 EX 0 => ERR invalid expire time in 'msetex'; COMMAND GETKEYS MSETEX 2 a 1 b 2 NX => a b
      ZADD z 0.1 a 2 b; ZRANK z a WITHSCORE => 0 0.1; ZREVRANK z a WITHSCORE => 1 0.1
      ZRANK z c WITHSCORE => -1; ZRANK z a b => ERR syntax; ZRANK z a WITHSCORE b => ERR wrong number
      XREAD STREAMS s + => -1; XADD s 1 f a; XADD s 2 f b; XREAD COUNT 5 STREAMS s + => s 2-0 f b
      XDEL s 2; XREAD STREAMS s + => s 1-0 f a; SET k ab; BITCOUNT k 1 => 3
      """)
  }

  @Test func mendedFaults() {
    check(
      """
      ZADD z 0.1 a 1.5e-7 b 1e17 c 1e22 d 123456.789 e 5e-324 f -inf g 1e23 h
      ZMSCORE z a b c d e f g => 0.1 1.5e-7 100000000000000000 1e+22 123456.789 5e-324 -inf
      ZSCORE z h => 99999999999999990000000; ZSCAN z 0 MATCH a => 0 a 0.1
      BITCOUNT none 0 x => ERR value is not; BITPOS none 1 0 1 x => ERR syntax
      LREM none -9223372036854775808 a => ERR value is out; BLPOP none 1e300 => ERR timeout is out
      RPUSH l a; OBJECT ENCODING l => listpack; SADD t a; OBJECT ENCODING t => listpack
      XADD s 1 f v; XADD s 2 f v; XADD s 3 f v; XGROUP CREATE s g 0; XREADGROUP GROUP g c COUNT 1 STREAMS s >
      XTRIM s MAXLEN 1; XINFO GROUPS s => name g consumers 1 pending 1 last-delivered-id 1-0 entries-read 1 lag 1
      XDEL s 3; XSETID s 2 => ERR The ID specified in XSETID is smaller than current
      """)
  }

  @Test("a consumer is seen whenever it asks, and active when it gets entries")
  func consumerTimes() {
    let harness = Harness()
    let (read, info) = ("XREADGROUP GROUP g c STREAMS s >", "XINFO CONSUMERS s g => name c pending")
    check("XGROUP CREATE s g 0 MKSTREAM; \(read); \(info) 0 idle 0 inactive -1", on: harness)
    check("XADD s 1 f v; \(read)", on: harness)
    harness.time += 7
    check("\(info) 1 idle 7 inactive 7; \(read); \(info) 1 idle 0 inactive 7", on: harness)
  }

  @Test("~ trims whole nodes", arguments: [ClusterVersion.v2, .v3])
  func approximateTrimming(writtenAt version: ClusterVersion) {
    // What Valkey and Redis answer.
    for (count, size, lines) in [
      (5, 1, "XTRIM s MAXLEN ~ 1 => 0; XTRIM s MAXLEN ~ 0 => 5"),
      (
        250, 1,
        "XTRIM s MAXLEN ~ 0 LIMIT 99 => 0; XTRIM s MINID ~ 200 => 100; XTRIM s MINID ~ 251 => 150"
      ),
      (100, 100, "XTRIM s MAXLEN ~ 50 => 36; XTRIM s MAXLEN ~ 0 LIMIT 40 => 36"),
      (9, 20_000, "XADD s MAXLEN ~ 5 10 f v; XLEN s => 5; XTRIM s MAXLEN ~ 0 => 5"),
    ] {
      let harness = Harness(clusterVersion: version)
      fill(harness, 1...count, size: size)
      harness.shard.shard.clusterVersion = .v3
      check(lines, on: harness)
    }
  }

  @Test("deleted entries keep their room in a node, and no node outlives its entries")
  func nodesOfDeletedEntries() {
    let (harness, empty) = (Harness(), Harness())
    fill(harness, 1...202)
    check("XDEL s 1 2; XTRIM s MAXLEN 190; XTRIM s MAXLEN ~ 100 => 88; XDEL s 201 202", on: harness)
    check("XTRIM s MAXLEN 0 => 100", on: harness)
    check("XADD s MAXLEN 0 1 f v; XSETID s 202 ENTRIESADDED 202 MAXDELETEDID 202", on: empty)
    #expect(harness.shard.digest == empty.shard.digest)
  }

  @Test(
    "RESTORE does not take trimmed entries that are still pending for deleted ones",
    arguments: [0, 1])
  func restoredStream(length: Int) throws {
    let harness = Harness()
    fill(harness, 1...3)
    check(
      "XGROUP CREATE s g 0; XREADGROUP GROUP g c STREAMS s >; XTRIM s MAXLEN \(length)", on: harness
    )
    let payload = try #require(Node(parsing: harness.run(bytes("DUMP s")))?.leaves.first)
    _ = harness.run(bytes("RESTORE t 0") + [payload])
    #expect(harness("XINFO", "STREAM", "t", "FULL") == harness("XINFO", "STREAM", "s", "FULL"))
  }

  @Test("MSETEX is divided among shards unless it has a condition")
  func dividedSetMany() {
    let (table, parser) = (SlotTable(foundingCount: 16), RequestParser())
    for (options, isDivided) in [("EX 9", true), ("NX EX 9", false)] {
      let raw = request(bytes("MSETEX 2 a 1 b 2 \(options)"))
      _ = parser.parse(raw.rawSpan)
      let arguments = parser.arguments(of: raw.rawSpan)
      guard case .parts(let parts, _) = table.route(.setManyWithOptions, arguments, .v2) else {
        #expect(!isDivided)
        continue
      }
      let last = PackedCommand.part(
        .setManyWithOptions, arguments, positions: parts[1].positions, .v2)
      #expect(
        isDivided && last == PackedCommand.pack(.setManyWithOptions, bytes("1 b 2 EX 9"), .v2))
    }
  }

  @Test("before cluster version 3, the arity of ZRANK is what older replicas check")
  func version2() {
    let harness = Harness(clusterVersion: .v2)
    let reply = harness.transaction([bytes("SET a 1"), bytes("ZRANK z a WITHSCORE")])
    #expect(text(reply).hasPrefix("-ERR malformed transaction"))
    fill(harness, 1...5)
    check(
      """
      ZRANK z a WITHSCORE => ERR wrong number; XREAD STREAMS s + => ERR Invalid stream ID
      XTRIM s MAXLEN ~ 0 => 0; MSETEX 1 a 1 => ERR command 360 is not known
      """, on: harness)
  }
}
