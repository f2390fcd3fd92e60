import CycladesOperations
import CycladesState

/// Something stored that a release cannot read, or would index wrongly.
enum ReleaseProblem: Sendable {
  case unknownType(String)
  case state(ActorAddress, reason: String)
  case timer(String, Envelope, reason: String)
  /// The closure of a complete index gives another value than the stored one.
  case changedIndex(String, ActorAddress)
  /// A unique index is gone while another of its type is incomplete.
  case droppedIndex(String, type: String, incomplete: String)
  /// The actor would keep an index from being filled.
  case unindexable(ActorAddress, reason: String)

  /// Whether the release would not fail on it, but let duplicates in or miss actors.
  var isSilent: Bool {
    switch self {
    case .changedIndex, .droppedIndex: true
    default: false
    }
  }

  /// What is wrong, and the remedy.
  var message: String {
    switch self {
    case .unknownType(let name):
      "actors of the type \(name.debugDescription) are stored, but it is not in `actors`. List it, keep "
        + "the `typeName` of a renamed type, or add it to `retiredTypes`"
    case .state(let actor, let reason):
      "the state of \(actor) does not decode: \(reason). \(Self.remedy(for: reason))"
    case .timer(let name, let message, let reason):
      "the pending timer \(name.debugDescription) of \(message.actor) cannot call "
        + "\(message.invocation.method) in this release: \(reason). Keep the method until its timers have "
        + "fired, or set `checksTimers` to false"
    case .changedIndex(let name, let actor):
      "the index \(name.debugDescription) gives \(actor) another value than it has stored. Declare the "
        + "changed index under a new name, `replacing` the old one. Or set `checksRelease` to false, and "
        + "the values are corrected in the background"
    case .droppedIndex(let name, let type, let incomplete):
      "the unique index \(name.debugDescription) of \(type) is gone before \(incomplete.debugDescription) "
        + "is complete, so duplicates could get in. Pass the old index as `replacing` to the new one, and "
        + "remove it in a later release"
    case .unindexable(let actor, let reason):
      "\(actor) would keep an index incomplete: \(reason). Change or delete that actor"
    }
  }

  private static func remedy(for reason: String) -> String {
    if reason.contains("it is missing") {
      "Or conform its type to `HasDefaultValues`, or migrate the state in `stateCodec`"
    } else if reason.contains("would be lost") {
      "If it was renamed, keep its old name in `CodingKeys`. If a later release wrote it, deploy that again"
    } else {
      "Migrate it in `stateCodec`"
    }
  }
}

extension AppStatus.ReleaseCheck {
  mutating func add(_ problem: ReleaseProblem) {
    func add(_ actor: ActorAddress, _ reason: String) {
      unreadableCount += 1
      guard unreadable.count < AppStatus.Actors.rowsMax else { return }
      unreadable.append(
        .init(type: actor.type, key: actor.key, reason: String(reason.prefix(1024))))
    }
    switch problem {
    case .unknownType(let name): unknownTypes = Set(unknownTypes + [name]).sorted()
    case .state(let actor, let reason), .unindexable(let actor, let reason): add(actor, reason)
    case .changedIndex(let name, let actor):
      add(actor, "its stored value in the index \(name.debugDescription) is outdated")
    case .droppedIndex(_, let type, _): add(ActorAddress(type: type, key: ""), problem.message)
    case .timer(let name, let message, let reason):
      add(
        message.actor,
        "its timer \(name.debugDescription) cannot call \(message.invocation.method): \(reason)")
    }
  }
}

/// Tries whether a release reads stored types, states and timers. It runs no method.
struct ReleaseReader: Sendable {
  let types: ActorTypes
  let options: ActorOptions
  private let offline: ActorCluster

  init(_ types: ActorTypes, _ options: ActorOptions) {
    self.types = types
    self.options = options
    offline = types.offline(options)
  }

  func problem(withType name: String) -> ReleaseProblem? {
    types[name] == nil && !needsNoCode(name) ? .unknownType(name) : nil
  }

  private func needsNoCode(_ type: String) -> Bool {
    type == UniqueClaim.typeName || options.retiredTypes.contains(type)
  }

  /// The indexes of a type that are complete in a shard, and that this release declares too. A node runs
  /// no other closures here, because a new one may trap.
  func keptIndexes(of type: String, in catalog: IndexCatalog?) -> [IndexID] {
    let complete = catalog?.types[ExactString(type)]?.complete ?? []
    return types[type]?.indexes.map(\.id).filter(complete.contains) ?? []
  }

  func problem(withIndexesOf catalog: IndexCatalog?) -> ReleaseProblem? {
    for type in types.all {
      guard let entry = catalog?.types[ExactString(type.name)],
        let dropped = entry.indexes.first(where: {
          $0.id.isUnique && entry.complete.contains($0.id) && !type.indexes.contains($0)
        }),
        let new = type.indexes.first(where: { $0.id.isUnique && !entry.complete.contains($0.id) })
      else { continue }
      return .droppedIndex(dropped.name, type: type.name, incomplete: new.name)
    }
    return nil
  }

  /// `nil` also for an unknown type.
  ///
  /// - Parameter stored: What these `indexes` have of the actor.
  nonisolated(nonsending) func problem(
    with state: StoredState, of actor: ActorAddress, indexes: [IndexID], stored: IndexEntries,
    noteOutdated: (() -> Void)? = nil
  ) async -> ReleaseProblem? {
    guard let type = types[actor.type] else { return nil }
    let entries: IndexEntries
    do {
      let checked = try await type.states.check(state, of: actor, in: offline, indexes)
      if let noteOutdated, checked.isOutdated() { noteOutdated() }
      entries = checked.entries
    } catch {
      return .state(actor, reason: "\(error)")
    }
    if entries.isSame(as: stored) { return nil }
    let changed = entries.differingIndexes(from: stored).filter(indexes.contains)
    if changed.isEmpty { return nil }
    let random = await type.randomIndexes(state, actor, offline)
    guard
      let index = type.indexes.first(where: { changed.contains($0.id) && !random.contains($0.id) })
    else { return nil }
    return .changedIndex(index.name, actor)
  }

  /// For a backup. It runs all closures.
  ///
  /// - Parameter owners: The key of the actor that has each unique value so far.
  nonisolated(nonsending) func problem(
    with state: StoredState, of actor: ActorAddress, owners: inout [[UInt8]: String]
  ) async -> ReleaseProblem? {
    guard let type = types[actor.type] else { return nil }
    let entries: IndexEntries
    do {
      entries = try await type.states.check(state, of: actor, in: offline, type.indexes.map(\.id))
        .entries
    } catch {
      return .state(actor, reason: "\(error)")
    }
    var failures = type.indexFailures(entries)
    for entry in entries.unique() {
      guard let key = owners.updateValue(actor.key, forKey: entry) else { continue }
      let id = IndexID(of: entry.rawSpan)
      let name = type.indexes.first { $0.id == id }?.name ?? ""
      let other = ActorAddress(type: actor.type, key: key)
      failures.append(
        IndexFailure(
          index: id,
          reason: "\(other) has the same value in the unique index \(name.debugDescription)"))
    }
    if failures.isEmpty { return nil }
    // All states were read with one default, also if that differs at each activation.
    let random = await type.randomIndexes(state, actor, offline)
    return failures.first { !random.contains($0.index) }.map {
      .unindexable(actor, reason: $0.reason)
    }
  }

  nonisolated(nonsending) func problem(withTimer name: String, _ message: Envelope) async
    -> ReleaseProblem?
  {
    guard options.checksTimers, !needsNoCode(message.actor.type) else {
      return nil
    }
    guard let type = types[message.actor.type] else {
      return .timer(name, message, reason: "its type is not in `actors`")
    }
    return await type.problem(with: message.invocation, in: offline).map {
      .timer(name, message, reason: $0)
    }
  }
}
