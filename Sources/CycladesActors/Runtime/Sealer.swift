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
  private static let partBytesMax = 1 << 20

  init(_ gate: OutputGate, _ state: ActorShard) {
    self.gate = gate
    sealCount = state.runs.sealCount
  }

  /// Whether a seal is due, and if so whether it is to compact the runs.
  static func dueSeal(_ machine: TypedMachine<ActorShard>, _ budget: StorageBudget) -> Bool? {
    guard let sealBytes = budget.sealBytes else { return nil }
    if let cold = machine.state.cold {
      // A compaction rewrites all that is left, so it waits for much garbage while there is room.
      let garbage = cold.peakByteCount - cold.byteCount
      let share = cold.peakByteCount / (budget.isDiskFull ? 64 : 4)
      if garbage > max(share, budget.isDiskFull ? 0 : sealBytes) { return true }
    }
    return machine.bufferedByteCount >= sealBytes ? false : nil
  }

  mutating func tick(_ machine: TypedMachine<ActorShard>, _ budget: StorageBudget, at now: Instant)
  {
    guard budget.sealBytes != nil,
      machine.state.runs.sealCount == sealCount
    else { return }
    if let compacts = Self.dueSeal(machine, budget), !compacts || now >= compactAt {
      if compacts { compactAt = now + Self.compactionInterval }
      sealCount += 1
      auditAt = nil
      gate.append(.seal(compacts: compacts))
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

  /// Stores a sealed state whole again once its deltas outweigh it. Otherwise a small, busy actor would
  /// leave a chain of them that only the largest merge ends.
  func rebaseIfDue(_ activation: Activation, _ budget: StorageBudget) {
    let footprint = activation.footprint
    guard sealCount > 0, footprint.bufferedAt != sealCount, let state = footprint.state,
      let byteCount = footprint.byteCount, footprint.deltaByteCount > byteCount,
      byteCount <= min((budget.sealBytes ?? 0) / 2, activation.rules.commitBytesMax / 2)
    else { return }
    let name = activation.name.withBytes { [UInt8](copying: $0) }
    let row = state.withRow { [UInt8](copying: $0) }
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
      "\(self), and no other replica has sent it. Bring one back, or restore the cluster from a backup"
    )
  }
}
