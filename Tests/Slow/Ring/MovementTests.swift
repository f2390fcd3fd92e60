import CycladesRing
import Testing

@testable import CycladesRingTests

extension MovementTests {
  @Test("any change of members is described in full")
  func anyChange() throws {
    for seed in seeds {
      var rings = RandomRings(seed: seed)
      let old = try rings.ring()
      let new = try rings.ring(of: old.members.filter { $0.weight != 1 } + rings.members())
      check(new.diff(from: old), from: old, to: new, probes: rings.probes(old) + rings.probes(new))
      #expect(new.diff(from: new).moves.isEmpty)
    }
  }
}
