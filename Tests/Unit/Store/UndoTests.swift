import CycladesStateMachine
import CycladesSimulator
import Testing

@testable import CycladesStore

@Suite("Scripts and transactions that are stopped", .enabled(if: Script.isSupported))
struct UndoTests {
  /// Calls the commands in ARGV, each of which follows the number of its words.
  private static let calls = """
    local i = 1
    while i <= #ARGV do redis.pcall(unpack(ARGV, i + 1, i + ARGV[i])) i = i + ARGV[i] + 1 end
    redis.call('publish', 'news', 'x')

    """

  /// Ways to reach a limit, with a part of the error.
  private static let endings = [
    ("while true do end", "step limit"),
    ("local s = 'x' while true do s = s .. s end", "memory limit"),
    ("local s = ('x'):rep(1100) for i = 1, 10 do s = s .. s end return s", "the reply is longer"),
    ("redis.pcall('set', ('k'):rep(1024):rep(513), 'v') return 1", "the key is longer"),
  ]

  private static let keys = Array(RandomCommands.sweep.dropFirst())

  /// A shard with everything that observes its changes.
  private final class Observed {
    let call = Harness(valueBytesMax: 1 << 16)
    private let outbox = Outbox()

    init() {
      call.shard.outbox = outbox
      call.shard.noteEvents(KeyEvents.Kinds("AE")!, KeyEvents.Signal())
      for key in UndoTests.keys { call.shard.await(key) }
      call.shard.shard.table.countDeparting(from: 8000)
      _ = call.shard.shard.table.countDeparting(.max)
      call.shard.shard.scripts.limits = ScriptLimits(
        steps: 3_000_000, memoryBytes: 8 << 20...8 << 20)
    }

    /// The state, and what was announced since the last call.
    func take() -> [String] {
      var watches = Reply()
      call.shard.apply(
        PackedCommand.watch(UndoTests.keys).rawSpan,
        ApplyContext(group: 0, slot: call.slot, time: call.time), reply: &watches)
      let shard = call.shard
      return [
        "\(shard.digest) \(shard.usedBytes) \(shard.keyCounts) \(shard.nextDeadline ?? 0)",
        "\(shard.shard.table.departingBytes)", String(decoding: watches.bytes, as: UTF8.self),
        "\(shard.takeEvents().map { "\($0.name) \($0.key)" })", "\(outbox.take().count)",
        "\(shard.takeReady().sorted { $0.lexicographicallyPrecedes($1) })",
      ]
    }
  }

  @Test("leave a shard equal to one that never got them", arguments: 1...2 as ClosedRange<UInt64>)
  func randomScripts(seed: UInt64) throws {
    var commands = RandomCommands(seed: seed)
    let (stopped, spared) = (Observed(), Observed())
    for round in 0..<24 {
      let time = Int64(stopped.call.time)
      for _ in 0..<25 {
        let words = commands.next(time: time)
        // Where a step of a scan ends depends on the history of the table.
        if commands.counts(words) { continue }
        try #require(stopped.call.run(words) == spared.call.run(words), "\(words.map(text))")
      }
      try #require(stopped.take() == spared.take())
      // A snapshot is under way, and further in each round.
      let (digest, copy) = (stopped.call.shard.digest, Harness().shard)
      var (source, part) = (stopped.call.shard.snapshot(), Reply())
      func copyParts(_ count: Int) throws {
        for _ in 0..<count where !copy.isRestored {
          part.removeAll()
          if source.next(into: &part, byteCountTarget: 300) { try copy.restore(part: part.bytes) }
        }
      }
      try copyParts(round / 2)

      let (ending, error) = Self.endings[round % Self.endings.count]
      let drawn = (0..<30).map { _ in commands.next(time: time) }
      let script =
        bytes(["EVAL", Self.calls + ending, "0"]) + drawn.flatMap { bytes("\($0.count)") + $0 }
      let isTransaction = round % 3 == 0
      let earlier = ["SET key:1 x", round % 2 == 0 ? "FLUSHALL" : "DEL list:1", "RPUSH list:1 x"]
      let reply = text(
        isTransaction
          ? stopped.call.transaction(earlier.map(bytes) + [script, bytes("SET key:2 x")])
          : stopped.call.run(script))
      // A random command may use up the steps before the ending is reached.
      let isStopped = reply.contains(error) || reply.contains("step limit")
      try #require(isStopped && reply.hasPrefix(isTransaction ? "-EXECABORT" : "-ERR"), "\(reply)")
      spared.call.slot = stopped.call.slot
      try #require(stopped.take() == spared.take(), "round \(round)")
      try copyParts(100_000)
      try #require(copy.isRestored && copy.digest == digest)
      for shard in [stopped, spared] { shard.call.time += 700 }
    }
    #expect(Dump(stopped.call) == Dump(spared.call))
  }

  @Test("large values are restored, and not copied for that")
  func largeValues() {
    let call = Harness()
    _ = call("SETRANGE", "s", "1000000", "x")
    _ = call.run(
      bytes(["RPUSH", "l"] + (0..<2000).map { "\($0)" + String(repeating: "x", count: 99) }))
    let digest = call.shard.digest
    // Too little memory for a copy of either.
    call.shard.shard.scripts.limits = ScriptLimits(steps: 1_000_000, memoryBytes: 100_000...100_000)
    let changes = """
      local R = redis.call
      R('rpush', 'l', 'x') R('lpop', 'l') R('setbit', 's', 77, 1) R('expire', 's', 9)
      R('append', 's', 'y') R('setrange', 's', 999999, 'abcdef') R('setrange', 's', 1020000, 'z')

      """
    for last in ["", "R('del', 's', 'l')", "R('set', 's', 'v')", "R('rename', 'l', 's')"] {
      #expect(call("EVAL", changes + last + " while true do end", "0").contains("step limit"))
      #expect(call.shard.digest == digest && call("STRLEN", "s") == ":1000001\r\n")
      #expect(call("BITCOUNT", "s") == ":4\r\n" && call("LLEN", "l") == ":2000\r\n")
    }
  }

  @Test("an error of the script itself keeps its writes, as every error did before version 3")
  func keptWrites() {
    let (old, new) = (Harness(clusterVersion: .v2), Harness())
    _ = new("EVAL", "redis.call('set', 'k', 'v') redis.call('incr', 'k')", "0")
    _ = old("EVAL", "redis.call('set', 'k', 'v') return ('x'):rep(1e9)", "0")
    #expect(new("GET", "k") == "$1\r\nv\r\n" && old("GET", "k") == "$1\r\nv\r\n")
  }

  @Test(
    "a script cannot fill the memory with what it writes or publishes",
    arguments: [
      ("redis.pcall('rpush', 'l', s)", "-OOM"),
      ("redis.call('setrange', i, 50000, 'x')", "-ERR the script exceeded its memory limit"),
      ("redis.call('publish', 'news', s)", "-ERR the script exceeded its memory limit"),
      (
        "redis.call('set', s .. i, 1) redis.call('del', s .. i)", "-ERR the script exceeded its mem"
      ),
    ])
  func boundedMemory(body: String, error: String) {
    let call = Harness()
    call.stateBytesMax = 1 << 20
    call.shard.shard.scripts.limits.memoryBytes = 4 << 20...4 << 20
    if error != "-OOM" { call.shard.shard.scripts.limits.growthBytes = 1 << 20 }
    let script = "local s = ('x'):rep(1e5) for i = 1, 1e9 do \(body) end"
    #expect(call("EVAL", script, "0").hasPrefix(error) && call.shard.keyCount == 0)
  }

  @Test("the scripts of a transaction share one budget")
  func sharedBudget() {
    let call = Harness()
    call.shard.shard.scripts.limits.steps = 100_000
    let script = bytes(["EVAL", "for i = 1, 3e4 do end return redis.call('incr', 'n')", "0"])
    #expect(text(call.transaction([script, script, script])).hasPrefix("*3"))
    #expect(text(call.transaction([script, script, script, script])).hasPrefix("-EXECABORT"))
    #expect(call("GET", "n") == "$1\r\n3\r\n")
  }
}
