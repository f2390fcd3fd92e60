/// Finds, among the committed collections of one value, the one that a collection derives from.
struct BaseFinder {
  private struct TooMany: Error {}

  let collections: [CommittedCollection]
  /// Ordinals by lineage, made when first needed.
  private var relatives: [ObjectIdentifier?: [Int]] = [:]

  init(_ collections: [CommittedCollection]) { self.collections = collections }

  /// Returns an ordinal, most often the given one.
  mutating func closest(to entries: Entries, at ordinal: Int) -> Int? {
    func isIdentical(_ index: Int) -> Bool {
      collections[index].entries.tree.identity == entries.tree.identity
    }
    func isRelated(_ index: Int) -> Bool { collections[index].entries.lineage === entries.lineage }

    if ordinal < collections.count, isIdentical(ordinal) { return ordinal }
    if collections.count <= 16, collections.indices.count(where: isRelated) <= 1 {
      return collections.indices.first(where: isRelated)
    }
    if relatives.isEmpty {
      relatives = Dictionary(grouping: collections.indices) {
        collections[$0].entries.lineage.map(ObjectIdentifier.init)
      }
    }
    let candidates = relatives[entries.lineage.map(ObjectIdentifier.init)] ?? []
    if candidates.count <= 1 { return candidates.first }
    if let identical = candidates.first(where: isIdentical) { return identical }
    // Copies may have drifted far apart, so no comparison goes much beyond the closest one.
    var limit = 1
    while true {
      for index in candidates
      where Self.differ(entries.tree, collections[index].entries.tree, atMost: limit) {
        return index
      }
      limit *= 2
    }
  }

  private static func differ(_ a: SlotTree, _ b: SlotTree, atMost limit: Int) -> Bool {
    var count = 0
    try? a.forEachDifference(from: b) { _, _ in
      count += 1
      if count > limit { throw TooMany() }
    }
    return count <= limit
  }
}
