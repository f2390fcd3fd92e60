/// Remembers keys by 128-bit hashes, so that long names take no memory.
struct KeySet {
  private struct Fingerprint: Hashable {
    let low: Int
    let high: Int
  }

  private var fingerprints: Set<Fingerprint> = []

  var count: Int { fingerprints.count }

  /// Returns whether the key is new.
  mutating func insert(_ name: [UInt8], database: Int) -> Bool {
    var low = Hasher()
    low.combine(database)
    low.combine(name)
    var high = low
    high.combine(1)
    return fingerprints.insert(Fingerprint(low: low.finalize(), high: high.finalize())).inserted
  }
}
