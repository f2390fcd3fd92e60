import CycladesPaxos
import Testing

@Suite(.serialized) struct FuzzTests {
  // `make fuzz-step` looks for sequences that are less likely.
  @Test("no sequence of well-formed messages traps, and slots are applied once and in order")
  func hostileMessages() throws {
    var applied: Slot = 0
    for seed in 1...40 as ClosedRange<UInt64> {
      var random = SplitMix(seed: seed)
      let bytes = (0..<12_000).map { _ in UInt8(truncatingIfNeeded: random.next() >> 32) }
      var replica = try FuzzedReplica(bytes)
      // Every step checks the replica, and ends the process when it is wrong.
      replica.run()
      applied += replica.applied
    }
    #expect(applied > 0, "nothing was ever decided")
  }
}
