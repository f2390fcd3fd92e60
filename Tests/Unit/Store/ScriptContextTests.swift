import CycladesStateMachine
import Testing

@testable import CycladesStore

/// What scripts see from cluster version 3. The expected replies are Valkey 9's.
@Suite("Scripts with a context", .enabled(if: Script.isSupported))
struct ScriptContextTests {
  private static let eval = found(Array("eval".utf8))!
  private static let time = "local t = redis.call('TIME') return t[1] * 1000000 + t[2]"

  private func apply(_ packed: [UInt8], to harness: Harness) -> String {
    var reply = Reply()
    harness.slot += 1
    harness.shard.advance(to: harness.time)
    harness.shard.apply(
      packed.rawSpan, ApplyContext(group: 0, slot: harness.slot, time: harness.time), reply: &reply)
    return String(
      decoding: reply.bytes.map { $0 == 13 ? 32 : $0 }.filter { $0 != 10 }, as: UTF8.self)
  }

  /// The reply, with a space for each line end.
  private func run(_ script: String, on harness: Harness, _ context: ScriptContext = .init())
    -> String
  {
    apply(context.wrap(PackedCommand.pack(Self.eval, bytes([script, "0"]), .v2)), to: harness)
  }

  private func check(_ cases: [(String, String)], _ harness: Harness, _ context: ScriptContext) {
    for (script, expected) in cases {
      let reply = run(script, on: harness, context)
      #expect(reply.hasPrefix(expected), "\(script): \(reply)")
    }
  }

  @Test("TIME rises from call to call, also after a snapshot, and stays close to log time")
  func clock() throws {
    let harness = Harness()
    let first = harness.time * 1000
    var context = ScriptContext()
    context.sentAt = first + 250
    func now(_ harness: Harness) -> UInt64 {
      UInt64(run(Self.time, on: harness, context).dropFirst().dropLast()) ?? 0
    }
    let times = (0..<50).map { _ in now(harness) }
    #expect(zip(times, times.dropFirst()).allSatisfy { $0 < $1 })
    #expect(times[0] >= first + 250 && times[49] < first + 1000)
    #expect(now(try harness.restored()) == now(harness))
    harness.time += 5000
    #expect((0..<1000).contains(now(harness) - harness.time * 1000))
    let wait = """
      local function now() \(Self.time) end
      local start = now() while now() - start < 500 do end
      while os.clock() < 0.002 do end return 1
      """
    #expect(run(wait, on: harness) == ":1 ")
  }

  @Test("PUBLISH and PUBSUB count the subscribers that the sender has reported")
  func subscribers() throws {
    let harness = Harness()
    func update(_ entries: [(SubscriberCounts.Kind, String, Int)], by sender: UInt64, all: Bool)
      -> String
    {
      let entries = entries.map { (kind: $0, name: Array($1.utf8), count: $2) }
      return SubscriberCounts.updates(entries, from: sender, replacesAll: all)
        .map { apply($0, to: harness) }.joined()
    }
    #expect(update([], by: 1, all: false).hasPrefix("-ERR"))
    _ = update([(.channel, "a1", 2), (.channel, "b", 1), (.pattern, "a*", 3)], by: 1, all: true)
    _ = update([(.channel, "b", 0), (.shardChannel, "a1", 7)], by: 1, all: false)
    _ = update([(.channel, "a1", 9)], by: 2, all: true)
    var context = ScriptContext()
    context.subscribers = 1
    let cases = [
      ("return redis.call('publish', 'a' .. 1, '')", ":5 "),
      ("return redis.call('publish', 'b', '')", ":0 "),
      ("return redis.call('spublish', 'a1', '')", ":7 "),
      ("return redis.call('pubsub', 'numsub', 'a1')", "*2 $2 a1 :2 "),
      ("return redis.call('pubsub', 'channels', '*1')", "*1 $2 a1 "),
      ("return redis.call('pubsub', 'numpat')", ":1 "),
    ]
    for shard in [harness, try harness.restored()] { check(cases, shard, context) }
    harness.time += SubscriberCounts.lifetime + 1
    #expect(update([], by: 2, all: false) == "+OK ")
    #expect(update([], by: 1, all: false).hasPrefix("-ERR"))
  }

  @Test("scripts find the libraries and commands that they find in Valkey")
  func libraries() {
    let stopped = "-ERR the script exceeded its"
    check(
      [
        (
          "math.randomseed(42) return {math.random(1e6), math.random(5, 1e6)}", "*2 :744526 :342705"
        ),
        ("math.randomseed(1700000000123456) return math.random(1e9)", ":387443073"),
        ("return {server.REDIS_VERSION, server == redis}", "*2 $5 7.4.0 :1"),
        ("return redis.call('info', 'server'):match('redis_version:(%S+)')", "$5 7.4.0"),
        ("return redis.call('command', 'info', 'get', 'none')[1][2]", ":2"),
        ("return redis.call('command', 'getkeys', 'set', 'a', 'b')", "*1 $1 a"),
        ("return redis.call('cluster', 'keyslot', 'a')", ":15495"),
        ("return redis.call('xread', 'block', 0, 'streams', 's', '$')", "$-1"),
        ("return redis.call('blpop', 'list', 0)", "$-1"),
        ("return redis.call('role')", "-ERR This Redis command is not allowed"),
        ("return redis.call('echo', 0.1) .. redis.call('echo', 1.5e-7)", "$9 0.11.5e-7"),
        (
          "redis.call('set', 'a', 'v') redis.call('restore', 'b', 0, redis.call('dump', 'a')) "
            + "local b = redis.call('get', 'b') redis.call('flushall') "
            + "return {b, redis.call('dbsize')}", "*2 $1 v :0"
        ),
        ("return loadstring('return 1 + ...')(2)", ":3"),
        ("return select(2, loadstring('return +'))", "$49 [string \"return +\"]:1: unexpected"),
        ("return type(loadstring('\\27Lua'))", "$3 nil"),
        ("local t = {'7', 'return '} return load(function() return table.remove(t) end)()", ":7"),
        ("return {table.maxn({[7] = 1, a = 2}), collectgarbage(), gcinfo() > 0}", "*3 :7 :0 :1"),
        (
          "local t = {} return {tostring(t) == tostring(t), tostring(t) ~= tostring({})}",
          "*2 :1 :1"
        ),
        (
          "local j = cjson.new() j.encode_sparse_array(true) return j.encode({[99] = 1})",
          "$8 {\"99\":1}"
        ),
        (
          "local f = coroutine.wrap(function(a) return coroutine.yield(redis.call('echo', a)) end) "
            + "return {f('x'), f(2), select(2, pcall(f))}",
          "*3 $1 x :2 $28 cannot resume dead coroutine"
        ),
        ("return redis.log(9, 'a')", "-ERR Invalid log level."),
        ("coroutine.resume(coroutine.create(function() ('x'):rep(2^31 - 1):rep(9) end))", stopped),
        ("cjson.encode_sparse_array(false, 0) pcall(cjson.encode, {[2^31 - 1] = 1})", stopped),
      ], Harness(), ScriptContext())
    let old = Harness(clusterVersion: .v2)
    #expect(old("EVAL", "return coroutine", "0").contains("nonexistent global"))
    #expect(old("EVAL", "return redis.call('time')[2]", "0") == "$1\r\n0\r\n")
    #expect(Harness()("EVAL", "return redis.call('flushall')", "0").contains("not allowed"))
  }

  @Test("each command of a script is checked against its user's ACL")
  func permissions() {
    var context = ScriptContext()
    context.permissions = ScriptPermissions(
      user: "u",
      selectors: [
        .init(
          names: ["set", "publish", "object|encoding"], keys: [(GlobPattern("a*"), .changes)],
          channels: [GlobPattern("c")]),
        .init(names: ["get", "select|1"], keys: [(GlobPattern("b"), .reads)], channels: []),
      ])
    let failure = "-ERR ACL failure in script: "
    check(
      [
        ("redis.call('select', 1) redis.call('get', 'b') return redis.call('set', 'a1', 1)", "+OK"),
        ("redis.call('get', 'a1')", failure + "No permissions to access a key"),
        ("redis.call('set', 'a1', 1, 'get')", failure + "No permissions to access a key"),
        ("redis.call('publish', 'd', 1)", failure + "No permissions to access a channel"),
        ("redis.call('flushall')", failure + "User u has no permissions to run the 'flushall'"),
        ("redis.call('object', 'freq', 'a')", failure + "User u has no permissions to run the 'o"),
        (
          "return {redis.acl_check_cmd('set', 'a', 1), redis.acl_check_cmd('set', 'b', 1)}",
          "*2 :1 $-1"
        ),
        ("return redis.acl_check_cmd('none')", "-ERR Invalid command passed to"),
      ], Harness(), context)
  }

  @Test("SCAN pages alike on replicas whose tables have different sizes")
  func paging() throws {
    let harness = Harness()
    _ = run("for i = 1, 600 do redis.call('set', i, 1) end", on: harness)
    _ = run("for i = 101, 600 do redis.call('del', i) end", on: harness)
    let script = """
      local cursor, cursors, seen = '0', {}, 0
      repeat
        local page = redis.call('scan', cursor, 'count', 7)
        cursor, seen = page[1], seen + #page[2]
        cursors[#cursors + 1] = cursor
      until cursor == '0'
      return {seen, #cursors, cursors}
      """
    let copy = try harness.restored()
    let reply = run(script, on: harness)
    #expect(reply.hasPrefix("*3 :100 :15 ") && reply == run(script, on: copy))
  }

  @Test("a source is sent once for all calls by name, and costs the same whether it is cached")
  func references() {
    let padding = "-- \(String(repeating: "x", count: 600))\n"
    var context = ScriptContext()
    context.sources = bytes([
      padding + "return redis.call('incr', 'n')",
      "#!lua name=l\n\(padding)server.register_function('f', function() return 'f' end)",
    ])
    context.references = [[1]: .init(source: 0), [2]: .init(source: 1, function: [0x66])]
    let calls = [[1], [2], [1]].map { PackedCommand.pack(Self.eval, [$0, [0x30]], .v2) }
    let packed = context.wrap(
      PackedCommand.pack(code: PackedCommand.transactionCode, [[0x30]] + calls, .v2))
    #expect(apply(packed, to: Harness()) == "*3 :1 $1 f :2 ")
    let measured = padding + "return {os.clock() * 1e6, gcinfo()}"
    #expect(run(measured, on: Harness()) == run(measured, on: Harness()))
    #expect(run(padding + "error('x')", on: Harness()).hasPrefix("-ERR user_script:2: x"))
    #expect(run(padding + "return (", on: Harness()).hasPrefix("-ERR Error compiling script"))
    for end in 0..<40 {
      let cut = PackedCommand.pack(
        code: PackedCommand.scriptContextCode, [Array(packed[24...][..<(24 + end)]), []], .v2)
      #expect(apply(cut, to: Harness()).hasPrefix("-ERR malformed"))
    }
  }
}
