import CycladesStateMachine
import Testing

@testable import CycladesStore

@Suite("Write sets and locks")
struct WriteSetTests {
  @Test(
    "a write set leaves what its commands would, also during a snapshot",
    arguments: [
      "INCR n;INCR n;SET new 1 EX 9", "DEL h l long", "HSET h g 2;HEXPIRE h 9 FIELDS 1 f",
      "LPOP l 2;RPUSH m 1;LPOP m",
      "RENAME long n;ZADD z 1 a;XADD x 1 f v",
      "APPEND long y;SETRANGE long 5 z;SETRANGE long 998 abcdef;SETRANGE long 9000 x",
      "EXPIRE long 9", "SETBIT long 1 1;SET long short", "APPEND long y;DEL long",
    ])
  func installs(lines: String) throws {
    let (direct, tried) = (Harness(), Harness())
    for harness in [direct, tried] {
      for line in ["SET n 1", "HSET h f 1", "RPUSH l 1 2 3", "SETRANGE long 999 x"] {
        _ = harness.run(bytes(line))
      }
    }
    let before = tried.shard.digest
    var snapshot = tried.shard.snapshot()
    tried.shard.shard.beginTrial()
    for line in lines.split(separator: ";") {
      let words = bytes(String(line))
      let name = words[0]
      let packed = PackedCommand.pack(Command.named(name.rawSpan)!, Array(words.dropFirst()), .v2)
      for store in [direct.shard, tried.shard] {
        var reply = Reply()
        store.apply(
          packed.rawSpan, ApplyContext(group: 0, slot: 9, time: store.logTime), reply: &reply)
      }
    }
    let writes = tried.shard.shard.endTrial(keepsWrites: true)
    #expect(tried.shard.digest == before)
    tried.shard.shard.install(try #require(writes).values)
    #expect(tried.shard.digest == direct.shard.digest && direct.shard.digest != before)
    #expect(tried.shard.usedBytes == direct.shard.usedBytes)
    var part = Reply()
    while snapshot.next(into: &part, byteCountTarget: 1 << 20) {}
    let (copy, stored) = (Harness(clusterVersion: .v1).shard, part.bytes)
    try copy.restore(stored.rawSpan)
    #expect(copy.digest == before)
  }

  @Test("the lock table agrees with its holders", arguments: 1...4)
  func locks(seed: UInt64) {
    var (random, held) = (SeededRandom(seed), [Footprint]())
    var table = LockTable()
    func hashes() -> [UInt64] {
      (0..<Int.random(in: 0...6, using: &random)).map { _ in .random(in: 0..<100, using: &random) }
    }
    for _ in 0..<300 {
      if held.isEmpty || Bool.random(using: &random) {
        held.append(Footprint(reads: hashes(), writes: hashes()))
        table.add(held.last!)
      } else {
        table.remove(held.remove(at: .random(in: held.indices, using: &random)))
      }
      for isWrite in [false, true] {
        let blocked = (0..<100).filter { table.blocks(UInt64($0), isWrite: isWrite) }.map(
          UInt64.init)
        #expect(Set(blocked) == Set(held.flatMap { $0.writes + (isWrite ? $0.reads : []) }))
      }
    }
  }
}
