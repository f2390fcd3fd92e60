import CycladesStateMachine
import Testing

@testable import CycladesStore

@Suite("Scripts", .timeLimit(.minutes(2)))
struct ScriptTests {
  func words(_ script: String, keys: [String] = ["k"], _ arguments: String...) -> [[UInt8]] {
    bytes(["EVAL", script, "\(keys.count)"] + keys + arguments)
  }

  func eval(
    _ harness: Harness, _ script: String, keys: [String] = ["k"], _ arguments: String...
  ) -> String {
    text(harness.run(bytes(["EVAL", script, "\(keys.count)"] + keys + arguments)))
  }

  @Test("tables are walked in the same order everywhere, whatever their keys are")
  func orderOfKeys() async {
    let script = """
      local t, s = {}, {}
      for i = 1, 5000 do t[i % 2 == 0 and {} or function() return i end] = i end
      for _, i in pairs(t) do s[#s + 1] = i end
      return table.concat(s, ' ')
      """
    // Side by side, so that each has memory of its own, as in a process of its own.
    let orders = await withTaskGroup(of: String.self) { group in
      for _ in 0..<8 { group.addTask { eval(Harness(), script) } }
      return await group.reduce(into: Set<String>()) { $0.insert($1) }
    }
    #expect(orders.count == 1 && orders.first!.utf8.count > 20_000)
  }

  @Test("only a leader's replica has somebody to tell what scripts publish, and not of all users")
  func publishing() {
    let harness = Harness()
    let script = "return redis.call('publish', 'news', 'first')"
    #expect(eval(harness, script) == ":0\\r\\n")
    let outbox = Outbox()
    harness.shard.outbox = outbox
    #expect(eval(harness, script) == ":0\\r\\n")
    #expect(text(harness.run(bytes(["EVALQUIET", script, "0"]))).hasPrefix("-NOPERM"))
    #expect(text(harness.run(bytes(["EVALKEYS", script, "0"]))).hasPrefix("-NOPERM"))
    #expect(outbox.take().map(\.channel) == [Array("news".utf8)])
    #expect(outbox.take().isEmpty)
  }

  @Test("EVALKEYS lets a script use the keys it is given, and no other")
  func keysGiven() {
    let harness = Harness()
    func run(_ script: String) -> String {
      text(harness.run(bytes(["EVALKEYS", script, "2", "a", "b"])))
    }
    #expect(
      run("redis.call('set', 'a', 1) return redis.call('copy', KEYS[1], 'b')").hasPrefix(":1"))
    #expect(run("return redis.call('sort', 'a', 'by', 'nosort')").hasPrefix("-WRONGTYPE"))
    for call in [
      "'get', 'c'", "'mget', 'a', 'c'", "'rename', 'a', 'c'", "'sort', 'a', 'get', 'c*'",
      "'sort', 'a', 'by', 'c*\u{301}'",
      "'keys', '*'", "'scan', '0'", "'dbsize'",
    ] {
      #expect(run("return redis.call(\(call))").hasPrefix("-NOPERM"), "\(call)")
    }
  }

  @Test("no script takes its replicas down, nor holds them up for long")
  func attacks() {
    let harness = Harness()
    for (script, reply) in [
      ("xpcall(function() while true do end end, function() while true do end end)", "-ERR"),
      ("return unpack({}, 0, 2147483647)", "-ERR user_script:1: too many results to unpack"),
      ("return {unpack({1, 2, 3}, 2)}", "*2"),
      ("return bit.tohex(1, -2147483648)", "$8\\r\\n00000001"),
      ("return bit.tohex(10, 2147483648) .. bit.tohex(10, -2) .. bit.tohex(10)", "$18"),
      (
        "local f = getmetatable(_G).__index setmetatable(_G, nil) f(_G, 'bit') return tostring(x)",
        "$3\\r\\nnil"
      ),
      ("return (('b'):rep(1000):rep(400)):find('[' .. ('a'):rep(1000):rep(400) .. ']')", "-ERR"),
      (
        "local t = {} for i = 1, 100000 do t[i] = i end "
          + "while true do table.foreachi(t, math.randomseed) end", "-ERR"
      ),
      (
        "local s = 0 table.foreach({1, 2, 3}, function(k, v) s = s + k * v end) return s", ":14"
      ),
      ("return table.foreachi({4, 5, 6}, function(i, v) if v == 5 then return i end end)", ":2"),
      ("return redis.call('set', ('k'):rep(600000), 'v')", "-ERR the key is longer"),
    ] {
      let start = CPUClock.now
      let answer = eval(harness, script)
      #expect(answer.hasPrefix(reply), "\(script): \(answer.prefix(200))")
      #expect(CPUClock.now - start < .seconds(30), "\(script)")
    }
  }

  @Test("a script may go on looking into a value that is large")
  func largeValues() {
    let harness = Harness()
    let member = String(repeating: "m", count: 100)
    for first in stride(from: 0, to: 200_000, by: 1000) {
      _ = harness.run(
        bytes(["ZADD", "k"] + (first..<first + 1000).flatMap { ["\($0)", "\(member)\($0)"] }))
    }
    let script = "for i = 1, 2000 do redis.call('zrange', 'k', i, i) end return 1"
    #expect(eval(harness, script) == ":1\\r\\n")
  }

  @Test("a script that is too much ends before a command, and not behind it")
  func endBeforeCommand() {
    let harness = Harness(clusterVersion: .v2)
    let long = String(repeating: "x", count: 1 << 20)
    for number in 1...60 {
      _ = harness.run(bytes(["RPUSH", "k", "\(number)", "\(long)\(number)"]))
    }
    let script = "for i = 1, 60 do redis.call('lrem', KEYS[1], 0, i) redis.call('incr', 'n') end"
    #expect(eval(harness, script).hasPrefix("-ERR the script exceeded its step limit"))
    let removed = harness("GET", "n").split(separator: "\r\n").last.flatMap { Int($0) } ?? 0
    #expect(removed > 5 && harness("LLEN", "k") == ":\(120 - removed)\r\n")
  }

  @Test("what a script pops stays when the script has no room for it")
  func largePops() {
    let harness = Harness(clusterVersion: .v2)
    for start in stride(from: 0, to: 500_000, by: 10_000) {
      _ = harness.run(bytes(["RPUSH", "k"] + (start..<start + 10_000).map { "\($0)" }))
    }
    let refusal = "-ERR the reply is longer than a script's remaining"
    #expect(eval(harness, "return redis.call('lpop', KEYS[1], 500000)").hasPrefix(refusal))
    #expect(eval(harness, "return #redis.call('lpop', KEYS[1], 100000)") == ":100000\\r\\n")
    let reply = harness.run(words("return redis.call('lpop', KEYS[1], 300000)"))
    #expect(reply.starts(with: Array("*300000".utf8)))
    #expect(harness("LLEN", "k") == ":100000\r\n")
  }

  /// Each line is a script, run with the key `k` and the arguments `a` and `2`. They are run in this order,
  /// and find what those before them wrote.
  private static let scripts = #"""
    return {1, 'x', {2, 'y', {}}, 3.99, -3.99, true, false, 5}
    return {1, nil, 3}
    return nil
    return 'text with\nlines'
    return redis.status_reply('FINE')
    return redis.error_reply('MY thing')
    return redis.error_reply('thing')
    return redis.error_reply('-MY thing')
    return {ok = 'two\nlines'}
    return {err = 'raw words'}
    return {KEYS[1], ARGV[1], ARGV[2], #KEYS, #ARGV}
    return redis.call('SET', KEYS[1], ARGV[1])
    return redis.call('get', KEYS[1])
    return redis.call('incr', KEYS[1])
    return redis.pcall('incr', KEYS[1])
    return redis.pcall('incr', KEYS[1]).err
    local fine, why = pcall(redis.call, 'incr', 'k') return {tostring(fine), why}
    local fine, why = pcall(error, {a = 1}) return {tostring(fine), type(why)}
    local fine, why = pcall(error) return {tostring(fine), type(why)}
    return {pcall(function(a, b) return a + b end, 1, 2)}
    return redis.call('get', 'none') == false
    return redis.call('hgetall', 'none')
    redis.call('set', 'n', 10) return redis.call('incrby', 'n', 2.0)
    redis.call('set', 'n', 1 / 3) return redis.call('get', 'n')
    redis.call('set', 'n', 12345678901234567) return redis.call('get', 'n')
    redis.call('rpush', 'l', 'a', 'b', 'c') return redis.call('lrange', 'l', 0, -1)
    return #redis.call('lrange', 'l', 0, -1)
    redis.call('hset', 'h', 'f', 'v') return redis.call('hgetall', 'h')
    return redis.call('nosuch')
    return redis.call('get')
    return redis.call()
    return redis.call(1, {})
    return redis.pcall('get', false)
    return redis.call('subscribe', 'x')
    return redis.call('publish', 'x', 'y') + redis.call('spublish', 'x', 'y')
    return redis.call('publish', 'x')
    return redis.call('eval', 'return 1', 0)
    return redis.sha1hex('some text')
    error('boom')
    error({err = 'MY boom'})
    local a = 1\n\nerror('on the third line')
    global = 1
    return global
    return 1 +
    if
    return nil .. 'x'
    return ('x').nosuch()
    return tostring(1e15) .. ' ' .. tostring(1e100) .. ' ' .. tostring(0.1) .. ' ' .. 1 / 3
    return tonumber('0x10') + tonumber('  7  ')
    return tostring(nil) .. tostring(true) .. type(tostring) .. tostring(12)
    return {select('#', 1, nil, 3), select(2, 'a', 'b')}
    local t = {3, 1, 2} table.sort(t) return t
    local t = {3, 1, 2} table.sort(t, function(a, b) return a > b end) return t
    local t = {1, 2, 3} table.insert(t, 4) table.insert(t, 1, 0) return t
    local t = {1, 2, 3} return {table.remove(t, 1), table.remove(t), #t}
    return table.remove({}) == nil
    return table.concat({1, 2, 'x'}, ', ')
    return table.concat({1, {}, 3})
    return {unpack({1, 2, 3})}
    local t = setmetatable({}, {__index = function(_, k) return k .. '!' end}) return t.x
    return ('abc'):rep(3) .. ('x'):rep(0) .. ('x'):rep(-1)
    return {('hello world'):find('o w'), ('hello'):find('l+'), ('a.b'):find('.', 1, true)}
    return {('key = value'):match('^(%w+)%s*=%s*(%w+)$')}
    local t = {} for k, v in ('a=1, b=2'):gmatch('(%w+)=(%w+)') do t[#t + 1] = k .. v end return t
    return {('hello world'):gsub('o', '0', 1)}
    return {('hello'):gsub('', '-')}
    return {('$name is $age'):gsub('%$(%w+)', {name = 'Lua', age = 28})}
    return {('abc'):gsub('%w', '%0%0')}
    return {('abc'):gsub('%w', function(c) if c == 'b' then return false end return c:upper() end)}
    return ('abc'):gsub('%w', '%2')
    return ('x'):find('[a')
    return ('x'):find('%')
    return ('x'):gsub('x', true)
    return ('%d %5.2f %s %q'):format(3, 2.5, 'x', 'a "b"')
    return {('abc'):byte(1, -1)}
    return string.char(104, 105) .. ('Hi'):lower() .. ('Hi'):upper() .. ('Hi'):reverse()
    return {math.floor(2.7), math.max(1, 5, 3), math.min(4, 2), math.abs(-3), 7 % 3, -7 % 3, 2 ^ 10}
    return cjson.encode({1, 2, {a = 'x'}})
    return cjson.encode(5) .. cjson.encode('5') .. cjson.encode({5, '5'})
    return cjson.decode('{"a": [1, 2, {"b": null}]}').a[2]
    return cjson.decode('nonsense')
    return cjson.encode({[1] = 1, [1000] = 2})
    return tostring(cjson.decode('[null]')[1] == cjson.null)
    return {bit.band(12, 10), bit.bor(12, 10), bit.bxor(12, 10), bit.lshift(1, 4), bit.tohex(255)}
    local t = {} t[1] = t return #t
    return cmsgpack.unpack('\207\255\255\255\255\255\255\255\254')
    return cmsgpack.unpack('\196\001a')
    return cmsgpack.pack()
    return cmsgpack.pack(1, 'a', nil, true, false, redis.call, {})
    return cmsgpack.pack(3.5, 1e300, 0.1, -0.0, 1 / 0, -1 / 0, 0 / 0, 2 ^ 63, 2 ^ 64, -2 ^ 63, 2 ^ 53)
    return {cmsgpack.unpack('\001\002\003')}
    return {cmsgpack.unpack_one('\001\002\003'), cmsgpack.unpack_one('\001\002\003', 1)}
    return {cmsgpack.unpack_one('\001', 1), cmsgpack.unpack_one('')}
    return {cmsgpack.unpack_limit('\001\002\003', 2)}
    return {cmsgpack.unpack_limit('\001\002\003', 5, 1)}
    return {cmsgpack.unpack_limit('\001\002\003', 0)}
    return cmsgpack.unpack_limit('\001', 1, -1)
    return cmsgpack.unpack_limit('\001', 1, 9)
    return cmsgpack.unpack('\146\001')
    return cmsgpack.unpack('\221\255\255\255\255')
    return cmsgpack.pack({1, 2, nil, 4}, {[1] = 1, [3] = 2}, {[1.5] = 1}, {[-1] = 1})
    local t = {} t[1] = t return cmsgpack.pack(t)
    return cmsgpack.unpack(12)
    return cmsgpack.unpack({})
    return cmsgpack.unpack(('\145'):rep(5000))
    return #cmsgpack.pack(cmsgpack.unpack(('\145'):rep(3000) .. '\001'))
    return struct.pack('z', 1)
    return struct.pack('i33', 1)
    return struct.pack('i16I8i8i8bB', -2, 2 ^ 63, 2 ^ 70, -2 ^ 70, -1.7, 300)
    return struct.pack('!i1i4!4i1d!16i1i16', 1, 2, 3, 4, 5, 6)
    return struct.pack('!3i', 1)
    return struct.pack('c3', 'ab')
    return struct.pack('c3c0csxf', 'abcd', 'abcd', 'abcd', 'ab', 0.1)
    return struct.pack('i')
    return struct.pack('i', 'x')
    return struct.pack('>i3<i3 hd', -2, -2, '5', 'nan')
    return {struct.unpack('I16', '\001' .. ('\000'):rep(15))}
    return {struct.unpack('i5bB>H', '\255\255\255\255\255\255\255\001\002')}
    return {struct.unpack('Bc0sc0', '\003abcd\000')}
    return {struct.unpack('Bc0', '\005abcd')}
    return {struct.unpack('c0', 'abcd')}
    return {struct.unpack('s', 'abcd')}
    return {struct.unpack('s', 'ab\000cd', 2)}
    return struct.unpack('i4', 'abc')
    return struct.unpack('i1', 'abc', 5)
    return struct.unpack('i1', 'abc', 0)
    return {struct.size('!i1i8'), struct.size('hlTfdiIbxB'), struct.size('!8bi3'), struct.size('')}
    return struct.size('s')
    return struct.size('c0')
    return struct.size('i99999999999')
    return redis.call('hset', KEYS[1], 'f', 'v')
    redis.call('set', 'x', '1') redis.call('incr', 'k') redis.call('set', 'x', '2')
    return redis.call('get', 'x')
    return redis.call('zadd', 'z', 1, 'a', 2.5, 'b')
    return redis.call('zrange', 'z', 0, -1, 'WITHSCORES')
    return redis.call('mget', 'x', 'none', 'k')
    redis.call('set', 'm', 1) return {redis.call('copy', 'm', 'c', 'DB', 3), redis.call('move', 'm', 4)}
    return redis.call('exists', 'm', 'c', 'x')
    return redis.setresp(2)
    redis.log(redis.LOG_WARNING, 'x') return 1
    redis.replicate_commands() return 1
    return {redis.LOG_NOTICE, redis.REPL_ALL, redis.REDIS_VERSION_NUM, redis.REDIS_VERSION}
    return {double = 3.5}
    return {1, {double = 0.1}, {double = -1e300}, 'x'}
    return {map = {a = 1}}
    return {map = {a = {map = {b = {1, 2}}}}}
    return {set = {a = true}}
    return {map = {}, ok = 'both'}
    return {map = 1, double = 'x'}
    return {big_number = '123456789012345678901234567890'}
    return {xpcall(function(...) return 5, select('#', ...) end, function(e) return e end, 1, 2)}
    return {xpcall(function() error('x') end, function(e) return e .. '!' end)}
    return {xpcall(function() error({}) end, function(e) return type(e) end)}
    redis.setresp(3) return redis.call('hset', 'h', 'f', 'v') + redis.call('sadd', 's', 'm')
    redis.setresp(3) return redis.call('hgetall', 'h')
    redis.setresp(3) return redis.call('hgetall', 'h').map.f
    redis.setresp(3) return redis.call('smembers', 's')
    redis.setresp(3) return tostring(redis.call('smembers', 's').set.m)
    redis.setresp(3) return {redis.call('zscore', 'z', 'b'), redis.call('zrange', 'z', 0, -1, 'WITHSCORES')}
    redis.setresp(3) return tostring(redis.call('get', 'none'))
    redis.setresp(3) redis.setresp(2) return redis.call('hgetall', 'h')
    return redis.setresp(4)
    return redis.setresp()
    return {redis.call('ping'), redis.call('ping', 'x'), redis.call('echo', 'y')}
    redis.call('select', 5) redis.call('set', 'k', 'five') return redis.call('get', 'k')
    return redis.call('get', 'k')
    return redis.call('select', 99)
    return redis.call('select', 'x')
    return redis.call('xread', 'BLOCK', 0, 'STREAMS', 'stream', '$')
    return redis.call('xread', 'STREAMS', 'stream', '$')
    local t = {} for i = 1, 7900 do t[i] = i end return redis.call('rpush', 'long', unpack(t))
    cjson.encode_max_depth(1) return {tostring((pcall(cjson.encode, {{1}}))), cjson.encode({1})}
    """#

  @Test(
    "scripts are answered as by Redis", .enabled(if: RedisServer.isInstalled),
    arguments: [RESPVersion.v2, .v3])
  func asRedis(version: RESPVersion) throws {
    let redis = try RedisServer()
    _ = try redis.call("HELLO", "\(version.rawValue)")
    let harness = Harness()
    // Cluster version 3 writes doubles and its own version as later servers do.
    let changed = ["1 / 3) return redis", "REDIS_VERSION", "{double = 0.1}"]
    harness.version = version
    // Scripts do not notice in which database they are.
    harness.database = version == .v3 ? 2 : 0
    _ = try redis.call("SELECT", "\(harness.database)")
    for line in Self.scripts.split(separator: "\n") {
      let command = words(String(line).replacing("\\n", with: "\n"), "a", "2")
      harness.shard.shard.clusterVersion = changed.contains { line.contains($0) } ? .v2 : .latest
      #expect(text(harness.run(command)) == text(try redis.call([command])[0]), "\(line)")
    }
    for line in [
      "EVAL 1 2 a", "EVAL 1 -1", "EVAL 1 x", "EVAL 1", "EVAL_RO return 0",
      "EVAL #!lua 0", "EVAL #!lua\nerror('x') 0", "EVAL #!python\nreturn 0",
      "EVAL #!luax\nreturn 0",
    ] {
      #expect(text(harness.run(bytes(line))) == text(try redis.call([bytes(line)])[0]), "\(line)")
    }
    let write = "return redis.call('set', 'k', '1')"
    for command in [
      ["EVAL_RO", "return redis.call('publish', 'a', 'b')", "0"],
      ["EVAL", "#!lua flags=no-writes\nreturn redis.call('publish', 'a', 'b')", "0"],
      ["EVAL_RO", write, "1", "k"], ["EVAL", "#!lua flags=no-writes\n\(write)", "1", "k"],
      ["EVAL", "#!lua flags=no-cluster,odd\nreturn 1", "0"],
      ["EVAL", "#!lua odd=1\nreturn 1", "0"],
      ["EVAL", "#!lua flags=allow-stale\nreturn 1", "0"],
    ].map(bytes) {
      #expect(text(harness.run(command)) == text(try redis.call([command])[0]))
    }
  }

  @Test("random patterns match what Lua's match", .enabled(if: RedisServer.isInstalled))
  func patterns() throws {
    let redis = try RedisServer()
    let harness = Harness()
    var random = SeededRandom(11)
    let pieces = [
      "a", "b", "x", ".", "%a", "%d", "%W", "[ab]", "[^a]", "[a-c1]", "[]x]", "%b()", "%f[%a]",
      "(", ")", "()", "%1", "*", "+", "-", "?", "^", "$", "%", "%.", "[%d_]",
    ]
    let script = """
      local subject, pattern = ARGV[1], ARGV[2]
      local out = {}
      local function add(...) for i = 1, select('#', ...) do out[#out + 1] = tostring(select(i, ...)) end end
      add(pcall(string.find, subject, pattern))
      add(pcall(string.match, subject, pattern, 2))
      add(pcall(string.gsub, subject, pattern, '<%0>'))
      add(pcall(function()
        local count = 0
        for a, b in subject:gmatch(pattern) do add(a, b) count = count + 1 if count > 20 then break end end
      end))
      return out
      """
    var matched = 0
    for _ in 0..<3000 {
      let pattern = (0..<Int.random(in: 1...6, using: &random)).map { _ in
        pieces.randomElement(using: &random)!
      }.joined()
      let subject = (0..<Int.random(in: 0...8, using: &random)).map { _ in
        ["a", "b", "x", "1", "(", ")", ".", "_"].randomElement(using: &random)!
      }.joined()
      let command = words(script, subject, pattern)
      let ours = text(harness.run(command))
      #expect(ours == text(try redis.call([command])[0]), "'\(subject)' and '\(pattern)'")
      if ours.contains("true") { matched += 1 }
    }
    #expect(matched > 1000)
  }

  @Test("to compile a script is paid for, by what takes the compiler long")
  func compiling() {
    let harness = Harness(clusterVersion: .v2)
    func steps(_ script: String) -> Int? {
      let before = harness.shard.shard.scripts.spentBytes
      let reply = eval(harness, script)
      guard !reply.hasPrefix("-ERR the script exceeded its step limit") else { return nil }
      #expect(reply == "$-1\\r\\n", "\(reply.prefix(200))")
      return (harness.shard.shard.scripts.spentBytes - before) / Shard.scriptStepBytes
    }
    let choice = "return " + String(repeating: "x or ", count: 50_000) + "y"
    #expect(steps(choice) == nil)
    let locals = "function f() local " + Array(repeating: "a", count: 190).joined(separator: ",")
    let names = " x = x" + String(repeating: "+x", count: 30_000)
    func nested(_ depth: Int) -> String {
      "do return end " + String(repeating: locals + " ", count: depth) + names
        + String(repeating: " end", count: depth)
    }
    #expect(steps(nested(180)) == nil)
    // As long as those of queues are.
    let usual =
      "local function f(a, b) if a and b or not a then return redis.call('get', a) end end\n"
    for script in [String(repeating: "do \(usual) end ", count: 600), nested(2)] {
      #expect(steps(script).map { $0 < 200_000 } == true)
    }
  }

  @Test("a script does the same on every replica, whatever ran there before")
  func isDeterministic() throws {
    let script = """
      local t = {}
      for i = 1, 50 do t['k' .. math.random(1000)] = i end
      for name, value in pairs(t) do redis.call('rpush', KEYS[1], name, value) end
      redis.call('sadd', 'set', unpack(redis.call('lrange', KEYS[1], 0, 20)))
      redis.call('lpush', KEYS[1], redis.call('spop', 'set'), redis.call('time')[1], tostring(t))
      return redis.call('lrange', KEYS[1], 0, -1)
      """
    let harnesses = [Harness(), Harness()]
    for step in 0..<20 {
      // One of them runs other scripts in between, which only read.
      let query =
        "local t = {} for i = 1, \(step * 100) do t[i] = {i .. ''} end return cjson.encode(t)"
      _ = harnesses[1].run(bytes(["EVAL_RO", query, "0"]))
      harnesses[1].slot = harnesses[0].slot
      let replies = harnesses.map { eval($0, script) }
      #expect(replies[0] == replies[1])
      #expect(harnesses[0].shard.digest == harnesses[1].shard.digest)
    }
  }

  @Test("a script that may only read changes nothing in a transaction either")
  func readsInTransaction() {
    let harness = Harness()
    for name in ["EVAL_RO", "EVALKEYS_RO"] {
      for call in ["'set', KEYS[1], 'x'", "'publish', 'news', 'x'"] {
        let reply = harness.transaction([bytes([name, "return redis.call(\(call))", "1", "k"])])
        #expect(text(reply).hasPrefix("*1\\r\\n-"), "\(name) \(call): \(text(reply))")
      }
    }
    #expect(harness("GET", "k") == "$-1\r\n")
  }

  @Test("what such a script draws at random is the same on every replica")
  func drawsInTransaction() {
    let harnesses = [Harness(), Harness()]
    for harness in harnesses { _ = harness.run(bytes(["SADD", "k"] + (0..<100).map(String.init))) }
    // Reads that only one of them was asked.
    for _ in 0..<3 { _ = harnesses[1]("SRANDMEMBER", "k", "5") }
    let script = "return redis.call('srandmember', KEYS[1], 5)"
    let replies = harnesses.map { harness in
      harness.slot = 1000
      return harness.transaction([bytes(["EVAL_RO", script, "1", "k"])])
    }
    #expect(replies[0] == replies[1])
  }

  @Test("scripts may look for keys, and find the same on replicas with another past")
  func looksForKeys() {
    let names = (0..<500).map { "job:\($0)" }
    let harnesses = [Harness(), Harness()]
    for name in names { _ = harnesses[0]("SET", name, "1") }
    // A table that has been larger, and was filled in another order.
    for number in 0..<20_000 { _ = harnesses[1]("SET", "gone:\(number)", "1") }
    for name in names.reversed() { _ = harnesses[1]("SET", name, "1") }
    for number in 0..<20_000 { _ = harnesses[1]("DEL", "gone:\(number)") }
    for harness in harnesses { harness.slot = 100_000 }
    func both(_ script: String) -> String {
      let replies = harnesses.map { eval($0, script) }
      #expect(replies[0] == replies[1], "\(script)")
      return replies[0]
    }
    #expect(both("return redis.call('dbsize')") == ":500\\r\\n")
    #expect(both("return #redis.call('keys', 'job:1*')") == ":111\\r\\n")
    #expect(both("return redis.call('keys', '*')").contains("job:499"))
    #expect(both("return redis.call('scan', 0, 'count', 500)[1]") == "$1\\r\\n0\\r\\n")
    #expect(both("return #redis.call('scan', 0, 'count', 7)[2]") == ":7\\r\\n")
    #expect(both("return redis.call('scan', 'x')").hasPrefix("-ERR invalid cursor"))
    #expect(both("return redis.call('scan', 0, 'count')").hasPrefix("-ERR syntax error"))
    for _ in 0..<20 { #expect(both("return redis.call('randomkey')").contains("job:")) }
    #expect(
      both("redis.call('select', 3) return {redis.call('dbsize'), #redis.call('keys', '*')}")
        == "*2\\r\\n:0\\r\\n:0\\r\\n")
    #expect(both("return redis.call('del', unpack(redis.call('keys', 'job:*')))") == ":500\\r\\n")
    #expect(harnesses[0].shard.digest == harnesses[1].shard.digest)
    #expect(both("return redis.call('randomkey')") == "$-1\\r\\n")
  }

  @Test("where there are other shards, a script keeps to the slots of its keys")
  func staysInSlots() {
    let harness = Harness(isAlone: false)
    #expect(eval(harness, "return redis.call('set', '{k}2', 1)") == "+OK\\r\\n")
    let refusal = eval(harness, "return redis.call('set', 'other', 1)")
    #expect(refusal.hasPrefix("-ERR Script attempted to access a non local key in a cluster node"))
    #expect(eval(harness, "return redis.call('flushall')").hasPrefix("-ERR This Redis command"))
    #expect(eval(harness, "return redis.call('keys', '*')").hasPrefix("-ERR 'keys' needs all"))
  }

  @Test("with no memory left, scripts may free some")
  func outOfMemory() {
    let harness = Harness(memoryBytesMax: 1000)
    _ = harness.run(bytes(["SET", "k", String(repeating: "x", count: 2000)]))
    #expect(eval(harness, "return redis.call('set', 'a', 1)").hasPrefix("-OOM command not allowed"))
    #expect(eval(harness, "return redis.call('del', 'k')") == ":1\\r\\n")
    #expect(eval(harness, "return redis.call('set', 'a', 1)") == "+OK\\r\\n")
  }

  @Test("with no memory left, a script ends what it has begun, or does as it says")
  func endsWhatItBegan() {
    let harness = Harness(memoryBytesMax: 2000)
    _ = harness("RPUSH", "wait", "a", "b")
    _ = harness("SET", "filler", String(repeating: "x", count: 3000))
    #expect(eval(harness, "return redis.call('rpush', 'active', 'x')").hasPrefix("-OOM"))
    let move = "local j = redis.call('lpop', 'wait') redis.call('rpush', 'active', j) return j"
    #expect(eval(harness, move) == "$1\\r\\na\\r\\n")
    #expect(text(harness.run(bytes("LRANGE active 0 -1"))) == "*1\\r\\n$1\\r\\na\\r\\n")
    let insists = "#!lua flags=allow-oom\nreturn redis.call('set', 'k', 'v')"
    #expect(eval(harness, insists) == "+OK\\r\\n")
  }

  @Test("names and flaws of scripts")
  func names() {
    #expect(
      Script.name(of: Array("return 1".utf8).rawSpan) == "e0e1f9fabfc9d4800c877a703b823ac0578ff8db")
    #expect(Script.compileError(in: Array("return 1".utf8).rawSpan) == nil)
    #expect(
      Script.compileError(in: Array("return ((".utf8).rawSpan)
        == "ERR Error compiling script (new function): user_script:1: unexpected symbol near '<eof>'"
    )
  }
}
