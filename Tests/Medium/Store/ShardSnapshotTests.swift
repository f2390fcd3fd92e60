import CycladesStateMachine
import Testing

@testable import CycladesStore
@testable import CycladesStoreTests

extension ShardSnapshotTests {
  @Test(
    "what is restored is the state at the call, whatever commands do meanwhile", arguments: 0..<6)
  func snapshotWhileChanging(seed: UInt64) throws {
    let call = Harness()
    var commands = StateCommands(seed: seed)
    for _ in 0..<(seed % 2 == 0 ? 4_000 : 300) { _ = call.run(commands.next()) }
    let (digest, dump) = (call.shard.digest, Dump(call))
    let parts = parts(of: call.shard, byteCountTarget: 900) {
      // Growing, shrinking, expiring, and at times everything goes.
      for _ in 0..<Int.random(in: 0..<60, using: &commands.random) {
        _ = call.run(commands.next())
        call.time += 1
      }
      if seed >= 4, Int.random(in: 0..<40, using: &commands.random) == 0 { _ = call("FLUSHALL") }
    }
    #expect(parts.count >= 5)
    #expect(call.shard.digest != digest)
    let copy = try restored(parts)
    #expect(copy.shard.digest == digest)
    #expect(Dump(copy) == dump)
    #expect(copy.shard.usedBytes == dump.usedBytes)
  }

  @Test("a value longer than a part is cut, and survives its own removal between two parts")
  func longValue() throws {
    let call = Harness()
    var random = SeededRandom(5)
    let value = random.bytes(100_000)
    for (name, change) in [
      ("SET", ["k", "v"]), ("DEL", ["k"]), ("APPEND", ["k", "tail"]), ("EXPIRE", ["k", "100"]),
      ("FLUSHALL", []),
    ] {
      _ = call.run([Array("SET".utf8), [107], value])
      var count = 0
      let parts = parts(of: call.shard, byteCountTarget: 1_000) {
        if count == 50 { _ = call.run(([name] + change).map { Array($0.utf8) }) }
        count += 1
      }
      #expect(parts.count > 95)
      let copy = try restored(parts)
      #expect(copy("GET", "k").utf8.count > 0)
      #expect(copy.run([Array("GET".utf8), [107]]).dropFirst(9).dropLast(2) == value[...])
    }
  }
}
