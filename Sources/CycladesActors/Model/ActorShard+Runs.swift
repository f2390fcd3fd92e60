import CycladesReplicated
package import CycladesReplication
import CycladesState

// `states` and the machine's idempotency keys are the write buffer of a shard's runs. A seal moves
// them there.
extension ActorShard: RunOwner {
  package static let fold: RunFold = { base, deltas in
    StoredState(row: base, deltas: deltas).withRow { [UInt8](copying: $0) }
  }

  package var liveByteCount: Int {
    (cold?.byteCount ?? states.byteCount) + (indexes?.byteCount ?? 0)
  }

  package mutating func forgetCaches() { indexGaps = nil }

  /// Where an activation gets an actor's state.
  enum Location {
    case memory(StoredState?)
    case runs(RunLookup)

    /// It blocks.
    func read() throws -> StoredState? {
      switch self {
      case .memory(let state): return state
      case .runs(var lookup):
        try lookup.finish()
        return StoredState(found: lookup)
      }
    }
  }

  var countByType: [String: Int] {
    guard let cold else { return states.countByType }
    return Dictionary(cold.countByType.map { ($0.text, $1) }, uniquingKeysWith: +)
  }

  var actorCount: Int { cold?.countByType.values.reduce(0, +) ?? states.count }

  /// About the memory of the states that are not sealed yet.
  package var bufferedByteCount: Int {
    let (overhead, changes) = (64, cold?.changes ?? ActorStates())
    return states.byteCount + changes.byteCount + overhead * (states.count + changes.count)
      + (indexes?.bufferedByteCount ?? 0)
  }

  private var checkedRuns: RunSet {
    // Otherwise sealed actors would read as new ones.
    precondition(runs.sealCount == cold?.sealCount ?? 0, "a shard was restored without its runs")
    return runs
  }

  func locate(_ name: RawSpan) -> Location {
    if let state = states.state(of: name) { return .memory(state) }
    guard let cold else { return .memory(nil) }
    let deltas = cold.changes.state(of: name)?.bytes
    if deltas?.count == 0 { return .memory(nil) }
    return .runs(
      RunLookup(
        RowKey.key(RowKey.states, of: name), in: checkedRuns,
        deltas: deltas?.withBytes { [UInt8](copying: $0) } ?? []))
  }

  /// The searches for a sealed idempotency key that the filters do not rule out.
  func lookups(of key: CallKey, of actor: ActorAddress) -> [(name: String, lookup: RunLookup)] {
    guard format == .runs else { return [] }
    return ([key.name] + key.aliases.filter { $0 != key.name }).compactMap { name in
      let stored = key.storedName(for: actor, alias: name)
      var lookup = RunLookup(Array(stored.utf8), in: checkedRuns)
      return lookup.finishWithoutReading() && lookup.value == nil ? nil : (stored, lookup)
    }
  }

  // MARK: Seals

  private func bufferedStates(withValues: Bool = true, under prefix: [UInt8] = []) -> RowBuffer {
    var rows = RowBuffer(byteCountEstimate: withValues ? bufferedByteCount : 0)
    var name: [UInt8] = []
    func setName(_ type: SmallBytes, _ key: SmallBytes) -> Bool {
      name.removeAll(keepingCapacity: true)
      type.withBytes { type in
        key.withBytes { RowKey.append(RowKey.states, type: type, key: $0, to: &name) }
      }
      return name.starts(with: prefix)
    }
    states.forEachState { type, key, state in
      guard setName(type, key) else { return }
      guard withValues else { return rows.add(name.rawSpan, .value, RawSpan()) }
      state.withRow { rows.add(name.rawSpan, .value, $0) }
    }
    cold?.changes.forEachState(notIn: states) { type, key, change in
      guard setName(type, key) else { return }
      change.bytes.withBytes { rows.add(name.rawSpan, $0.isEmpty ? .tombstone : .deltas, $0) }
    }
    return rows
  }

  /// - Parameter counted: Takes each idempotency key.
  private func bufferedRows(
    at time: UInt64, counted: (_ byteCount: Int, _ deadline: UInt64) -> Void
  ) -> RowBuffer {
    var rows = bufferedStates()
    indexes?.addBufferedRows(to: &rows)
    Effects.current?.stored?.forEachKey { name, kept, deadline in
      guard CallKey.isStoredName(name), deadline > time else { return }
      let key = Array(name.utf8)
      kept.reply.withBytes { rows.add(key.rawSpan, .expiring(deadline: deadline), $0) }
      counted(Effects.byteCount(ofKey: name, kept), deadline)
    }
    return rows
  }

  /// Returns a digest of all rows that were ever sealed. As a reply, it is compared between replicas.
  mutating func seal(compacts: Bool, at time: UInt64) -> UInt64 {
    var sealed = cold ?? SealedStates(states)
    let rows = bufferedRows(at: time) { sealed.countKey(byteCount: $0, until: $1, at: time) }
    runs = checkedRuns
    runs.seal(rows, at: time, compacts: compacts)
    Effects.current?.removeKeys(where: CallKey.isStoredName)
    sealed.expireKeys(at: time)
    sealed.sealCount += 1
    sealed.changes = ActorStates()
    sealed.peakByteCount = max(compacts ? 0 : sealed.peakByteCount, sealed.byteCount)
    cold = sealed
    states = ActorStates()
    indexes?.emptyBuffer()
    return runs.chain
  }

  /// A digest of the rows that are not sealed yet.
  func auditDigest(at time: UInt64) -> UInt64 { bufferedRows(at: time) { _, _ in }.digest }

  // MARK: Scans

  /// The states under a prefix of `RowKey`, sealed or not. It blocks, as the cursor does.
  ///
  /// - Parameter withValues: False gives empty states.
  func stateCursor(prefix: [UInt8], after key: String? = nil, withValues: Bool = true) throws
    -> StateCursor
  {
    var all = checkedRuns
    all.seal(bufferedStates(withValues: withValues, under: prefix), at: 0, compacts: false)
    let start = prefix + (key.map { Array($0.utf8) + [0] } ?? [])
    return StateCursor(
      rows: try all.cursor(from: start, fold: withValues ? Self.fold : nil), prefix: prefix,
      withValues: withValues)
  }

  /// A page of a shard with runs. It blocks.
  func sortedKeys(ofType type: String, after key: String?) throws -> KeyPage {
    let cursor = try stateCursor(prefix: RowKey.states(ofType: type), after: key, withValues: false)
    var page = KeyPage(keys: [], isSorted: true)
    var room = KeyPage.bytesTarget
    while let (actor, _) = try cursor.next() {
      page.keys.append(actor.key)
      room -= KeyPage.overhead + actor.key.utf8.count
      guard room <= 0 else { continue }
      page.next = KeyCursor(table: 0, hash: 0, after: actor.key)
      break
    }
    return page
  }

  /// Throws unless the counts that the commits have kept are those of the rows. For simulations.
  package func checkSizes() throws {
    guard let cold else { return }
    var found = SealedStates(ActorStates())
    let cursor = try stateCursor(prefix: RowKey.states)
    while let (actor, state) = try cursor.next() {
      let name = Reply.bytes(actor.append)
      found.count(SizeChange(count: 1, byteCount: state.byteCount), of: name.rawSpan)
    }
    guard found.countByType == cold.countByType, found.stateByteCount == cold.stateByteCount else {
      throw StateCodingError(
        "a shard counts \(cold.countByType) with \(cold.stateByteCount) bytes, but stores "
          + "\(found.countByType) with \(found.stateByteCount)")
    }
  }

  /// The sealed idempotency keys, of all actors or of one, that the buffer has not replaced. It blocks.
  func forEachSealedKey(
    of actor: ActorAddress? = nil, notIn buffer: Effects.Stored?,
    _ body: (_ name: String, _ result: SmallBytes, _ deadline: UInt64) throws -> Void
  ) throws {
    let prefix = actor.map { Array(CallKey.storedPrefix(of: $0).utf8) } ?? RowKey.idempotencyKeys
    let cursor = try checkedRuns.cursor(from: prefix, fold: nil)
    var isInside = true
    while isInside,
      try cursor.next({ key, kind, value in
        guard case .expiring(let deadline) = kind,
          key.extracting(first: prefix.count).hasSameBytes(as: prefix.rawSpan)
        else { return isInside = false }
        let name = String(decoding: [UInt8](copying: key), as: UTF8.self)
        if buffer?.hasKey(name) != true { try body(name, SmallBytes(copying: value), deadline) }
      })
    {}
  }
}

/// Stored actors in the order of their paths.
struct StateCursor: Sendable {
  fileprivate let rows: RunCursor
  fileprivate let prefix: [UInt8]
  fileprivate let withValues: Bool

  /// Blocks. Not to be called after the end.
  func next() throws -> (actor: ActorAddress, state: StoredState)? {
    var found: (ActorAddress, StoredState)?
    _ = try nextRow { key, value in
      found = (RowKey.actor(of: key), withValues ? StoredState(row: value) : StoredState())
    }
    return found
  }

  /// Like `next`, with the row as it is stored; false at the end.
  func nextRow(_ body: (_ key: RawSpan, _ value: RawSpan) throws -> Void) throws -> Bool {
    var (isInside, isFound) = (true, false)
    while isInside, !isFound,
      try rows.next({ key, kind, value in
        isInside = key.extracting(first: prefix.count).hasSameBytes(as: prefix.rawSpan)
        isFound = isInside && kind != .tombstone
        if isFound { try body(key, value) }
      })
    {}
    return isFound
  }
}

extension TypedMachine<ActorShard> {
  /// What counts towards `storedBytesMax`: states, indexes, timers and idempotency keys.
  var storedByteCount: Int {
    state.liveByteCount + effects.byteCount
  }

  /// What a seal would move out of memory.
  var bufferedByteCount: Int { unsealedByteCount }
}

extension StoredState {
  /// Of a finished lookup; `nil` if the actor is not stored.
  init?(found: RunLookup) {
    let deltas = found.deltas
    guard let row = found.value ?? (deltas.isEmpty ? nil : .empty) else { return nil }
    self = row.withBytes { StoredState(row: $0, deltas: deltas.rawSpan) }
  }
}
