import CycladesReplication
import CycladesState
import FoundationEssentials

// The built-in methods of indexes, and the step between a method and its commit that claims unique values.
extension ActorCluster {
  /// When a claim first asks whether its run has committed. It only frees storage.
  private static let claimCheckMilliseconds: UInt64 = 10_000

  nonisolated(nonsending) func performIndexCall(_ run: MethodRun, _ type: ActorType?) async {
    run.turn.method = "indexes"
    run.indexFailures = []
    var arguments = run.work.arguments.makeIterator()
    guard let call: IndexCall = try? arguments.next()?.decoded() else {
      return run.result = .failure(.unknownMethod, "upgrade node \(node)")
    }
    do {
      switch call {
      case .take, .check, .release: try perform(call, asClaim: run)
      case .holds(let claim):
        guard let holds = await holds(claim, run, type) else { return }
        run.result = .value(try SmallBytes(encoding: holds))
      case .hasCommitted(let type, let entry):
        let owner = ActorAddress(type: type.text, key: run.turn.actor.key)
        run.result = await Turn.$current.withValue(run.turn) { await witness(entry, in: owner) }
      case .verify(let claim, let generation):
        guard await holds(claim, run, type) == false else { return }
        let release = IndexCall.release(generation: generation).invocation
        run.effects = TurnEffects(messages: [
          Envelope(actor: ActorAddress(type: UniqueClaim.typeName, key: claim), invocation: release)
        ])
      case .visit(let reclaims):
        guard run.rules.maintainsIndexes, run.hasState else { return }
        guard let type, !type.indexes.isEmpty else { return run.newIndexEntries = IndexEntries() }
        await Turn.$current.withValue(run.turn) { await type.perform(run, nil, self) }
        run.visit = reclaims ? .reclaiming : .plain
      }
    } catch {
      run.result = .failure(.coding, "the claim of a unique value does not decode: \(error)")
    }
  }

  /// Whether an actor has the value of a claim; `nil` if the run has failed.
  private nonisolated(nonsending) func holds(_ claim: String, _ run: MethodRun, _ type: ActorType?)
    async -> Bool?
  {
    var entries = run.indexEntries
    // A restored cluster has the claims before it has the entries.
    if run.rules.isFillingIndexes || !run.rules.maintainsIndexes, run.hasState, let type,
      !type.indexes.isEmpty
    {
      await Turn.$current.withValue(run.turn) { await type.perform(run, nil, self) }
      guard let current = run.newIndexEntries.take() else { return nil }
      entries = current
    }
    return entries.unique().contains { UniqueClaim.actor(for: $0).key == claim }
  }

  /// Whether the committed state of an actor whose shard this node leads has an entry.
  private nonisolated(nonsending) func witness(_ entry: [UInt8], in owner: ActorAddress) async
    -> CallResult
  {
    guard let type = types[owner.type] else {
      return .failure(.unknownActor, "node \(node) was started without the type \(owner.type)")
    }
    let shard = owner.key.shard(among: options.shards)
    guard let found = await runtime(of: shard).committedState(of: owner, in: UInt32(shard)) else {
      return .failure(.timeout, "its shard has moved")
    }
    do {
      guard let state = try found.get() else { return .value(try SmallBytes(encoding: false)) }
      let entries = try await type.states.check(
        state, of: owner, in: self, [IndexID(of: entry.rawSpan)]
      ).entries
      return .value(try SmallBytes(encoding: entries.unique().contains(entry)))
    } catch let damage as RunError {
      return damage.isPermanent ? damage.result(.notDone) : .failure(.timeout, "it awaits a repair")
    } catch {
      return .failure(.coding, "the stored state of \(owner) does not decode: \(error)")
    }
  }

  private func perform(_ call: IndexCall, asClaim run: MethodRun) throws {
    let claim: UniqueClaim? = try run.storedState?.bytes.decoded()
    switch call {
    case .take(let type, let key, let replaced):
      var other = claim
      if claim?.generation == replaced || claim?.type == type && claim?.key == key { other = nil }
      run.result = .value(try SmallBytes(encoding: other))
      guard other == nil else { return }
      // Random, so that none repeats after a deletion or a restore. All have the same encoded size.
      let granted = UniqueClaim(type: type, key: key, generation: .random(in: 1 << 63 ... .max))
      run.state = StateChange(bytes: try SmallBytes(encoding: granted))
      // The checks of one second fire with one log entry.
      let rest = 1000 - UInt64(max(0, now.timeIntervalSince1970 * 1000)) % 1000
      let delay = Self.claimCheckMilliseconds + rest
      run.effects = TurnEffects(timers: [
        .init(name: "check", setting: (delay, IndexCall.check.invocation))
      ])
    case .check:
      guard let claim else { return }
      let verify = IndexCall.verify(claim: run.turn.actor.key, generation: claim.generation)
      run.effects = TurnEffects(messages: [
        Envelope(actor: claim.owner, invocation: verify.invocation)
      ])
    case .release(let generation) where generation == claim?.generation:
      run.effects = TurnEffects(deletes: true)
    default: break
    }
  }

  /// Claims the unique values that a run adds, and has those that it drops released. A refusal fails the
  /// run, but a visit returns it as an `IndexFailure`, so that the other indexes can be completed.
  nonisolated(nonsending) func settleIndexes(after run: MethodRun) async {
    let visit = run.visit.take()
    // Without indexes in this release, a change of the state removes the entries.
    let isReplaced =
      run.effects?.deletes == true || run.state != nil && run.effects?.restores != true
    guard run.result.isValue, let new = run.newIndexEntries ?? (isReplaced ? IndexEntries() : nil)
    else { return }
    run.newIndexEntries = new
    let (old, actor) = (run.indexEntries, run.turn.actor)
    for entry in old.unique(notIn: new) {
      if run.effects == nil { run.effects = TurnEffects() }
      run.effects?.messages.append(
        Envelope(actor: UniqueClaim.actor(for: entry), invocation: IndexCall.check.invocation))
    }
    do {
      // The state of a restore cannot be sent ahead in parts.
      let stateByteCount = run.effects?.restores == true ? run.state?.bytes.count ?? 0 : 0
      let byteCount =
        IndexChange(old: old, new: new).byteCount + ActorOptions.keyBytesMax + stateByteCount
        + (run.effects?.byteCount ?? 0) + run.result.encoded.count + (run.work.key?.byteCount ?? 0)
      guard byteCount <= run.rules.commitBytesMax else {
        throw ActorError(.tooLarge, actor, .notDone, "its indexed values exceed `commandBytesMax`")
      }
      let added = new.unique(notIn: visit == .reclaiming ? IndexEntries() : old)
      if !added.isEmpty { try await claim(added, after: run, isVisit: visit != nil) }
      guard visit != nil, !run.indexFailures.isEmpty else { return }
      let failed = run.indexFailures.map(\.index)
      run.newIndexEntries = new.filter { old.contains($0) || !failed.contains(IndexID(of: $0)) }
      run.result = .value(try SmallBytes(encoding: run.indexFailures))
    } catch {
      let error = error as? ActorError ?? ActorError(.coding, actor, .notDone, "\(error)")
      run.result = .failure(
        error.code,
        error.actor == actor ? error.message : "a unique value could not be claimed at \(error)")
      run.instance = nil
    }
  }

  private nonisolated(nonsending) func claim(
    _ entries: [[UInt8]], after run: MethodRun, isVisit: Bool
  ) async throws {
    let turn = run.turn
    turn.isReadOnly = false
    turn.resume()
    defer { turn.end() }
    try await Turn.$current.withValue(turn) {
      for entry in entries {
        do { try await claim(entry, in: turn, namesOwner: isVisit) } catch let error as ActorError
          where isVisit && error.code == .duplicateValue
        {
          run.indexFailures.append(
            IndexFailure(index: IndexID(of: entry.rawSpan), reason: error.message))
        }
      }
    }
  }
}

extension MethodRun {
  fileprivate var hasState: Bool { instance != nil || storedState != nil }
}
