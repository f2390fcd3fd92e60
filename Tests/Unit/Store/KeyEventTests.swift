import CycladesSimulator
import Testing

@testable import CycladesStore

@Suite("Events of keys")
struct KeyEventTests {
  /// Events as text, such as `del key:1`, with the database before it when that is not 0.
  static func text(_ events: [KeyEvents.Event]) -> [String] {
    events.map {
      text("\($0.name)", KeyName.own($0.key), of: KeyName.database(of: $0.key))
    }
  }

  static func text(_ name: String, _ key: [UInt8], of database: Int) -> String {
    "\(database == 0 ? "" : "\(database): ")\(name) \(CycladesStoreTests.text(key))"
  }

  /// A time in the past deletes a key. Redis calls that `del`, and Valkey `expired`, which the test
  /// does not listen for.
  static func isExpiryInValkey(_ words: [[UInt8]], _ ours: [String], _ theirs: [String])
    -> Bool
  {
    let name = CycladesStoreTests.text(words[0]).lowercased()
    return Reference.chosen.isValkey && theirs.isEmpty && ours.count == 1
      && ours[0].contains("del ")
      && ["set", "getex", "expire", "expireat", "pexpire", "pexpireat"].contains(name)
  }

  @Test("the shards that have events are named, once until these are taken")
  func signal() {
    let signal = KeyEvents.Signal()
    let harnesses = [Harness(), Harness(), Harness()]
    for (number, harness) in harnesses.enumerated() {
      harness.shard.noteEvents(.changes, signal, of: UInt32(number))
    }
    for number in [2, 0, 2] { _ = harnesses[number]("SET", "a", "b") }
    #expect(signal.take() == [0, 2] && signal.take().isEmpty)
    _ = harnesses[0]("SET", "a", "b")
    #expect(signal.take().isEmpty)
    #expect(harnesses.map { $0.shard.takeEvents().count } == [2, 0, 2])
    _ = harnesses[0]("SET", "a", "b")
    #expect(signal.take() == [0])
  }

  @Test("letters mean what they mean in Redis", .enabled(if: RedisServer.isInstalled))
  func letters() throws {
    let redis = try RedisServer()
    for text in ["", "KEA", "Ex", "Egx", "Elg$", "K", "AK", "g$lshzxetd", "xKlE$", "h", "eA"] {
      let setting = "notify-keyspace-events"
      #expect(try redis.call("CONFIG", "SET", setting, text) == "+OK\r\n")
      let theirs = try redis.call([bytes("CONFIG GET \(setting)")])[0]
      let kinds = try #require(KeyEvents.Kinds(text))
      #expect(Node(parsing: theirs)?.leaves[1] == Array(kinds.text.utf8), "\(text)")
    }
    #expect(KeyEvents.Kinds("KEAq") == nil)
  }

  @Test("a key that ends is told of once, before what happens to it next")
  func ends() {
    let harness = Harness()
    harness.shard.noteEvents(KeyEvents.Kinds("Ex$")!, KeyEvents.Signal())
    _ = harness("SET", "a", "1", "PX", "5")
    harness.time += 5
    _ = harness("SET", "a", "2")
    #expect(Self.text(harness.shard.takeEvents()) == ["set a", "expired a", "set a"])
    // More than are removed at once.
    for index in 0..<1000 { _ = harness("SET", "k\(index)", "", "PX", "10000") }
    _ = harness.shard.takeEvents()
    harness.time += 10_000
    for index in (0..<1000).reversed() { _ = harness("SETNX", "k\(index)", "") }
    let events = Self.text(harness.shard.takeEvents())
    for index in 0..<1000 {
      let own = events.filter { $0.hasSuffix(" k\(index)") }
      #expect(own == ["expired k\(index)", "set k\(index)"])
    }
  }

  @Test("only what is asked for is noted, and what a pop at random takes is")
  func kinds() {
    let harness = Harness()
    _ = harness("SADD", "s", "1", "2")
    #expect(harness.shard.takeEvents().isEmpty)
    harness.shard.noteEvents(KeyEvents.Kinds("Ks")!, KeyEvents.Signal())
    _ = harness("SET", "a", "1")
    _ = harness("SPOP", "s")
    _ = harness("SPOP", "s", "5")
    #expect(Self.text(harness.shard.takeEvents()) == ["spop s", "spop s"])
    harness.shard.noteEvents(KeyEvents.Kinds("As")!, KeyEvents.Signal())
    _ = harness("SADD", "s", "1")
    #expect(harness.shard.takeEvents().isEmpty, "there is no channel to tell it on")
  }
}
