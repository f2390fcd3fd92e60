import CycladesPlanted
import CycladesReplicated
import CycladesReplication
import CycladesState
import CycladesTransport

/// Decides for a leader when its shard's buffer is sealed, compacted or audited, and writes the records
/// that a shard with runs needs around a commit.
struct Sealer {
  private let gate: OutputGate
  /// With the one that is on its way.
  private(set) var sealCount: UInt64
  /// Set by the first commit after a seal or an audit.
  private var auditAt: Instant?
  private var compactAt = Instant(nanoseconds: 0)

  private static let auditDelay = Duration.seconds(30)
  private static let compactionInterval = Duration.seconds(1)
  /// How much longer a compaction waits for the merge of the last one. Each adds a file, and all shards together
  /// could add them faster than a short disk takes them.
  private static let mergeWait = Duration.seconds(10)
  private static let partBytesMax = 1 << 20

  init(_ gate: OutputGate, _ state: ActorShard) {
    self.gate = gate
    sealCount = state.runs.sealCount
  }

  /// Whether a seal is due, and if so whether it is to compact the runs.
  static func dueSeal(
    _ machine: TypedMachine<ActorShard>, _ budget: StorageBudget, mayCompact: Bool = true
  ) -> Bool? {
    guard let sealBytes = budget.sealBytes else { return nil }
    if mayCompact, let cold = machine.state.cold {
      // A compaction rewrites all that is left, so it waits for much garbage while there is room.
      let isShort = budget.diskLevel >= .short
      let deleted = cold.peakByteCount - cold.byteCount
      if deleted > (isShort ? cold.peakByteCount / 64 : max(cold.peakByteCount / 4, sealBytes)) {
        return true
      }
      if isShort, !planted("rewritesFillDisk"), hasReplacedRows(machine) { return true }
    }
    // A buffer takes room in the log, in a snapshot and in its run, so a short disk gets small ones.
    let bytesMax =
      budget.diskLevel >= .short ? min(sealBytes, max(sealBytes / 32, 32 << 10)) : sealBytes
    return machine.bufferedByteCount >= bytesMax ? false : nil
  }

  /// Whether rewrites have left garbage that is worth a compaction on a short disk.
  private static func hasReplacedRows(_ machine: TypedMachine<ActorShard>) -> Bool {
    let runs = machine.state.runs
    return !runs.awaitsCompaction && runs.byteCount > machine.compactedByteCount
      && runs.byteCount - runs.oldestByteCount > runs.oldestByteCount / 16
  }

  mutating func tick(_ machine: TypedMachine<ActorShard>, _ budget: StorageBudget, at now: Instant)
  {
    guard budget.sealBytes != nil,
      machine.state.runs.sealCount == sealCount
    else { return }
    let wait = machine.state.runs.awaitsCompaction ? Self.mergeWait : .zero
    // A full buffer is sealed meanwhile too, or it would outgrow its budget.
    if let compacts = Self.dueSeal(machine, budget, mayCompact: now >= compactAt + wait) {
      if compacts { compactAt = now + Self.compactionInterval }
      sealCount += 1
      auditAt = nil
      gate.append(.seal(compacts: compacts))
      if compacts { gate.markAsFreeingSpace() }
    } else if let due = auditAt, now >= due {
      auditAt = nil
      gate.append(.audit)
    }
  }

  /// Follows a commit that is about to be appended, and returns what must precede it.
  ///
  /// - Parameter state: Is emptied if it is too large for one log entry, and sent ahead in parts.
  @inline(__always) mutating func prefix(
    for state: inout StateChange?, _ work: Work, of activation: Activation, at now: Instant
  ) -> CommitPrefix? {
    if auditAt == nil { auditAt = now + Self.auditDelay }
    let change = activation.footprint.advance(by: state, effects: work.effects)
    if change.count > 0 { activation.footprint.bufferedAt = sealCount }
    let keyByteCount = work.call == nil ? 0 : work.key?.byteCount ?? 0
    let isStaged =
      state != nil && work.effects?.restores != true
      && work.byteCount + keyByteCount > activation.rules.commitBytesMax
    if isStaged { stage(exchange(&state!.bytes, with: .empty), activation) }
    guard isStaged || sealCount > 0 && change != SizeChange() else { return nil }
    return CommitPrefix(change: change, isStaged: isStaged)
  }

  private func stage(_ bytes: SmallBytes, _ activation: Activation) {
    let partBytes = min(Self.partBytesMax, activation.rules.commitBytesMax)
    for start in stride(from: 0, to: max(1, bytes.count), by: partBytes) {
      let part = bytes.withBytes {
        [UInt8](copying: $0.extracting(start..<min($0.byteCount, start + partBytes)))
      }
      gate.append(.stage(part), byteCount: part.count)
    }
  }

  /// Stores a sealed state whole again once its deltas outweigh it. Otherwise a busy actor would
  /// leave a chain of them that only the largest merge ends.
  func rebaseIfDue(_ activation: Activation, _ budget: StorageBudget) {
    let footprint = activation.footprint
    guard sealCount > 0, footprint.bufferedAt != sealCount, let state = footprint.state,
      let byteCount = footprint.byteCount, footprint.deltaByteCount > byteCount,
      budget.diskLevel < .exhausted,
      case let isStaged = byteCount > activation.rules.commitBytesMax / 2,
      !isStaged || activation.rules.usesLatestFormats
    else { return }
    let name = activation.name.withBytes { [UInt8](copying: $0) }
    if isStaged { stage(state.withRow { SmallBytes(copying: $0) }, activation) }
    let row = isStaged ? [] : state.withRow { [UInt8](copying: $0) }
    gate.append(.rebase(name: name, row: row), byteCount: name.count + row.count)
    activation.footprint.deltaByteCount = 0
    activation.footprint.bufferedAt = sealCount
  }
}

extension RunError {
  /// How soon a read is tried again while the run is being repaired.
  static let retryInterval = Duration.milliseconds(100)

  func result(_ outcome: ActorError.Outcome) -> CallResult {
    .failure(
      .damaged, outcome,
      "\(self), and no other replica has sent it. Bring one back, restore a backup, or give it up with `recover(discardingDamage:)`"
    )
  }
}
