import CycladesSimulator
import Testing

@testable import CycladesStore
@testable import CycladesStoreTests

extension DumpTests {
  @Test(
    "sound sums over any bytes are refused, or make a key: nothing traps, nor takes much memory")
  func hostileValues() throws {
    var random = SeededRandom(9)
    var commands = RandomCommands(seed: 9)
    harness.time = clockMilliseconds()
    _ = try redis.call(
      RandomCommands.foundation + (0..<500).map { _ in commands.next(time: Int64(harness.time)) })
    let payloads = try Self.keys.compactMap { key -> [UInt8]? in
      let reply = Node(parsing: try redis.call([[bytes("DUMP")[0], key]])[0])
      return reply?.leaves.first.flatMap { $0.count > 10 ? $0 : nil }
    }
    var (made, refused) = (0, 0)
    for _ in 0..<20_000 {
      var value = Array(payloads.randomElement(using: &random)!.dropLast(8))
      for _ in 0..<Int.random(in: 1...3, using: &random) {
        value[Int.random(in: 0..<value.count - 2, using: &random)] = .random(
          in: 0...255, using: &random)
      }
      let reply = harness.run(bytes("RESTORE k 0") + [sealed(value), Array("REPLACE".utf8)])
      if reply.first == UInt8(ascii: "+") { made += 1 } else { refused += 1 }
    }
    #expect(made > 1000 && refused > 1000)
    // Many zeros in few bytes: more than a gigabyte.
    let zeros = [UInt8(0), 0] + Array(repeating: [0xe0, 0xff, 0] as [UInt8], count: 10).joined()
    let head: [UInt8] = [0, 0xc3, 32, 0x81, 0, 0, 0, 0, 0x7f, 0xff, 0xff, 0xff]
    let bomb = sealed(head + zeros + [9, 0])
    #expect(text(harness.run(bytes("RESTORE z 0") + [bomb])).hasPrefix("-ERR Bad data"))
  }
}
