import Testing

@testable import CycladesRing
@testable import CycladesRingTests

extension PointTableTests {
  @Test(
    "wherever points lie, cells, search and batches find what the rule says",
    arguments: [true, false])
  func clusters(owningNearest: Bool) throws {
    for seed in 0..<300 {
      var random = SeededGenerator(seed: seed)
      let members = Int.random(in: 1...50, using: &random)
      let points = clusteredPoints(&random, members: members)
      let table = try PointTable(
        points: points, memberCount: members, owningNearest: owningNearest)
      let sorted = points.sorted()
      let middles = zip(sorted, sorted.dropFirst()).map { $0 + ($1 - $0) / 2 }
      var probes: [UInt64] = [0, .max, random.next(), random.next()]
      for point in points.prefix(20) + middles.shuffled(using: &random).prefix(20) {
        probes += [point &- 0x10000, point, point | 0xFFFF, point &+ 0x10000]
      }
      var batch = [UInt16](repeating: .max, count: probes.count)
      var span = batch.mutableSpan
      table.owners(probes.span, into: &span)
      for (probe, batched) in zip(probes, batch) {
        let order = owningNearest ? nearestFirst(points, to: probe) : [next(probe, sorted)]
        let expected = order[0]
        #expect(table.owner(probe) == expected, "seed \(seed), position \(probe)")
        #expect(table.ownerBySearch(probe) == expected, "seed \(seed), position \(probe)")
        #expect(Int(batched) == expected, "seed \(seed), position \(probe)")
        guard owningNearest else { continue }
        #expect(table.walk(from: probe, limit: members, distinctZones: false) == order)
      }
    }
  }

  @Test("rings that share memory stay what they are while others come and go")
  func families() throws {
    for seed in 0..<200 {
      var rings = RandomRings(seed: seed)
      var living = [try rings.ring()]
      let probes = rings.probes(living[0])
      for _ in 0..<20 {
        living.append(try changed(living.randomElement(using: &rings.random)!, &rings))
        if living.count > 6 { living.remove(at: .random(in: living.indices, using: &rings.random)) }
        for ring in living { expectRule(ring, probes, "seed \(seed)") }
      }
    }
  }
}
