import CycladesStateMachine
import Testing

@testable import CycladesStore

@Suite("Stored and cached scripts", .enabled(if: Script.isSupported))
struct StoredScriptTests {
  private static let counter = "return redis.call('INCRBY', KEYS[1], ARGV[1])"
  /// Long enough for bytecode, and for blocks outside the arena.
  private static let long =
    "local t = {" + (0..<400).map { "k\($0) = \($0)" }.joined(separator: ",") + "} "

  private func apply(_ packed: [UInt8], to harness: Harness) -> [UInt8] {
    var reply = Reply()
    harness.shard.apply(
      packed.rawSpan, ApplyContext(group: 0, slot: 1, time: harness.time), reply: &reply)
    return reply.bytes
  }

  private func store(_ source: String, in harness: Harness) -> Bool {
    apply(StoredScripts.command(storing: Array(source.utf8)), to: harness) == Array(":1\r\n".utf8)
  }

  private func call(_ source: String) -> [UInt8] {
    let (words, parser) = (bytes(["EVAL", source, "1", "key", "5"]), RequestParser())
    let (text, sent) = (words[1], request(words))
    _ = parser.parse(sent.rawSpan)
    var (context, wrapper) = (ScriptContext(), Reply())
    context.digest = StoredScripts.digest(of: text.rawSpan)
    context.wrap(
      found(words[0])!, parser.arguments(of: sent.rawSpan), hasSource: true, .v2, database: 0,
      into: &wrapper)
    return wrapper.bytes
  }

  @Test(
    "a script has the same reply and steps at first, from an image, and by digest",
    arguments: ["", long],
    [
      "return os.clock() * 1e9", "return nothing", "return redis.call('NOPE')",
      "local s, r = {}, {} for i = 1, 9 do s[{}] = i end for _, i in pairs(s) do r[#r + 1] = i end "
        + "return r",
      "local s = {} for i = 1, 5000 do s[i] = 'x' .. i end return collectgarbage('count') * 1024",
    ])
  func sameResults(head: String, tail: String) {
    let source = head + tail
    let results = (0..<5).map { run -> String in
      let harness = Harness()
      #expect(store(source, in: harness))
      let reply =
        run < 4
        ? harness.run(bytes(["EVAL", source, "1", "key", "5"])) : apply(call(source), to: harness)
      return "\(String(decoding: reply, as: UTF8.self)) \(harness.shard.shard.scripts.spentBytes)"
    }
    #expect(Set(results).count == 1)
  }

  @Test("a call by digest omits the source, and needs it stored, which a snapshot keeps")
  func snapshot() throws {
    let (harness, source) = (Harness(), Self.long + Self.counter)
    #expect(call(source).count < 100)
    #expect(apply(call(source), to: harness).starts(with: "-TRYAGAIN".utf8))
    #expect(store(source, in: harness))
    #expect(apply(call(source), to: try harness.restored()) == Array(":5\r\n".utf8))
  }

  @Test("a full shard evicts only scripts whose lifetime has ended")
  func eviction() {
    let harness = Harness()
    let stored = (0..<1024).count { store("return \($0)", in: harness) }
    #expect(stored == 1024)
    harness.time += StoredScripts.lifetime
    #expect(!store(Self.counter, in: harness))
    #expect(store("return 7", in: harness))
    harness.time += 1
    #expect(store(Self.counter, in: harness))
    #expect(apply(call("return 7"), to: harness) == Array(":7\r\n".utf8))
    #expect(apply(call("return 8"), to: harness).starts(with: "-TRYAGAIN".utf8))
  }

  @Test(
    "a call that is returned after a split takes its source along",
    arguments: [ClusterVersion.v4, .v5])
  func split(version: ClusterVersion) throws {
    let source = Harness(clusterVersion: version)
    #expect(store(Self.counter, in: source))
    source.shard.shard.ownership.end = 1
    let reply = apply(call(Self.counter), to: source)
    let returned =
      version == .v4
      ? ReturnedCommand(reply.rawSpan)?.packed : DeferredCommand(reply.rawSpan)?.packed
    #expect(apply(try #require(returned), to: Harness()) == Array(":5\r\n".utf8))
  }
}
