import CycladesStore

/// Merges the offers of several shards, so that the coldest keys of a node go, wherever they are.
enum EvictionPlan {
  /// How many victims to take from each offer.
  ///
  /// - Parameters:
  ///   - excess: The bytes that must be freed.
  ///   - slack: The most bytes to free beyond that.
  static func counts(of offers: [EvictionOffer], excess: Int, slack: Int) -> [Int] {
    var line: [(coldness: Double, turn: Double, offer: Int)] = []
    for (index, offer) in offers.enumerated() {
      for (place, victim) in offer.victims.enumerated() {
        // Equally cold keys are taken in proportion to the shards' sizes.
        line.append((victim.coldness, Double(offer.evictableCount) / Double(place + 1), index))
      }
    }
    var counts = [Int](repeating: 0, count: offers.count)
    var freed = 0
    var coldnessMin = 0.0
    for (coldness, _, index) in line.sorted(by: >) {
      let offer = offers[index]
      let byteCount = offer.victims[counts[index]].byteCount
      guard coldness >= coldnessMin, freed < excess || freed + byteCount <= excess + slack else {
        break
      }
      freed += byteCount
      counts[index] += 1
      // The shard probably has more such keys, so much warmer ones wait for its next offer.
      if counts[index] == offer.victims.count, counts[index] < offer.evictableCount {
        coldnessMin = max(coldnessMin, coldness / 2)
      }
    }
    return counts
  }
}
