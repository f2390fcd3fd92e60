import CycladesStateMachine
import Testing

@testable import CycladesStore
@testable import CycladesStoreTests

extension ScriptTests {
  @Test("random values are packed and unpacked as by Redis", .enabled(if: RedisServer.isInstalled))
  func packing() throws {
    let redis = try RedisServer()
    let harness = Harness()
    var random = SeededRandom(12)
    func value(_ depth: Int) -> String {
      switch Int.random(in: 0..<(depth < 4 ? 9 : 6), using: &random) {
      case 0: return ["true", "false", "-0.0", "1 / 0"].randomElement(using: &random)!
      case 1:
        let shift = Int64.random(in: 0..<64, using: &random)
        return "\(Int64.random(in: .min ... .max, using: &random) >> shift)"
      case 2: return "\(Double.random(in: -1e9...1e9, using: &random))"
      case 3: return "\(Int.random(in: -4096...4096, using: &random)) / 8"
      case 4: return "('x'):rep(\([0, 1, 31, 32, 255, 256, 65536].randomElement(using: &random)!))"
      case 5: return "'\\\(Int.random(in: 100...255, using: &random))'"
      case 6: return "{k = \(value(depth + 1))}"
      default:
        let items = (0..<Int.random(in: 0...18, using: &random)).map { _ in value(depth + 1) }
        return "{\(items.joined(separator: ", "))}"
      }
    }
    for _ in 0..<1000 {
      let script = """
        local packed = cmsgpack.pack(\(value(0)))
        local cut = packed:sub(1, \(Int.random(in: 1...40, using: &random)))
        return {packed, cjson.encode(cmsgpack.unpack(packed) or 0), {pcall(cmsgpack.unpack, cut)}}
        """
      let command = words(script)
      #expect(text(harness.run(command)) == text(try redis.call([command])[0]), "\(script)")
    }
    let options = [
      "b", "B", "h", "H", "l", "T", "i3", "I5", "i12", "f", "d", "c2", "s", "x", ">", "<", "!",
      "!2",
    ]
    for _ in 0..<1000 {
      let format = (0..<8).map { _ in options.randomElement(using: &random)! }.joined()
      let values = (0..<8).map { _ in "'\(Int.random(in: -70000...70000, using: &random))'" }
      let script = """
        local packed = struct.pack('\(format)', \(values.joined(separator: ", ")))
        local found = {struct.unpack('\(format)', packed)}
        for i = 1, #found do found[i] = tostring(found[i]) end
        return {packed, found, {pcall(struct.size, '\(format)')}}
        """
      let command = words(script)
      #expect(text(harness.run(command)) == text(try redis.call([command])[0]), "\(script)")
    }
  }

  @Test(
    "no script goes on for ever, whatever it does",
    arguments: [
      "while true do end",
      "while true do pcall(function() while true do end end) end",
      "local t = setmetatable({}, {__index = function(t, k) return t[k + 1] end}) return t[1]",
      "return ('x'):rep(2000):find('x*x*x*x*x*x*y')",
      "return ('x'):rep(2000):gsub('x-x-x-x-y', '')",
      "local s = 'x' while true do s = s .. s end",
      "local t = {} while true do t[#t + 1] = {} end",
      "local t = {} while true do table.insert(t, 1, 1) end",
      "while true do redis.call('get', 'k') end",
      "while true do redis.pcall('nosuch') end",
      "while true do redis.call('append', 'big', ('x'):rep(100000)) redis.call('getrange', 'big', 0, 0) end",
      "local t = {} for i = 1, 60 do t = {t, t} end return t",
      "local t = {} for i = 1, 60 do t = {t, t} end return cjson.encode(t)",
      "local t = {} for i = 1, 15 do t = {t, t, t, t, t, t, t, t} end return cmsgpack.pack(t)",
      "local s = ('\\145'):rep(2000) while true do cmsgpack.unpack(s .. '\\001') end",
      "local s = ('x'):rep(3e7) while true do cmsgpack.pack(s) end",
      "local s = ('x'):rep(3e7) while true do struct.pack('s', s) end",
      "local s = (' '):rep(3e7) while true do struct.size(s) end",
      "local s, t = ('x'):rep(1e6), {} for i = 1, 1e4 do t[i] = s end return t",
      "local s, t = ('x'):rep(1e6), {} for i = 1, 1e4 do t[i] = s end return cjson.encode(t)",
      "local s, t = ('x'):rep(1e6), {} for i = 1, 2e3 do t[i] = s end redis.call('rpush', 'l', unpack(t))",
      "local s = ('x'):rep(3e7) while true do redis.call('set', 'k', s) end",
      "return ('x'):rep(1e9)", "return (''):rep(2e9)",
      "local t = {ok = ('x'):rep(1e7)} local r = {} for i = 1, 1000 do r[i] = t end return r",
      "local t = {[('k'):rep(1e7)] = 1} local r = {} for i = 1, 1e3 do r[i] = t end return cjson.encode(r)",
      "cjson.encode_sparse_array(false, 0, 1) return cjson.encode({[2e9] = 1})",
      // What takes long though it asks for no memory.
      "local s = ('0'):rep(2e7) while true do tonumber(s) end",
      "local s = ('0'):rep(2e7) while true do math.abs(s) end",
      "local s = ('0'):rep(2e7) while true do local n = s + 1 end",
      "local s = ('0'):rep(2e7) while true do for i = s, s do end end",
      "local s = ('x'):rep(3e7) while true do s:sub(1, -1) end",
      "local s = ('x'):rep(3e7) while true do s:find('(.*)') end",
      "local s = ('x'):rep(3e7) while true do pcall(error, s) end",
      "local s = ('x'):rep(2e7) local a, b = s .. 'a', s .. 'b' while true do local c = a < b end",
      "local s = ('x'):rep(2e7) local a = s .. 'a' while true do local b = s .. 'a' end",
      "local s = ('x'):rep(8000) local a, b = s .. 'a', s .. 'b' while true do local c = a < b end",
      "local s, t = ('x'):rep(2e7), {} for i = 1, 1e5 do t[i] = s .. i % 2 end table.sort(t)",
      // Tables that were made for it.
      "local t = {} for i = 0, 1e6 do t[2^52 + i * (2^32 - 1)] = 1 end",
      "local t = {} for i = 0, 3e3 do t[2^52 + i * (2^32 - 1)] = 1 end while true do t[1] = t[2^52] end",
      "local t = {} for i = 1, 1e6 do t[i] = 1 end for i = 1, 1e6 do t[i] = nil end while true do next(t) end",
      "local t = {} for i = 1, 2^20 do t[i] = 1 end for i = 1, 33 do t['a' .. i] = 1 end "
        + "for i = 0, 10 do t[(2^20 + 1) * 2^i] = 1 end while true do t[1] = #t end",
      "local function f() return f() end return f()",
      "local function f() return 1 + f() end return f()",
      "local t = {} t[1] = t return t",
    ])
  func ends(script: String) {
    let harness = Harness()
    let clock = CPUClock()
    var reply = ""
    let time = clock.measure { reply = eval(harness, script) }
    #expect(reply.contains("-") || reply == "$0\\r\\n\\r\\n", "\(reply.prefix(200))")
    #expect(time < .seconds(10), "\(time)")
    #expect(eval(harness, "return redis.call('incr', 'n')") == ":1\\r\\n")
  }

  @Test("texts that differ in few bytes cost a script no more than others")
  func similarTexts() {
    let harness = Harness(clusterVersion: .v2)
    func texts(_ numbers: Range<Int>) -> [String] {
      numbers.map { "\($0)".map { "\($0)a" }.joined() + String(repeating: "a", count: 26) }
    }
    for start in stride(from: 1_000_000, to: 1_300_000, by: 1000) {
      _ = harness.run(bytes(["RPUSH", "l"] + texts(start..<start + 1000)))
    }
    let clock = CPUClock()
    let time = clock.measure {
      #expect(eval(harness, "return #redis.call('lrange', 'l', 0, -1)") == ":300000\\r\\n")
    }
    #expect(time < .seconds(10), "\(time)")
  }

  @Test("texts that were chosen to have the same hash cost what it takes to look at them")
  func collidingTexts() {
    // As Lua hashes short ones.
    func bucket(_ text: String) -> UInt32 {
      let bytes = Array(text.utf8)
      var hash = UInt32(bytes.count)
      for byte in bytes.reversed() { hash ^= (hash << 5) &+ (hash >> 2) &+ UInt32(byte) }
      return hash % 2048
    }
    let texts = (0...).lazy.map { "t\($0)" }.filter { bucket($0) == 5 }.prefix(1000)
    let script = "for i = 1, 1e5 do local x = 't' .. ARGV[1]:sub(2) end return #ARGV"
    func run(_ texts: [String]) -> String {
      text(Harness().run(bytes(["EVAL", script, "0"] + texts)))
    }
    #expect(run((0..<1000).map { "t\($0)" }) == ":1000\\r\\n")
    #expect(run(Array(texts)).hasPrefix("-ERR the script exceeded its step limit"))
  }
}
