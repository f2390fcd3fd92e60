import CycladesStateMachine
import Testing

@testable import CycladesStore

@Suite("Replicas agree across an upgrade")
struct UpgradeReplayTests {
  @Test(
    "WATCH counts a delivery as one change below version 3, as older builds do",
    arguments: [
      "XREADGROUP GROUP g new STREAMS s >", "XREADGROUP GROUP g old STREAMS s 0",
      "XCLAIM s g new 0 1-1", "XAUTOCLAIM s g new 0 0",
    ])
  func watchedStream(line: String) {
    let harness = Harness(clusterVersion: .v2)
    for line in [
      "XADD s 1-1 f v", "XADD s 1-2 f v", "XGROUP CREATE s g 0",
      "XREADGROUP GROUP g old COUNT 1 STREAMS s >",
    ] { _ = harness.run(bytes(line)) }
    let key = Array("s".utf8)
    _ = harness.shard.shard.table.watched.watch(key.rawSpan, at: harness.time)
    harness.time += 1
    _ = harness.run(bytes(line))
    let change = harness.shard.shard.table.watched.change(of: key.rawSpan, at: harness.time)
    #expect(change == 2)
  }

  @Test("a decision of version 7 is retried until its shard can run interactive scripts")
  func decisionBeforeTheSwitch() {
    let shard = StoreShard(seed: 1)
    func apply(_ entry: [UInt8]) -> [UInt8] {
      var reply = Reply()
      shard.apply(entry.rawSpan, ApplyContext(group: 0, slot: 1, time: 0), reply: &reply)
      return reply.bytes
    }
    func decide() -> Result<Verdict, StepError>? {
      let reply = apply(Decide().packed(as: Decide.kind))
      return Result(decoding: reply.rawSpan)
    }
    #expect(decide()?.error == .moved(patterns: []))
    _ = apply(PackedCommand.upgrade(to: .v7))
    #expect((try? decide()?.get()) != nil)
  }

  @Test(
    "a snapshot of the map restores libraries that were loaded by different versions",
    .enabled(if: Script.isSupported))
  func libraries() throws {
    var map = ClusterMap(founders: [1], shardCount: 1)
    func apply(_ command: [UInt8]) {
      var reply = Reply()
      map.apply(command.rawSpan, ApplyContext(group: 0, slot: 1, time: 0), reply: &reply)
      #expect(reply.bytes == Array("+OK\r\n".utf8))
    }
    func load(_ name: String, _ body: String) throws {
      let code = Array("#!lua name=\(name)\n\(body)".utf8)
      apply(ClusterMap.command(for: [try FunctionLibrary(code, version: map.version)], .append))
    }
    apply(Array("version 2".utf8))
    try load("lenient", "redis.log('no level') redis.register_function('a', function() end)")
    try load("versioned", "redis.register_function('v' .. redis.REDIS_VERSION_NUM, function() end)")
    apply(Array("version 3".utf8))
    try load("current", "server.register_function('b', function() end)")
    var (source, part) = (map.snapshot(), Reply())
    while source.next(into: &part, byteCountTarget: 1024) {}
    var restored = ClusterMap(founders: [1], shardCount: 1)
    try restored.restore(part.bytes.rawSpan)
    #expect(restored == map)
  }
}
