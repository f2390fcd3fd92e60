internal import CycladesPlanted
internal import CycladesStateMachine

/// A shard's side of moving large values and log entries in pieces.
struct ValueStager {
  let store: StoreShard

  private var workspaces: Workspaces { store.participant.workspaces }

  /// The keys are locked, so any replica can continue where another has stopped.
  func fetch(_ fetch: Fetch, _ context: ApplyContext) throws(StepError) -> Fetch.Answer {
    guard let time = store.participant.time(of: fetch.id), let workspace = workspaces.all[fetch.id]
    else { throw .aborted }
    return ShareRunner(store: store).at(time, context) { _ in pieces(fetch, workspace) }
  }

  private func pieces(_ fetch: Fetch, _ workspace: Workspace) -> Fetch.Answer {
    let source = workspace.staged[fetch.number] ?? store
    // Each piece is a log entry that other commands wait for.
    let target = max(1, Knobs.current.transferPieceBytes / 4)
    var (next, records) = (fetch, Reply())
    if next.keys.isEmpty, let cursor = next.cursor {
      (next.keys, next.cursor) = store.keys(from: cursor, matching: workspace.patterns)
    }
    var keys = next.keys[...]
    var position: KeyTransfer.Position =
      next.field.map { .field($0) } ?? .offset(Int(clamping: next.offset))
    while let key = keys.first, records.byteCount < target / 2 + 1 {
      let rest = source.shard.appendPiece(
        of: key.rawSpan, as: fetch.name, from: position, byteCount: target, to: &records)
      position = rest ?? .start
      if rest == nil { keys.removeFirst() }
    }
    next.keys = Array(keys)
    switch position {
    case .offset(let offset): (next.offset, next.field) = (UInt64(offset), nil)
    case .field(let field): next.field = field
    }
    return Fetch.Answer(
      records: records.bytes, next: keys.isEmpty && next.cursor == nil ? nil : next)
  }

  func stage(_ stage: Stage, _ context: ApplyContext) throws(StepError) -> LogSlot {
    guard stage.beginsUpload || workspaces.all[stage.id] != nil else { throw .aborted }
    // The memory limit spares an upload, which may be a commit.
    let isBounded = store.participant.time(of: stage.id) != nil
    // A cache is always at its limit, and must still rename keys.
    guard
      !isBounded || workspaces.usedBytes <= Loan.bytesMax
        || stage.records.count <= store.room(context)
    else {
      throw .outOfMemory
    }
    workspaces.update(stage.id)
    // A piece does not fit if the one before it was lost.
    guard workspaces.values(stage.number, of: stage.id).shard.install(stage.records) else {
      throw .aborted
    }
    return context.slot
  }

  func apply(_ upload: Upload, _ context: ApplyContext, _ reply: inout Reply) {
    defer { workspaces.remove(upload.id) }
    // A shard's table is borrowed only for the length of a call.
    func apply(from staged: borrowing Table) -> Bool {
      let key: [UInt8] = []
      guard let entry = staged.find(key.rawSpan), entry.value.byteCount == upload.byteCount else {
        return false
      }
      Coverage.mark(.entryUploaded)
      let lost = planted("truncatesUpload") ? 1 : 0
      store.execute(entry.value.extracting(droppingLast: lost), context, mayWrite: true, &reply)
      return true
    }
    if let staged = workspaces.all[upload.id]?.staged[0], apply(from: staged.shard.table) { return }
    reply.append(contentsOf: Upload.incomplete)
  }

  /// Does the next part of a committed move for `--keep-together`: the first shard adopts the staged
  /// keys, and the others remove theirs. Returns true once the patterns are in effect.
  func advanceHandover(_ id: TransactionID, _ workspace: Workspace) -> Bool {
    store.shard.recentWrites = nil
    store.shard.restartMigration()
    let staged = workspace.staged.filter { $0.value.keyCount > 0 }.min { $0.key < $1.key }?.value
    if staged != nil || workspace.slots.lowerBound > 0 {
      let (keys, next) = (staged ?? store).keys(
        from: workspace.cursor, matching: workspace.patterns)
      for key in keys {
        if let staged {
          store.shard.table.move(key.rawSpan, from: &staged.shard.table)
        } else {
          _ = store.shard.table.remove(key.rawSpan)
        }
      }
      workspaces.update(id) { $0.cursor = next ?? 0 }
      if next != nil || staged != nil { return false }
    }
    store.shard.ownership.assignment.slots = workspace.slots
    store.shard.ownership.assignment.add(workspace.patterns)
    return true
  }
}

extension StepError {
  static var outOfMemory: Self {
    var reply = Reply()
    reply.appendOutOfMemory()
    return .failed(reply: reply.bytes)
  }
}

extension StoreShard {
  /// The matching keys among the next few, and the cursor after them; `nil` at the end.
  fileprivate func keys(from cursor: UInt64, matching patterns: [[UInt8]]) -> ([[UInt8]], UInt64?) {
    var (keys, left) = ([[UInt8]](), Knobs.current.keysPerStep)
    let next = shard.table.scanExactly(from: cursor) { key, _ in
      if KeySlot.isKept(key, by: patterns) { keys.append(key.array) }
      left -= 1 + key.byteCount / 256
      return left > 0
    }
    return (keys, next == 0 ? nil : next)
  }
}
