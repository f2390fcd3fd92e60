import CycladesReplication
import CycladesState

// The built-in methods of indexes, and the step between a method and its commit that claims unique values.
extension ActorCluster {
  /// When a claim first asks whether its run has committed. It only frees storage.
  private static let claimCheckMilliseconds: UInt64 = 10_000
  private static let claimAttemptsMax = 8

  nonisolated(nonsending) func performIndexCall(_ run: MethodRun, _ type: ActorType?) async {
    run.turn.method = "indexes"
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
      run.effects = TurnEffects(timers: [
        .init(name: "check", setting: (Self.claimCheckMilliseconds, IndexCall.check.invocation))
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

  /// Claims the unique values that a run adds, and has those that it drops released. A refusal fails the run.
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
      if added.isEmpty { return }
      run.turn.isReadOnly = false
      run.turn.resume()
      defer { run.turn.end() }
      try await Turn.$current.withValue(run.turn) {
        for entry in added { try await claim(entry, for: actor, namesOwner: visit != nil) }
      }
    } catch {
      let error = error as? ActorError ?? ActorError(.coding, actor, .notDone, "\(error)")
      run.result = .failure(
        error.code,
        error.actor == actor ? error.message : "a unique value could not be claimed at \(error)")
      run.instance = nil
    }
  }

  /// - Parameter namesOwner: False for a caller, who may show the error to a stranger.
  private nonisolated(nonsending) func claim(
    _ entry: [UInt8], for actor: ActorAddress, namesOwner: Bool
  ) async throws {
    let claim = UniqueClaim.actor(for: entry)
    var other: UniqueClaim?
    for _ in 0..<Self.claimAttemptsMax {
      let take = IndexCall.take(
        type: ExactString(actor.type), key: ExactString(actor.key), replacing: other?.generation)
      other = try await call(claim, take.invocation, nil).decoded()
      guard let owner = other?.owner else { return }
      // Its committed row needs no turn, so two actors that want each other's values do not deadlock.
      if try await isCommitted(entry, of: owner) { break }
      if options.plantedBug == .twoOwners { continue }
      if try await call(owner, IndexCall.holds(claim: claim.key).invocation, nil).decoded() {
        break
      }
    }
    let id = IndexID(of: entry.rawSpan)
    let name = types[actor.type]?.indexes.first { $0.id == id }?.name ?? ""
    throw ActorError(
      .duplicateValue, actor, .notDone,
      "\(namesOwner ? "\(other!.owner)" : "another actor") has the same value in the unique index "
        + "\"\(name)\"")
  }

  private nonisolated(nonsending) func isCommitted(_ entry: [UInt8], of owner: ActorAddress)
    async throws -> Bool
  {
    let row = RowKey.indexed + entry + [KeyRange.groupEnd] + owner.key.utf8
    let request = IndexRequest(range: KeyRange(from: row, before: row + [0]), countMax: 1)
    let shard = owner.key.shard(among: options.shards)
    let call = Request(actor: .shard(shard), invocation: try request.invocation())
    let page: IndexRequest.Page = try await submit(call, to: shard).decoded(
      droppingUnknownFields: true)
    return !page.rows.isEmpty
  }
}

extension MethodRun {
  fileprivate var hasState: Bool { instance != nil || storedState != nil }
}
