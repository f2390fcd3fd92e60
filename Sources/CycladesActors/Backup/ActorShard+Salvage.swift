import CycladesReplicated
import CycladesReplication
import CycladesState

extension TypedMachine<ActorShard> {
  /// Continues a stopped shard with what is readable of its runs; `nil` if that is all of them.
  ///
  /// The rows of indexes are dropped, and the next leader fills them anew.
  func discardDamage(
    of shard: UInt32, in group: UInt32, _ folder: inout QuorumLoss, at time: UInt64
  ) throws
    -> RecoveryReport.Damage?
  {
    let own = ShardRuns(shard: Int(shard), machine: self)
    guard try folder.salvage(own, in: group) != nil else { return nil }
    // The buffered deltas may build on lost rows too.
    amend { _ = $0.seal(compacts: false, at: time) }
    guard let salvage = try folder.salvage(own, in: group), let before = state.cold else {
      return nil
    }
    var (cold, suspects) = (SealedStates(ActorStates()), [String]())
    // The actors whose index entries are left, and whose states have not come yet.
    var indexed = Set<[UInt8]>()
    let lostRanges = salvage.lostRanges
    try folder.discardDamage(of: own, in: group, salvage) { key, kind, value, isDoubtful in
      let name = String(decoding: key, as: UTF8.self)
      if case .expiring(let deadline) = kind, deadline > time, let value {
        let kept = KeptReply(sequence: 0, reply: SmallBytes(value))
        cold.countKey(byteCount: Effects.byteCount(ofKey: name, kept), until: deadline, at: time)
        return true
      }
      if key.starts(with: RowKey.entries), value != nil,
        case let state = RowKey.states + key.dropFirst(RowKey.entries.count),
        lostRanges.contains(where: {
          !state.lexicographicallyPrecedes($0.lower)
            && $0.upper.map(state.lexicographicallyPrecedes) != false
        })
      {
        indexed.insert(state)
      }
      guard key.starts(with: RowKey.states) else { return false }
      indexed.remove(key)
      let path = String(decoding: key.dropFirst(RowKey.states.count), as: UTF8.self)
      let actor = ActorAddress(path: ExactString(path))
      if isDoubtful, actor.type != UniqueClaim.typeName { suspects.append(path) }
      guard let value else { return false }
      let encoded = Reply.bytes(actor.append)
      cold.count(
        SizeChange(count: 1, byteCount: StoredState(row: value.rawSpan).byteCount),
        of: encoded.rawSpan)
      return true
    }
    suspects += indexed.map { String(decoding: $0.dropFirst(RowKey.states.count), as: UTF8.self) }
    cold.sealCount = before.sealCount
    cold.peakByteCount = cold.byteCount
    amend {
      $0.cold = cold
      $0.indexes = nil
    }
    let lostCount = before.countByType.reduce(0) { count, type in
      type.key.text == UniqueClaim.typeName
        ? count : count + max(0, type.value - (cold.countByType[type.key] ?? 0))
    }
    return RecoveryReport.Damage(
      shard: Int(shard), ranges: lostRanges.flatMap(RowKey.describe), lostCount: lostCount,
      suspects: suspects.sorted())
  }
}

extension RowKey {
  /// What the rows from one key up to another are.
  fileprivate static func describe(from lower: [UInt8], before upper: [UInt8]?) -> [String] {
    func covers(_ prefix: [UInt8]) -> Bool {
      lower.first ?? 0 <= prefix[0] && upper.map(prefix.lexicographicallyPrecedes) ?? true
    }
    func path(_ key: [UInt8]?) -> String? {
      guard let key, key.starts(with: states), key.count > states.count else { return nil }
      return String(decoding: key.dropFirst(states.count), as: UTF8.self).debugDescription
    }
    let actors =
      "the actors from \(path(lower) ?? "the first") up to \(path(upper) ?? "the last")"
    return [
      covers(idempotencyKeys) ? "idempotency keys" : nil,
      covers(entries) || covers(indexed) ? "index entries" : nil, covers(states) ? actors : nil,
    ].compactMap(\.self)
  }
}
