import Testing

@testable import CycladesStore
@testable import CycladesStoreTests

/// A script may take so many steps, and each of them is to stand for about as much time. So what takes long has to
/// cost many, though it is written in few letters.
@Suite("Costs of scripts", .timeLimit(.minutes(2)))
struct ScriptCostTests {
  private func eval(_ harness: Harness, _ script: String, _ arguments: String...) -> String {
    text(harness.run(bytes(["EVAL", script, "0"] + arguments)))
  }

  /// What the bodies of the loops below find.
  private static let start = """
    local list, few, digits, text = {}, {}, ('3'):rep(8000), ('x'):rep(8000)
    for i = 1, 7900 do list[i] = i end
    for i = 1, 150 do few[i] = i end
    local chain = {}
    for i = 1, 98 do chain = setmetatable({}, {__index = chain}) end
    local function none() end
    local function add(n) if n == 0 then return unpack(list) end return 1, add(n - 1) end
    -- Numbers in an order for which Lua's way to sort takes the square of their count.
    local order, places, last, solid = {}, {}, 0, 0
    for i = 1, 300 do order[i], places[i] = 1000, i end
    table.sort(places, function(a, b)
      if order[a] == 1000 and order[b] == 1000 then
        solid = solid + 1
        if a == last then order[a] = solid else order[b] = solid end
      end
      if order[a] == 1000 then last = a elseif order[b] == 1000 then last = b end
      return order[a] < order[b]
    end)

    """

  @Test(
    "what takes the time of many steps costs as many",
    arguments: [
      ("math.max(...)", 7900), ("bit.bxor(...)", 7900), ("none(...)", 1900), ("type(...)", 1900),
      ("pcall(none, ...)", 1900), ("local x = select(-1, ...)", 1900), ("add(100)", 100_000),
      ("math.max(unpack(few))", 300), ("text:byte(1, 7900)", 7900), ("local x = chain.x", 98),
      ("local x = digits + 1", 500), ("for x = digits, 0 do end", 500),
      ("local x = -digits", 500), ("local x = text .. 'x'", 125), ("tonumber(digits, 10)", 500),
      ("local x = 1e300 / 3 .. ''", 10), ("('%99.99f'):format(1e300)", 200),
      ("('x'):rep(1000)", 60), ("text:find('[y]')", 8000), ("pcall(error)", 20),
      ("redis.sha1hex('')", 50), ("math.fmod(1e308, 1e-308)", 30),
      ("table.sort({unpack(order)})", 6000),
    ])
  func work(body: String, least: Int) {
    let harness = Harness(clusterVersion: .v2)
    func steps(_ rounds: Int) -> Int {
      let before = harness.shard.shard.scripts.spentBytes
      let loop = "local function f(...) for i = 1, \(rounds) do \(body) end end f(unpack(list))"
      #expect(eval(harness, Self.start + loop) == "$-1\\r\\n")
      return (harness.shard.shard.scripts.spentBytes - before) / Shard.scriptStepBytes
    }
    let each = (steps(11) - steps(1)) / 10
    #expect(each >= least, "\(each)")
  }

  @Test(
    "a short script that would go on for minutes is ended",
    arguments: [
      "local m = math.max local function f(...) for i = 1, 30000 do m(...) end end f(unpack(list))",
      "local function f(...) for i = 1, 1e6 do none(...) end end f(unpack(list))",
      "for i = 1, 1e6 do text:byte(1, 7900) end",
      "for i = 1, 1e6 do local x = chain.x end",
      "for i = 1, 1e6 do local x = digits + digits end",
      "for i = 1, 1e6 do table.sort({unpack(order)}) end",
    ])
  func ends(script: String) {
    let reply = eval(Harness(), Self.start + script)
    #expect(reply.hasPrefix("-ERR the script exceeded its step limit"), "\(reply.prefix(200))")
  }

  @Test("what cjson puts together is memory of the script")
  func memoryOfJSON() {
    let harness = Harness()
    let text = String(repeating: "a", count: 15 << 20)
    let refusal = "-ERR the script exceeded its memory limit"
    #expect(eval(harness, "return #cjson.encode({ARGV[1], ARGV[1]})", text).hasPrefix(refusal))
    let decode = "local j = '\"' .. ARGV[1] .. ARGV[1] .. '\"' return #cjson.decode(j)"
    #expect(eval(harness, decode, text).hasPrefix(refusal))
    #expect(
      eval(harness, "return #cjson.encode({ARGV[1]})", String(text.prefix(7 << 20)))
        == ":\((7 << 20) + 4)\\r\\n")
    #expect(
      eval(harness, "return #cjson.decode('\"' .. ARGV[1] .. '\"')", text) == ":\(15 << 20)\\r\\n")
  }
}
