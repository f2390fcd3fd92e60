import CycladesState

/// Which indexes the actors of a shard have, and how far each is filled.
///
/// A leader first logs the indexes that its release declares. So an index that it would not maintain is
/// incomplete before its first write, and a later leader fills it again.
struct IndexCatalog: Codable, Sendable {
  /// By type, the names of its indexes.
  typealias Declared = [ExactString: [Index]]

  struct Index: Codable, Equatable, Sendable {
    let id: IndexID
    let name: String
  }

  /// A visit of all actors of a type, which brings their entries up to date.
  struct Fill: Codable, Equatable, Sendable {
    /// All keys through this one were visited, which were so many.
    var after: ExactString?
    var visitedCount = 0
    /// Why it cannot end.
    var problem: String?
    /// The key of an actor whose visit has crashed a node. Nothing is visited until it has changed.
    var trapped: ExactString?
  }

  struct Entry: Codable, Sendable {
    /// Sorted by ID.
    var indexes: [Index] = []
    var complete: [IndexID] = []
    var fill: Fill?

    var incomplete: [Index] { indexes.filter { !complete.contains($0.id) } }
  }

  enum Change: Codable, Sendable {
    case declare(Declared)
    /// `nil` ends the fill.
    case advance(type: ExactString, Fill?)
  }

  /// No actor of another type has entries.
  private(set) var types: [ExactString: Entry] = [:]

  var hasFills: Bool { types.values.contains { $0.fill != nil } }

  /// For a shard that has actors of all these: an index is complete if it is in each of them.
  static func common(to all: [IndexCatalog]) -> IndexCatalog {
    var common = IndexCatalog()
    for type in Set(all.flatMap(\.types.keys)) {
      let entries = all.map { $0.types[type] ?? Entry(fill: Fill()) }
      let indexes = entries[0].indexes
      let isSettled = entries.allSatisfy { $0.fill == nil && $0.indexes == indexes }
      common.types[type] = Entry(
        indexes: indexes,
        complete: entries[0].complete.filter { id in entries.allSatisfy { $0.complete.contains(id) }
        },
        fill: isSettled ? nil : Fill())
    }
    return common
  }

  func matches(_ declared: Declared) -> Bool {
    declared.allSatisfy { types[$0]?.indexes == $1 }
      && types.allSatisfy { $1.indexes.isEmpty || declared[$0] != nil }
  }

  mutating func apply(_ change: Change) {
    switch change {
    case .declare(let declared):
      for type in Set(types.keys).union(declared.keys) {
        let (old, indexes) = (types[type] ?? Entry(), declared[type] ?? [])
        guard old.indexes != indexes else { continue }
        types[type] = Entry(
          indexes: indexes, complete: indexes.map(\.id).filter(old.complete.contains), fill: Fill())
      }
    case .advance(let type, let fill?): types[type]?.fill = fill
    case .advance(let type, nil):
      let indexes = types[type]?.indexes ?? []
      types[type] = indexes.isEmpty ? nil : Entry(indexes: indexes, complete: indexes.map(\.id))
    }
  }

  /// Has all unique values claimed again, because shards may have lost different commits.
  mutating func distrustUniqueIndexes() {
    for (type, entry) in types where entry.indexes.contains(where: \.id.isUnique) {
      types[type]?.complete.removeAll(where: \.isUnique)
      types[type]?.fill = Fill()
    }
  }
}
