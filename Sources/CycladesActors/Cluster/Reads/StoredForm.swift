import CycladesState

/// What the runtime does with the stored states of a type, whose Swift type it does not know.
protocol StoredForm: AnyObject, Sendable {
  /// Throws if an actor could not be activated with the state. Its entries are those in the chosen indexes.
  nonisolated(nonsending) func check(
    _ stored: StoredState, of actor: ActorAddress, in cluster: ActorCluster, _ indexes: [IndexID]
  ) async throws -> (entries: IndexEntries, isOutdated: () -> Bool)

  func writesEarlierForm(atAppVersion version: Int) -> Bool

  /// Checks an edited state, and gives the run its index entries.
  nonisolated(nonsending) func index(
    _ new: StoredState, replacing old: StoredState?, _ run: MethodRun, _ cluster: ActorCluster
  ) async throws
}

extension ActorInstance.Shared: StoredForm {
  nonisolated(nonsending) func check(
    _ stored: StoredState, of actor: ActorAddress, in cluster: ActorCluster, _ chosen: [IndexID]
  ) async throws -> (entries: IndexEntries, isOutdated: () -> Bool) {
    let (state, loader) = try await load(stored, of: actor, in: cluster)
    return (
      indexes.values(of: state, actor.key, in: chosen),
      { [codec] in loader.hasEarlierForm(of: state, codec) }
    )
  }

  func writesEarlierForm(atAppVersion version: Int) -> Bool {
    codec.earlier(atAppVersion: version) != nil
  }

  nonisolated(nonsending) func index(
    _ new: StoredState, replacing old: StoredState?, _ run: MethodRun, _ cluster: ActorCluster
  ) async throws {
    let actor = run.turn.actor
    let state = try await check(new, of: actor, in: cluster)
    guard !indexes.isEmpty, run.rules.indexed != .none else { return }
    var values = (old: IndexEntries(), new: indexes.values(of: state, actor.key))
    if run.rules.indexed == .newAndOld, let old {
      values.old = indexes.values(of: try await check(old, of: actor, in: cluster), actor.key)
    }
    ActorType.setIndexEntries(of: run, values, self, isVisit: false)
  }
}
