/// The names that methods have had. A shard remembers those of every release that has led it, because
/// an idempotency key may be stored under any of them.
struct RenamedMethods: Codable, Sendable {
  /// By type, the names of each renamed method. No two sets overlap.
  var byType: [String: Set<Set<String>>] = [:]

  func covers(_ other: RenamedMethods) -> Bool {
    other.byType.allSatisfy { type, methods in
      methods.allSatisfy { names in byType[type]?.contains(where: names.isSubset) == true }
    }
  }

  mutating func merge(_ other: RenamedMethods) {
    for (type, methods) in other.byType {
      for names in methods {
        let known = byType[type] ?? []
        let same = known.filter { !$0.isDisjoint(with: names) }
        byType[type] = known.subtracting(same).union([same.reduce(names) { $0.union($1) }])
      }
    }
  }
}

/// What a release says of its methods' names.
struct MethodNames: Sendable {
  var renamed = RenamedMethods()
  /// By type.
  var current: [String: Set<String>] = [:]

  /// By type, and by each name of a renamed method: all its names in ascending order.
  func aliases(remembering earlier: RenamedMethods?) -> [String: [String: [String]]] {
    var all = earlier ?? RenamedMethods()
    all.merge(renamed)
    var aliases: [String: [String: [String]]] = [:]
    for (type, methods) in all.byType {
      // An old name may have been given to a new method, which has keys of its own.
      let unambiguous = methods.filter { $0.intersection(current[type] ?? []).count <= 1 }
      for names in Array(renamed.byType[type] ?? []) + unambiguous {
        for name in names { aliases[type, default: [:]][name] = names.sorted() }
      }
    }
    return aliases
  }
}
