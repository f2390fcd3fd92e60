internal import CycladesPlanted
internal import CycladesStateMachine

/// What a shard keeps for an interactive transaction besides its locks, or for an upload.
struct Workspace: FieldRecord {
  /// The shard's slots by the word of the coordinator.
  var slots = 0..<0
  /// Counts its steps, so that ``TransactionRecovery`` can tell that the coordinator is alive.
  var stepCount: UInt64 = 0
  /// The patterns of `--keep-together` that it has locked, and how far its commit has scanned.
  var patterns: [[UInt8]] = []
  var cursor: UInt64 = 0
  /// Large values, by number. Each is a shard of its own, for its table and its snapshots.
  fileprivate(set) var staged: [UInt32: StoreShard] = [:]

  mutating func fields(_ coder: inout some FieldCoder & ~Escapable) throws(RecordError) {
    try coder.code(&slots, &stepCount, &patterns, &cursor)
  }
}

/// A shard's replicated workspaces, from cluster version 6.
final class Workspaces {
  private(set) var all: [TransactionID: Workspace] = [:]
  /// Staged values that wait to be freed, a part at a time.
  private var discarded: [StoreShard] = []

  var usedBytes: Int { all.isEmpty ? 0 : sum { $0.usedBytes } }

  var digest: UInt64 { all.isEmpty ? 0 : sum { $0.digest } }

  private func sum<Number: FixedWidthInteger>(_ part: (StoreShard) -> Number) -> Number {
    all.values.reduce(0) { $1.staged.values.reduce($0) { $0 &+ part($1) } }
  }

  /// Changes a workspace, which is created if need be, and counts a step.
  func update(_ id: TransactionID, _ change: (inout Workspace) -> Void = { _ in }) {
    all[id, default: Workspace()].stepCount += 1
    change(&all[id]!)
  }

  /// The staged values of a number, which begin empty.
  func values(_ number: UInt32, of id: TransactionID) -> StoreShard {
    if let values = all[id]?.staged[number] { return values }
    let values = StoreShard(seed: id.digest, valueBytesMax: StoreLimits.largestValueByteCount)
    values.shard.clusterVersion = VersionGate.interactiveTransactions.version
    all[id]?.staged[number] = values
    return values
  }

  func remove(_ id: TransactionID) {
    guard !all.isEmpty, let workspace = all.removeValue(forKey: id) else { return }
    discarded += workspace.staged.values
    _ = sweep()
  }

  /// Frees a part of the discarded values; returns true while more remain.
  func sweep() -> Bool {
    if discarded.last?.dismantle() == false { discarded.removeLast() }
    return !discarded.isEmpty
  }

  // MARK: - Retained calls

  /// The staged values that hold them. Calls are numbered far below it, and transfers far above.
  private static let retainedNumber: UInt32 = 1 << 31

  /// Keeps the large commands that a trial has brought.
  func retain(_ calls: [Call], of id: TransactionID) {
    for call in calls where call.kind == .retained && !call.isReplay {
      let name = call.number.encoded
      let bytes = call.bytes
      values(Self.retainedNumber, of: id).shard.table.put(
        name.rawSpan, bytes.rawSpan, deadline: nil)
    }
  }

  /// The calls with a plain command in place of each retained one.
  func expand(_ calls: [Call], of id: TransactionID) -> [Call] {
    // A shard's table is borrowed only for the length of a call.
    func command(_ name: [UInt8], in table: borrowing Table) -> [UInt8] {
      guard let entry = table.find(name.rawSpan) else { return [] }
      return entry.value.array
    }
    var calls = calls
    for index in calls.indices where calls[index].kind == .retained {
      calls[index].kind = .command
      guard calls[index].isReplay, let retained = all[id]?.staged[Self.retainedNumber] else {
        continue
      }
      calls[index].bytes = command(calls[index].number.encoded, in: retained.shard.table)
    }
    return calls
  }

  // MARK: - Snapshots

  /// A workspace, or a part of the snapshot of some of its staged values.
  fileprivate struct Record: FieldRecord {
    var id = TransactionID()
    var workspace: Workspace?
    var number: UInt32 = 0
    var part: [UInt8] = []

    mutating func fields(_ coder: inout some FieldCoder & ~Escapable) throws(RecordError) {
      try coder.code(&id, &workspace, &number, &part)
    }
  }

  /// A point-in-time copy.
  struct Snapshot {
    fileprivate var sources: ArraySlice<(record: Record, values: (any SnapshotSource)?)> = []

    /// The next record; `nil` at the end.
    mutating func next(byteCountTarget: Int) -> [UInt8]? {
      while var record = sources.first?.record {

        var part = Reply()
        if sources[sources.startIndex].values?.next(into: &part, byteCountTarget: byteCountTarget)
          != true
        {
          sources.removeFirst()
        }
        record.part = part.bytes
        if record.workspace != nil || !record.part.isEmpty { return record.encoded }
      }
      return nil
    }
  }

  func snapshot() -> Snapshot {
    var snapshot = Snapshot()
    for (id, workspace) in all.sorted(by: { $0.key < $1.key }) {
      snapshot.sources.append((Record(id: id, workspace: workspace), nil))
      for (number, values) in workspace.staged.sorted(by: { $0.key < $1.key })
      where !planted("snapshotOmitsStaged") {
        Coverage.mark(.snapshotWithStagedValue)
        snapshot.sources.append((Record(id: id, number: number), values.snapshot()))
      }
    }
    return snapshot
  }

  /// Restores a record of a snapshot; false if it is corrupt.
  func restore(_ bytes: [UInt8]) -> Bool {
    guard let record = Record(decoding: bytes.rawSpan) else { return false }
    if let workspace = record.workspace {
      return all.updateValue(workspace, forKey: record.id) == nil
    }
    let part = record.part
    return all[record.id] != nil
      && (try? values(record.number, of: record.id).restore(part.rawSpan)) != nil
  }
}
