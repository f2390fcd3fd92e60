extension AppStatus {
  /// The indexes of an actor type that cannot be queried yet.
  public struct IndexFill: Codable, Sendable, Equatable {
    /// The name of the type.
    public let type: String
    /// The names of the indexes, sorted.
    public package(set) var indexes: [String]
    /// The shards that are not done.
    public package(set) var shardCount = 1
    /// About how many of their actors are left.
    public package(set) var pendingActors: Int
    /// An actor that keeps the fill from ending, with the cause.
    public package(set) var problem: String?

    package init(type: String, indexes: [String], pendingActors: Int, problem: String?) {
      self.type = type
      self.indexes = indexes
      self.pendingActors = pendingActors
      self.problem = problem
    }
  }
}

extension [AppStatus.IndexFill] {
  /// One for each type, sorted.
  var merged: Self {
    Dictionary(grouping: self, by: \.type).sorted { $0.key < $1.key }.map { _, parts in
      parts.dropFirst().reduce(into: parts[0]) { all, part in
        all.indexes = Set(all.indexes + part.indexes).sorted()
        all.shardCount += part.shardCount
        all.pendingActors += part.pendingActors
        all.problem = all.problem ?? part.problem
      }
    }
  }

  var problems: [AppStatus.Problem] {
    compactMap { fill in
      fill.problem.map {
        AppStatus.Problem(
          severity: "warning",
          text: "The indexes \(fill.indexes) of \(fill.type) cannot be filled because of \($0). "
            + "Change or delete that actor.")
      }
    }
  }
}
