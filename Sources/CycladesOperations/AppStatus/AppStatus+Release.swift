extension AppStatus {
  /// What the releases on the nodes cannot read of the stored actors.
  public struct ReleaseCheck: Codable, Sendable, Equatable {
    /// The shards that a node has yet to check.
    public package(set) var uncheckedShards = 0
    /// The names of stored types that are neither listed nor retired, sorted.
    public package(set) var unknownTypes: [String] = []
    /// The number of states that do not decode, and of timers that could not run.
    public package(set) var unreadableCount = 0
    /// Up to ten of them.
    public package(set) var unreadable: [UnreadableActor] = []
    /// By type name, the states that were stored in an earlier form when they were last counted; `nil` for none.
    ///
    /// A migration's code may go once its type is not listed, no shard is unchecked, and the app version has risen.
    public package(set) var outdatedByType: [String: Int]?

    package init() {}
  }

  /// An actor whose state or timer a release cannot read.
  public struct UnreadableActor: Codable, Sendable, Hashable {
    /// The name of the actor's type.
    public let type: String
    /// The actor's key.
    public let key: String
    /// What does not decode, with the field.
    public let reason: String

    package init(type: String, key: String, reason: String) {
      self.type = type
      self.key = key
      self.reason = reason
    }
  }
}

extension AppStatus.ReleaseCheck {
  package var isClean: Bool { unreadableCount == 0 && unknownTypes.isEmpty }

  /// Adds up the findings of shards; `nil` without any.
  package init?(merging parts: [Self]) {
    if parts.isEmpty { return nil }
    self.init()
    uncheckedShards = parts.reduce(0) { $0 + $1.uncheckedShards }
    unknownTypes = Set(parts.flatMap(\.unknownTypes)).sorted()
    unreadableCount = parts.reduce(0) { $0 + $1.unreadableCount }
    unreadable = Array(parts.flatMap(\.unreadable).prefix(AppStatus.Actors.rowsMax))
    outdatedByType = Self.outdated(in: parts, +)
  }

  private static func outdated(in parts: [Self], _ combine: (Int, Int) -> Int) -> [String: Int]? {
    let counts = Dictionary(
      parts.flatMap { $0.outdatedByType ?? [:] }.map { ($0, $1) }, uniquingKeysWith: combine)
    return counts.isEmpty ? nil : counts
  }

  /// The worst of what the replicas of one shard have found. They may run different releases.
  static func worst(of replicas: [Self]) -> Self? {
    guard var worst = replicas.max(by: { $0.unreadableCount < $1.unreadableCount }) else {
      return nil
    }
    worst.unknownTypes = Set(replicas.flatMap(\.unknownTypes)).sorted()
    worst.uncheckedShards = replicas.contains { $0.uncheckedShards > 0 } ? 1 : 0
    worst.outdatedByType = outdated(in: replicas, max)
    return worst
  }

  var problems: [AppStatus.Problem] {
    var problems: [AppStatus.Problem] = []
    if let first = unreadable.first {
      let count = unreadableCount == 1 ? "1 state or timer" : "\(unreadableCount) states or timers"
      let key = String(first.key.prefix(128)).debugDescription
      problems.append(
        .init(
          severity: "critical",
          text: "A node cannot read \(count), such as that of \(first.type)(\(key)): "
            + "\(first.reason). Deploy a release that reads them, or delete those actors."))
    }
    if !unknownTypes.isEmpty {
      problems.append(
        .init(
          severity: "warning",
          text:
            "A node does not know the stored types \(unknownTypes). List them in `actors`, keep "
            + "their `typeName`, or add them to `retiredTypes`."))
    }
    return problems
  }
}
