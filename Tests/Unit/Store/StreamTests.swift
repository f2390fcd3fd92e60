import CycladesStateMachine
import Testing

@testable import CycladesStore

@Suite("Streams and sketches beyond what a comparison with Redis reaches")
struct StreamTests {
  /// Every replica carries out what is in the log: none may stop at a number, however large.
  @Test("counters go on at the end of what a number can be")
  func extremeCounters() {
    let call = Harness()
    let most = "\(Int64.max)"
    for line in [
      "XADD s 1-1 f v", "XSETID s 1-1 ENTRIESADDED \(most)", "XADD s 1-2 f v",
      "XGROUP CREATE s g 0 ENTRIESREAD \(most)", "XREADGROUP GROUP g c STREAMS s >",
      "XCLAIM s g c 0 1-1 RETRYCOUNT \(most) IDLE \(Int64.min)", "XCLAIM s g d 0 1-1",
      "XREADGROUP GROUP g d STREAMS s 0", "XAUTOCLAIM s g c 0 0 COUNT \(Int64.max / 16)",
      "XADD s MAXLEN ~ 1 1-3 f v", "XTRIM s MAXLEN ~ 0", "XTRIM s MINID ~ 9", "XINFO GROUPS s",
      "XINFO STREAM s FULL COUNT \(most)", "XPENDING s g IDLE \(Int64.min) - + \(most)",
      "XDEL s 1-1 1-2 1-3", "XINFO GROUPS s",
      "XADD s \(UInt64.max)-\(UInt64.max) f v",
    ] {
      let reply = text(call.run(bytes(line)))
      #expect(!reply.hasPrefix("-"), "\(line): \(reply)")
    }
    #expect(text(call.run(bytes("XADD s * f v"))).contains("exhausted the last possible ID"))
    #expect(text(call.run(bytes("XREAD STREAMS s \(UInt64.max)-\(UInt64.max)"))) == "*-1\\r\\n")
  }

  @Test("names of groups and consumers are no longer than each entry can be kept with")
  func longNames() {
    let call = Harness()
    let (long, most) = (String(repeating: "n", count: 1 << 20), String(repeating: "n", count: 512))
    for number in 1...100 { _ = call("XADD", "s", "\(number)", "f", "v") }
    func lines(_ group: String, _ consumer: String) -> [String] {
      [
        "XGROUP CREATE s \(group) 0", "XREADGROUP GROUP \(group) \(consumer) COUNT 50 STREAMS s >",
        "XGROUP CREATECONSUMER s \(group) \(consumer)", "XCLAIM s \(group) \(consumer) 0 1",
        "XAUTOCLAIM s \(group) \(consumer) 0 0",
      ]
    }
    for line in lines(most, most) { #expect(!text(call.run(bytes(line))).hasPrefix("-")) }
    for line in lines(long, most)[..<1] + lines(most, long)[1...] {
      #expect(text(call.run(bytes(line))).hasPrefix("-ERR the names of"))
    }
    #expect(call.shard.usedBytes < 1 << 20)
  }

  @Test("registers that no element makes are counted as well as a number can")
  func extremeRegisters() {
    let call = Harness()
    for byte in [UInt8(0xff), 0x00, 0xcf] {
      let value =
        Array("HYLL".utf8) + [0, 0, 0, 0] + [0, 0, 0, 0, 0, 0, 0, 0x80]
        + [UInt8](repeating: byte, count: 12_288)
      #expect(text(call.run([Array("SET".utf8), [104], value])) == "+OK\\r\\n")
      #expect(text(call.run(bytes("PFCOUNT h"))).hasPrefix(":"))
      #expect(text(call.run(bytes("PFADD h a b c"))).hasPrefix(":"))
      _ = call.run(bytes("DEL m"))
      #expect(text(call.run(bytes("PFMERGE m h h"))) == "+OK\\r\\n")
      #expect(call.run(bytes("PFCOUNT m")) == call.run(bytes("PFCOUNT h")))
    }
  }

  @Test("small sketches are merged as quickly as they are small")
  func smallSketches() {
    let call = Harness()
    for line in ["PFADD a", "PFADD b x y", "PFADD c y z"] { _ = call.run(bytes(line)) }
    let clock = CPUClock()
    let time = clock.measure {
      let many = Array(repeating: "a", count: 50_000)
      #expect(text(call.run(bytes(["PFMERGE", "d"] + many + ["b", "c"]))) == "+OK\\r\\n")
      #expect(text(call.run(bytes(["PFCOUNT"] + many + ["b", "c"]))) == ":3\\r\\n")
    }
    #expect(time < .seconds(10), "\(time)")
    #expect(text(call.run(bytes("PFCOUNT d"))) == ":3\\r\\n")
  }

  @Test("a sketch tells a hundred thousand elements to two in a hundred, in whatever form it is")
  func estimate() {
    let call = Harness()
    for start in stride(from: 0, to: 100_000, by: 500) {
      _ = call.run(bytes(["PFADD", "h"] + (start..<start + 500).map { "e\($0)" }))
    }
    let count = Int(text(call.run(bytes("PFCOUNT h"))).dropFirst().dropLast(4)) ?? 0
    #expect((98_000...102_000).contains(count))
  }
}
