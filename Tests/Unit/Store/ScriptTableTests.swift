import Testing

@testable import CycladesStore

/// Random programs that fill, empty, count and walk tables, run by a shard and by redis-server. Both must say the
/// same of them, also in which order the keys come: Lua does not promise one, but scripts rely on it.
///
/// Texts as keys are left out: our own hash chooses their places, and those of the keys that make way for them.
@Suite(
  "Tables of scripts, against redis-server",
  .enabled(if: RedisServer.isInstalled && Script.isSupported))
struct ScriptTableTests {
  @Test("they are walked as in Redis, whatever was put in and taken out", arguments: 1...2)
  func tables(seed: UInt64) throws {
    let pair = try Pair(.v2)
    var programs = TablePrograms(seed: seed)
    for _ in 0..<DifferentialTests.commandCount / 80 {
      let program = programs.next()
      let differences = try pair.run([[bytes("EVAL")[0], Array(program.utf8), Array("0".utf8)]])
      try #require(differences.isEmpty, "\(program)\n\(differences)")
    }
  }
}

/// Lua's way to sort shows in where it leaves items of which none comes first, and in what it makes of functions that
/// contradict themselves.
@Suite(
  "Sorting in scripts, against redis-server",
  .enabled(if: RedisServer.isInstalled && Script.isSupported))
struct ScriptSortTests {
  @Test("lists come out as in Redis, whatever function is to compare them")
  func lists() throws {
    let pair = try Pair(.v2)
    var random = SeededRandom(3)
    let orders = [
      "", ", function(a, b) return a[1] < b[1] end", ", function(a, b) return a[1] <= b[1] end",
      ", function(a, b) n = (n * 75 + 74) % 65537 return n % 2 == 0 end", ", rawequal",
      ", function() return true end", ", 5",
    ]
    for round in 0..<700 {
      let order = orders[round % orders.count]
      let limit = [2, 10, 1000].randomElement(using: &random)!
      let items = (0..<Int.random(in: 0...60, using: &random)).map { place in
        let item = Int.random(in: 0..<limit, using: &random)
        return order.contains("[1]") ? "{\(item), \(place)}" : "\(item)"
      }
      let program = """
        local n, list = \(round), {\(items.joined(separator: ", "))}
        local fine, why = pcall(table.sort, list\(order))
        return {tostring(fine), why or '', cjson.encode(list)}
        """
      let differences = try pair.run([[bytes("EVAL")[0], Array(program.utf8), Array("0".utf8)]])
      try #require(differences.isEmpty, "\(program)\n\(differences)")
    }
  }
}

private struct TablePrograms {
  private var random: SeededRandom

  init(seed: UInt64) { random = SeededRandom(seed) }

  private static let start = """
    local a, b, said = {}, {1, 2, 3, 4, 5}, {}
    local function say(x) said[#said + 1] = tostring(x) end
    local function walk(t) for k, v in pairs(t) do say(k) say(v) end end
    """
  private static let end = "\nwalk(a) walk(b) say(#a) say(#b) return table.concat(said, ' ')"

  mutating func next() -> String {
    let lines = (0..<number(5...80)).map { _ in line() }
    return Self.start + "\n" + lines.joined(separator: "\n") + Self.end
  }

  private mutating func number(_ range: ClosedRange<Int>) -> Int {
    Int.random(in: range, using: &random)
  }

  private mutating func key() -> String {
    switch number(1...10) {
    case 1...5: "\(number(1...40))"
    case 6: "\(number(-1000...3000))"
    case 7: "\(number(1...2000)) / 4"
    case 8: number(0...1) == 0 ? "true" : "false"
    case 9: "2 ^ \(number(0...60))"
    // All of these have one main place.
    default: "2 ^ 52 + \(number(0...30)) * (2 ^ 32 - 1)"
    }
  }

  private mutating func line() -> String {
    let t = number(0...1) == 0 ? "a" : "b"
    switch number(1...20) {
    case 1...8: return "\(t)[\(key())] = \(number(0...99))"
    case 9...11: return "\(t)[\(key())] = nil"
    case 12: return "say(#\(t)) say(\(t)[\(key())])"
    case 13: return "walk(\(t))"
    case 14: return "for i = \(number(-3...5)), \(number(1...300)) do \(t)[i] = i end"
    case 15:
      return "for i = \(number(1...5)), \(number(1...300)), \(number(1...3)) do \(t)[i] = nil end"
    case 16: return "table.insert(\(t), \(number(0...9)))"
    case 17: return "if #\(t) > 0 then say(table.remove(\(t))) end"
    case 18:
      return "for k in pairs(\(t)) do if k ~= true and k and k % 3 == 0 then \(t)[k] = nil end end"
    case 19:
      return "for i = 1, 60 do \(t)[i + 0.5] = i end for i = 1, 60 do \(t)[i + 0.5] = nil end"
    // The collector has something to do.
    default:
      return "do local g, s = {}, 0 for i = 1, \(number(1...2000)) do g[i] = {i} g[g[i]] = i end "
        + "for k, v in pairs(g) do if type(v) == 'table' then s = s + v[1] end end say(s) end"
    }
  }
}
