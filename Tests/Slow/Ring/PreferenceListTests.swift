import CycladesRing
import Testing

@testable import CycladesRingTests

extension PreferenceListTests {
  @Test("lists begin with the owner and have distinct members with a weight")
  func distinct() throws {
    for seed in seeds {
      var rings = RandomRings(seed: seed)
      let ring = try rings.ring()
      for position in rings.probes(ring).prefix(30) {
        for spread in [Spread.strict, .bestEffort, .ignored] {
          let count = Int.random(in: 1...ring.members.count + 1, using: &rings.random)
          let list = ring.preferenceList(ofPosition: position, count: count, spread: spread)
          #expect(list.first == ring.owner(ofPosition: position))
          #expect(Set(list.map(\.id)).count == list.count)
          #expect(list.allSatisfy { $0.weight > 0 })
          #expect(list.count <= count)
          var indices = [UInt16](repeating: .max, count: count)
          var span = indices.mutableSpan
          let written = ring.preferenceIndices(ofPosition: position, spread: spread, into: &span)
          #expect(indices.prefix(written).map { ring.members[Int($0)] } == list)
        }
      }
    }
  }

  @Test("one member more takes the place of one other at most, whatever the spread over zones")
  func stability() throws {
    for seed in seeds {
      var rings = RandomRings(seed: seed)
      var members = rings.members() + [rings.member()]
      for index in members.indices { members[index].rack = "" }
      let newcomer = members.removeLast()
      let (old, new) = (try rings.ring(of: members), try rings.ring(of: members + [newcomer]))
      for position in rings.probes(new).prefix(30) {
        for spread in [Spread.strict, .bestEffort, .ignored] {
          let count = Int.random(in: 1...members.count, using: &rings.random)
          let before = old.preferenceList(ofPosition: position, count: count, spread: spread)
          let after = new.preferenceList(ofPosition: position, count: count, spread: spread)
          #expect(Set(after).subtracting(before).isSubset(of: [newcomer]), "seed \(seed)")
          #expect(Set(before).subtracting(after).count <= 1, "seed \(seed)")
        }
      }
    }
  }
}
