import CycladesPlanted
import CycladesReplication
import CycladesState

// How a run takes a `UniqueClaim`.
extension ActorCluster {
  /// How long a taker waits for another actor's method that has claimed the same value. Two methods that
  /// claim two values in opposite orders would otherwise wait until `methodTimeout`.
  private static let claimWaitMax = Duration.seconds(5)

  /// See `DurableActor.claim`.
  nonisolated(nonsending) func claim<Actor, Value>(
    _ value: Value, in index: ActorIndex<Actor, Value>, for actor: ActorAddress
  ) async throws {
    guard let turn = Turn.current, turn.actor == actor, !turn.isReadOnly else {
      throw ActorError(
        .misuse, actor, .notDone, "a claim needs a method of this actor that may write")
    }
    guard index.id.isUnique, let coding = index.coding, let type = types[Actor.self],
      type.indexes.contains(where: { $0.id == index.id })
    else {
      throw ActorError(
        .misuse, actor, .notDone,
        "a claim needs a unique index that is listed in `indexes`, and \"\(index.name)\" is none")
    }
    let entry = Reply.bytes {
      $0.append(littleEndian: index.id.rawValue)
      coding.append(value, &$0)
    }
    let entries = IndexEntries(bytes: SmallBytes(Reply.bytes { $0.append(sized: entry.rawSpan) }))
    if let bad = type.indexFailures(entries).first {
      throw ActorError(bad.code, actor, .notDone, bad.reason)
    }
    try await claim(entry, in: turn, namesOwner: false)
    // While this index is incomplete, only the one that it replaces knows all owners.
    if let old = index.replaced as? ActorIndex<Actor, Value>, old.id.isUnique,
      type.indexes.contains(where: { $0.id == old.id })
    {
      try await claim(value, in: old, for: actor)
    }
  }

  /// - Parameter namesOwner: False for a caller, who may show the error to a stranger.
  nonisolated(nonsending) func claim(_ entry: [UInt8], in turn: Turn, namesOwner: Bool) async throws
  {
    if turn.hasClaim(entry) == true { return }
    let actor = turn.actor
    // First, so that no inquiry finds the value free once the claim has been granted.
    guard turn.noteClaim(entry, isGranted: false) else {
      throw ActorError(.misuse, actor, .notDone, "a claim needs a running method of this actor")
    }
    let id = IndexID(of: entry.rawSpan)
    let index =
      "the unique index \"\(types[actor.type]?.indexes.first { $0.id == id }?.name ?? "")\""
    var replaced: UInt64?
    var waited = Duration.zero
    while waited < Self.claimWaitMax {
      let take = IndexCall.take(
        type: ExactString(actor.type), key: ExactString(actor.key), replacing: replaced)
      let other: UniqueClaim? = try await callBuiltIn(UniqueClaim.actor(for: entry), take).decoded()
      guard let other else {
        turn.noteClaim(entry, isGranted: true)
        return
      }
      let verdict = try await verdict(on: entry, of: other.owner, in: turn)
      if verdict == .held || verdict == .pending && turn.callers.contains(other.owner) {
        let owner = namesOwner ? "\(other.owner)" : "another actor"
        throw ActorError(
          .duplicateValue, actor, .notDone, "\(owner) has the same value in \(index)")
      }
      let pause = .milliseconds(2) + waited / 4
      waited += pause
      replaced = verdict == .free ? other.generation : nil
      if verdict == .pending { await tasks.sleep(pause) }
    }
    throw ActorError(
      .timeout, actor, .notDone,
      "a method of another actor has claimed the same value in \(index), and has not ended; retry")
  }

  private nonisolated(nonsending) func verdict(
    on entry: [UInt8], of owner: ActorAddress, in turn: Turn
  ) async throws -> ClaimInquiry.Verdict {
    let inquiry = ClaimInquiry(owner: owner.path, entry: entry)
    let shard = owner.key.shard(among: options.shards)
    var verdict = ClaimInquiry.Verdict.unknown
    let needsTurn = !turn.usesLatestFormats || planted("freedValueWaitsForTurn")
    if !needsTurn {
      let request = Request(actor: .shard(shard), invocation: try inquiry.invocation())
      verdict = try await submit(request, to: shard).decoded()
    } else {
      let request = Request(actor: .shard(shard), invocation: try inquiry.rowRequest.invocation())
      let page: IndexRequest.Page = try await submit(request, to: shard).decoded(
        droppingUnknownFields: true)
      if !page.rows.isEmpty { verdict = .held }
    }
    if planted("twoOwners"), verdict != .held { return .free }
    guard verdict == .unknown else { return verdict }
    let answer =
      needsTurn
      ? try await callBuiltIn(owner, .holds(claim: UniqueClaim.actor(for: entry).key))
      : try await callBuiltIn(
        UniqueClaim.witness(of: owner), .hasCommitted(type: ExactString(owner.type), entry: entry))
    return try answer.decoded() ? .held : .free
  }

  private nonisolated(nonsending) func callBuiltIn(_ actor: ActorAddress, _ method: IndexCall)
    async throws -> SmallBytes
  {
    try await call(actor, method.invocation, nil, takesKey: false)
  }
}
