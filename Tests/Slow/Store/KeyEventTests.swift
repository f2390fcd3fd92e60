import CycladesSimulator
import Testing

@testable import CycladesStore
@testable import CycladesStoreTests

extension KeyEventTests {
  @Test(
    "random commands tell of what Redis tells, in the same order",
    .enabled(if: RedisServer.isInstalled),
    arguments: 1...4 as ClosedRange<UInt64>)
  func againstRedis(seed: UInt64) throws {
    let redis = try Reference.chosen.start()
    // Redis deletes what was put there with an end in the past when somebody asks for it, and says so then.
    _ = try redis.call("CONFIG", "SET", "notify-keyspace-events", "Eg$lshzt")
    let listener = try redis.connect()
    _ = try listener.call([bytes("PSUBSCRIBE __keyevent@*")])
    let harness = Reference.chosen.harness()
    harness.database = seed > 2 ? Int(seed) : 0
    _ = try redis.call("SELECT", "\(harness.database)")
    harness.shard.noteEvents(KeyEvents.Kinds("Eg$lshzt")!, KeyEvents.Signal())
    var commands = RandomCommands(seed: seed, for: .chosen)
    var differences = 0
    var foundation = RandomCommands.foundation
    for _ in 0..<DifferentialTests.commandCount / 160 where differences < 5 {
      harness.time = clockMilliseconds()
      let batch =
        foundation + (0..<40).map { _ in commands.next(time: Int64(harness.time)) }
      foundation = []
      let ours = batch.map { words in
        _ = harness.run(words)
        return Self.text(harness.shard.takeEvents())
      }
      _ = try redis.call(
        batch.flatMap { [RandomCommands.sweep, $0, bytes("PUBLISH __keyevent@0__:end x")] })
      for (words, events) in zip(batch, ours) {
        var theirs: [String] = []
        while true {
          let message = try #require(Node(parsing: try listener.readReply())).leaves
          let channel = message[2].dropFirst("__keyevent@".utf8.count)
          let words = String(decoding: channel, as: UTF8.self).split(separator: "__:")
          if words[1] == "end" { break }
          theirs.append(Self.text(String(words[1]), message[3], of: Int(words[0])!))
        }
        if events != theirs, !Self.isExpiryInValkey(words, events, theirs) {
          differences += 1
          Issue.record(
            "\(words.map { CycladesStoreTests.text($0) })\nours   \(events)\ntheirs \(theirs)")
        }
      }
    }
  }
}
