import Testing

@testable import CycladesStore

@Suite("Commands out of any bytes")
struct FuzzTests {
  @Test("whatever is asked is answered with one value, reads change nothing, and snapshots restore")
  func randomBytes() {
    var succeeded: Set<String> = []
    for seed: UInt64 in 1...100 {
      var random = SeededRandom(seed)
      var shard = FuzzedShard(random.bytes(2000))
      let flaw = shard.run()
      #expect(flaw == nil, "seed \(seed)")
      succeeded.formUnion(shard.succeeded)
    }
    // Or it would test little more than refusals.
    let missed = FuzzedShard.commands.map(\.name).filter { !succeeded.contains($0) }
    #expect(missed.count <= FuzzedShard.commands.count / 10, "\(missed)")
  }
}
