import CycladesStateMachine
import Testing

@testable import CycladesStore
@testable import CycladesStoreTests

extension ReplyTests {
  @Test("a few bytes do not ask for minutes of work")
  func costly() {
    let call = Harness()
    _ = call("SADD", "s", "")
    _ = call("SET", String(repeating: "a", count: 100_000), "v")
    let long = String(repeating: "a", count: 600_000)
    let clock = CPUClock()
    let time = clock.measure {
      #expect(call("SRANDMEMBER", "s", "-9000000000000000000").hasPrefix("-ERR the reply is"))
      #expect(call("KEYS", "*" + long.prefix(50_000) + "b").hasPrefix("-ERR the pattern"))
      #expect(call("SCAN", "0", "MATCH", "*" + long.prefix(50_000) + "b").hasPrefix("-ERR the pat"))
    }
    #expect(time < .seconds(2), "\(time)")
    _ = call("SADD", "large", String(repeating: "a", count: 500_000))
    let pattern = "*" + long.prefix(1000)
    #expect(call("SSCAN", "large", "0", "MATCH", pattern + "b").hasPrefix("-ERR matching the"))
    #expect(call("SSCAN", "large", "0", "MATCH", pattern + "*").hasPrefix("*2\r\n$1\r\n0\r\n*1"))
    // Such a key and a large element would not fit into one part of a shard that is split.
    for words in [["SET", long, "v"], ["RENAME", "s", long], ["LPUSH", long, "x"]] {
      #expect(
        text(call.run(words.map { Array($0.utf8) })).hasPrefix("-ERR the key is longer"),
        "\(words[0])")
    }
  }
}
