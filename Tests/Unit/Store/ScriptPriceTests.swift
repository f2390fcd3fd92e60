import Testing

@testable import CycladesStore

@Suite("Prices of scripts", .enabled(if: Script.isSupported))
struct ScriptPriceTests {
  /// What the loops below work on.
  private static let start = """
    local R, x = redis.call, 0
    local text, numbers = ('word, '):rep(1000), {}
    for j = 1, 1000 do numbers[j] = j end
    local json, packed, long = cjson.encode(numbers), cmsgpack.pack(numbers), text .. text

    """

  /// The bodies of loops, with the nanoseconds that the faster of Redis 8.8 and Valkey 9.1 takes for
  /// one round on the machine of docs/server/limits.md.
  private static let loops: [(body: String, nanoseconds: Int)] = [
    ("x = x + i % 7", 14), ("x = math.floor(i / 3)", 47), ("x = math.sin(i)", 70),
    ("x = {a = i}", 192), ("x = string.format('%d:%s', i, 'abc')", 393),
    ("x = string.format('%s:%d', long, i)", 4579),
    ("text:find(',', 1, true)", 50),
    ("text:match('^(.*)$')", 3559), ("text:gsub('o', '0')", 46101), ("cjson.decode(json)", 49896),
    ("cmsgpack.pack(numbers)", 52465), ("cmsgpack.unpack(packed)", 34912),
    ("R('get', 'none')", 466), ("R('set', 'k', 'v')", 975), ("R('incr', 'n')", 559),
    ("R('zadd', 'z', i, 'e7')", 801), ("R('lrange', 'l', 0, 99)", 9040),
    ("R('lpos', 'l', 'e7')", 509), ("R('lpos', 'l', 'e9990', 'rank', -1)", 728),
    ("R('rpush', 'l', 'x') R('lrem', 'l', -1, 'x')", 1099),
    ("R('linsert', 'l', 'after', 'e7', 'x') R('lrem', 'l', 1, 'x')", 2394),
    ("R('bitpos', 'b', 1)", 418), ("R('sintercard', 2, 's', 't', 'limit', 5)", 836),
    ("R('sscan', 's', 0)", 2574), ("R('rename', 'l', 'm') R('rename', 'm', 'l')", 1772),
  ]

  private let call = Harness()

  init() {
    let items = (1...10_000).map { "e\($0)" }
    for head in ["RPUSH l", "SADD s"] { _ = call.run(bytes(head) + bytes(items)) }
    for line in ["COPY s t", "SETBIT b 8000000 1", "SETBIT b 9 1"] { _ = call.run(bytes(line)) }
  }

  /// The steps of one round.
  private func steps(_ body: String, rounds: Int) -> Int {
    func steps(_ rounds: Int) -> Int {
      let before = call.shard.shard.scripts.spentBytes
      let reply = call("EVAL", Self.start + "for i = 1, \(rounds) do \(body) end", "0")
      #expect(reply == "$-1\r\n", "\(body)")
      return (call.shard.shard.scripts.spentBytes - before) / Shard.scriptStepBytes
    }
    return (steps(rounds + 1) - steps(1)) / rounds
  }

  @Test("the budget pays for what Redis does in well over two seconds")
  func enough() {
    for (body, nanoseconds) in Self.loops {
      let rounds = Int(ScriptLimits().steps) / max(steps(body, rounds: 40_000 / nanoseconds + 5), 1)
      #expect(rounds * nanoseconds > 3_300_000_000, "\(body)")
    }
  }

  @Test("a search that goes far pays for that")
  func farSearches() {
    for (body, least) in [
      ("R('lpos', 'l', 'none')", 40_000), ("R('lpos', 'l', 'e1', 'rank', -1)", 40_000),
      ("R('lrem', 'l', 0, 'e1')", 39_000), ("R('lpos', 'l', 'e2', 'count', 2)", 39_000),
      ("R('bitpos', 'b', 1, 2)", 10_000), ("R('bitpos', 'b', 1, 10, -1, 'bit')", 10_000),
      ("R('sintercard', 2, 's', 't', 'limit', 9000)", 150_000),
    ] { #expect(steps(body, rounds: 1) >= least, "\(body)") }
  }
}
