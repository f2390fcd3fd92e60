import CycladesStateMachine
import Testing

@testable import CycladesStore

@Suite("Functions", .enabled(if: Script.isSupported))
struct FunctionLibraryTests {
  private func library(_ name: String, _ functions: String...) throws -> FunctionLibrary {
    let lines = functions.map {
      "redis.register_function('\($0)', function() return '\(name)' end)"
    }
    return try FunctionLibrary(Array("#!lua name=\(name)\n\(lines.joined(separator: "\n"))".utf8))
  }

  private func refusal(_ body: () throws -> Void) -> String? {
    do { try body() } catch { return "\(error)" }
    return nil
  }

  private static let shop = """
    #!lua name=shop
    local count = 0
    local function add(keys, arguments)
      count = count + 1
      redis.call('incrby', keys[1], arguments[1])
      return {count, redis.call('get', keys[1]), #keys, #arguments}
    end
    redis.register_function('Add', add)
    redis.register_function{function_name='look', callback=function(keys) return redis.call('get', keys[1]) end,
      flags={'no-writes', 'allow-stale'}, description='Tells how much there is'}
    redis.register_function('fail', function() error('out of stock') end)
    redis.register_function('refuse', function() return redis.error_reply('SOLD out') end)
    redis.register_function('late', function() redis.register_function('x', add) end)
    redis.register_function('global', function() count2 = 1 end)
    redis.register_function('keys', function() return KEYS end)
    redis.register_function{function_name='sly', flags={'no-writes'}, callback=function(keys)
      return redis.call('set', keys[1], 1) end}
    """

  @Test("calls are answered as by Redis", .enabled(if: RedisServer.isInstalled))
  func callsAsRedis() throws {
    let (redis, harness) = (try RedisServer(), Harness())
    let library = try FunctionLibrary(Array(Self.shop.utf8))
    #expect(try redis.call("FUNCTION", "LOAD", Self.shop) == "$4\r\nshop\r\n")
    #expect(library.functions.count == 8)
    for function in library.functions {
      let words = [function.name, "1", "stock", "5"]
      let expected = text(try redis.call([bytes(["FCALL"] + words)])[0])
      let script = String(
        decoding: FunctionLibrary.script(library.code, calling: Array(function.name.utf8)),
        as: UTF8.self)
      #expect(
        text(harness.run(bytes(["EVAL", script] + words.dropFirst()))) == expected, "\(function)")
    }
    let look = try #require(library.functions.first { $0.name == "look" })
    #expect(look.flags == ["no-writes", "allow-stale"])
    #expect(look.description == "Tells how much there is")
  }

  @Test("one call sees nothing of what another left")
  func forgets() throws {
    let (library, harness) = (try FunctionLibrary(Array(Self.shop.utf8)), Harness())
    let script = String(
      decoding: FunctionLibrary.script(
        library.code, calling: Array(library.functions[0].name.utf8)), as: UTF8.self)
    for total in ["1", "2", "3"] {
      #expect(
        text(harness.run(bytes(["EVAL", script, "1", "k", "1"])))
          == "*4\\r\\n:1\\r\\n$1\\r\\n\(total)\\r\\n:1\\r\\n:1\\r\\n")
    }
  }

  /// Each is a library, with `|` for the ends of lines.
  private static let flawed = [
    "return 1", "#!lua name=a", "#!lua|return 1", "#!lua name=a name=b|return 1",
    "#!lua name=a odd=1|return 1", "#!lua name=a-b|return 1", "#!lua name=|return 1",
    "#!perl name=a|return 1", "#! name=a|return 1", "#!lua name=a|return 1",
    "#!LUA name='a'|return 1", "#!lua name=a|return (",
  ]

  @Test(
    "what is no library is refused as by Redis", .enabled(if: RedisServer.isInstalled),
    arguments: flawed)
  func flawsAsRedis(line: String) throws {
    let code = line.replacing("|", with: "\n")
    let flaw = refusal { _ = try FunctionLibrary(Array(code.utf8)) }
    #expect("-ERR \(flaw ?? "none")\r\n" == (try RedisServer().call("FUNCTION", "LOAD", code)))
  }

  @Test(
    "what a library may not do while it is loaded ends that",
    arguments: [
      ("redis.call('ping')", "variable 'call'"), ("math.random()", "variable 'math'"),
      ("a = 1", "readonly table"), ("redis.x = 1", "readonly table"),
      ("while true do end", "FUNCTION LOAD timeout"),
      ("local s = 'x' while true do s = s .. s end", "FUNCTION LOAD timeout"),
      ("redis.register_function()", "wrong number of arguments"),
      ("redis.register_function('a b', print)", "variable 'print'"),
      ("redis.register_function('a b', function() end)", "only contain letters"),
      ("for _ = 1, 2 do redis.register_function('a', function() end) end", "already exists"),
      (
        "redis.register_function{function_name='a', callback=function() end, flags={'x'}}",
        "unknown flag"
      ),
      ("error({})", "variable 'error'"),
    ])
  func loading(body: String, refusal expected: String) {
    let flaw = refusal { _ = try FunctionLibrary(Array("#!lua name=a\n\(body)".utf8)) }
    #expect(flaw?.contains(expected) == true, "\(flaw ?? "none")")
  }

  @Test(
    "a library may have a long text and many names, and count while it is loaded",
    arguments: [
      "local s = '\(String(repeating: "a", count: 9000))'",
      "local t = {} \((0..<3000).map { "t.name\($0) = \($0) " }.joined())",
    ])
  func largeLibraries(line: String) throws {
    let code = """
      #!lua name=large
      \(line)
      local n = 0
      for i = 1, 10000 do n = n + 1 end
      redis.register_function('count', function() return n end)
      """
    let library = try FunctionLibrary(Array(code.utf8))
    let script = String(
      decoding: FunctionLibrary.script(
        library.code, calling: Array(library.functions[0].name.utf8)), as: UTF8.self)
    #expect(text(Harness().run(bytes(["EVAL", script, "0"]))) == ":10000\\r\\n")
  }

  @Test("no two functions have the same name, and a refused change changes nothing")
  func collisions() throws {
    var libraries = FunctionLibraries()
    try libraries.restore([library("a", "f", "g"), library("b", "h")], .append)
    let before = libraries
    #expect(
      refusal { try libraries.restore([library("a", "x")], .append) }
        == "Library 'a' already exists")
    #expect(
      refusal { try libraries.restore([library("c", "x"), library("d", "H")], .append) }
        == "Function H already exists")
    #expect(refusal { try libraries.restore([library("b", "F")], .replace) } != nil)
    #expect(refusal { try libraries.delete("c") } == "Library not found")
    let many = try (0..<100).map { try library("l\($0)", "f\($0)") }
    #expect(refusal { try libraries.restore(many, .append) }?.contains("at most 100") == true)
    #expect(libraries == before)
    #expect(libraries.find("G")?.0.name == "a")

    // They exchange a function.
    try libraries.restore([library("a", "h"), library("b", "f")], .replace)
    #expect(libraries.find("f")?.0.name == "b")
    #expect(libraries.find("g") == nil)
    #expect(try FunctionLibraries.libraries(in: libraries.dump) == libraries.all)
    try libraries.restore([], .flush)
    #expect(libraries.all.isEmpty && libraries.find("f") == nil)
  }

  @Test("a dump goes into Redis and back", .enabled(if: RedisServer.isInstalled))
  func dumps() throws {
    let redis = try RedisServer()
    let libraries = [try library("a", "f"), try library("b", "g")]
    let restore = bytes(["FUNCTION", "RESTORE"]) + [FunctionLibraries.dump(of: libraries)]
    #expect(text(try redis.call([restore])[0]) == "+OK\\r\\n")
    #expect(try redis.call("FCALL", "G", "0") == "$1\r\nb\r\n")
    let reply = try redis.call([bytes("FUNCTION DUMP")])[0]
    let dump = Array(reply[(reply.firstIndex(of: UInt8(ascii: "\n"))! + 1)...].dropLast(2))
    #expect(
      Set(try FunctionLibraries.libraries(in: dump).map(\.name)) == ["a", "b"])
    for index in dump.indices {
      var damaged = dump
      damaged[index] ^= 1
      #expect(refusal { _ = try FunctionLibraries.libraries(in: damaged) } != nil)
    }
  }
}

extension FunctionLibrary {
  /// The script by which a log below cluster version 3 calls a function.
  fileprivate static func script(_ code: [UInt8], calling function: [UInt8]) -> [UInt8] {
    let head: [UInt8] = Array("#!lua function=".utf8) + function
    return head + code.drop { $0 != UInt8(ascii: "\n") }
  }
}
