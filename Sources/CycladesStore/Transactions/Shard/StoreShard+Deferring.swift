internal import CycladesReplication

// The entry of every command, and its return to the sender when it cannot run now.
extension StoreShard {
  @inline(__always)
  func execute(_ bytes: RawSpan, _ context: ApplyContext, mayWrite: Bool, _ reply: inout Reply) {
    let start = reply.byteCount
    let (tag, command) = (ConnectionTag(bytes), ConnectionTag.removed(from: bytes))
    if let tag, mayWrite ? shard.transactions.fences.defers(tag) : shard.readFences.defers(tag) {
      shard.deferral = .conflict
    } else if PackedCommand.code(of: command) == TransactionStep.code {
      return performStep(command, context, mayWrite: mayWrite, &reply)
    } else {
      let meter = shard.meter
      let isSampled = meter?.begin(command) == true
      performUnwrapping(command, context, mayWrite: mayWrite, &reply)
      if isSampled { meter?.end() }
    }
    if shard.deferral == nil { return }
    reply.keepFirst(start)
    sendBack(command, tag, context, mayWrite: mayWrite, &reply)
  }

  @inline(__always)
  func performUnwrapping(
    _ command: RawSpan, _ context: ApplyContext, mayWrite: Bool, _ reply: inout Reply
  ) {
    switch PackedCommand.code(of: command) {
    case PackedCommand.waitCode: performWait(command, context, mayWrite: mayWrite, &reply)
    case PackedCommand.authorCode where mayWrite: performAuthored(command, context, &reply)
    default: perform(command, context, mayWrite: mayWrite, &reply)
    }
  }

  @inline(never)
  private func sendBack(
    _ command: RawSpan, _ tag: ConnectionTag?, _ context: ApplyContext, mayWrite: Bool,
    _ reply: inout Reply
  ) {
    shard.resetScope()
    if let tag, plantedBug != .overtaking {
      if mayWrite {
        shard.transactions.fences.connections[tag.connection] = context.time
      } else {
        shard.readFences.connections[tag.connection] = context.time
      }
    }
    DeferredCommand.append(withSource(command), of: context.group, to: &reply)
  }

  /// A command with the source of the script that it calls by digest: it may go to another shard.
  private func withSource(_ command: RawSpan) -> [UInt8] {
    let list = ArgumentList()
    let code = PackedCommand.decode(command, into: list)?.code
    let parts = Arguments(command, list)
    if code == PackedCommand.authorCode, parts.count == 2, PackedCommand.code(of: parts[1]) != code
    {
      return PackedCommand.pack(
        code: PackedCommand.authorCode, [parts[0].array, withSource(parts[1])], .v2)
    }
    return (code == PackedCommand.scriptContextCode ? addingSource(to: parts) : nil)
      ?? command.array
  }

  @inline(never)
  private func performStep(
    _ bytes: RawSpan, _ context: ApplyContext, mayWrite: Bool, _ reply: inout Reply
  ) {
    let offset = TransactionStep.headerBytes
    guard bytes.byteCount >= offset, let step = TransactionStep(rawValue: bytes.byte(offset - 1)),
      step == .retry || mayWrite == (step != .read && step != .measure)
    else { return StepResult.malformed.encode(to: &reply) }
    // The cluster map reaches a version a moment before its shards do.
    if mayWrite { shard.clusterVersion = max(shard.clusterVersion, .v5) }
    shard.keyspaceStats.isCounting = !mayWrite || shard.outbox != nil
    defer { shard.resetScope() }
    var result: StepResult? =
      switch step {
      case .prepare: Prepare(decoding: bytes, at: offset).map { prepare($0, context) }
      case .decide: Decide(decoding: bytes, at: offset).map { decide($0, context) }
      case .commit: Commit(decoding: bytes, at: offset).map { commit($0, context) }
      case .release: Release(decoding: bytes, at: offset).map { release($0, context) }
      case .resolve: TransactionID(decoding: bytes, at: offset).map(resolve)
      case .forget: Forget(decoding: bytes, at: offset).map { forget($0, context) }
      case .measure:
        StepResult(status: shard.meter?.isCold == true ? .ok : .conflict, number: UInt64(usedBytes))
      case .retry: Retry(decoding: bytes, at: offset).map { retry($0, context, mayWrite: mayWrite) }
      case .read: ShareRead(decoding: bytes, at: offset).map { read($0, context) }
      }
    result?.slot = context.slot
    (result ?? .malformed).encode(to: &reply)
  }

  private func retry(_ retry: Retry, _ context: ApplyContext, mayWrite: Bool) -> StepResult {
    guard clusterVersion >= .v5 else { return moved }
    var reply = Reply()
    (shard.scope.footprint, shard.scope.horizon) = (Footprint(), retry.horizon)
    let command = retry.command
    performUnwrapping(command.rawSpan, context, mayWrite: mayWrite, &reply)
    if shard.deferral == .conflict, let footprint = shard.scope.footprint {
      let status =
        mayWrite ? shard.transactions.claim(footprint, retry.ticket, at: context.time) : .conflict
      return StepResult(status: status)
    }
    if mayWrite { shard.transactions.dropClaim(retry.ticket) }
    return shard.deferral == nil ? StepResult(replies: reply.bytes) : moved
  }

  /// The reply to a step with keys that this shard does not own.
  var moved: StepResult { StepResult(status: .moved, keys: shard.ownership.assignment.patterns) }
}

extension Shard {
  mutating func resetScope() {
    deferral = nil
    scope = CommandScope()
    events.author = nil
  }

  /// Expires claims, fences and the record of recent writes, before the table's time advances.
  mutating func expireTransactionState(at time: UInt64) {
    transactions.expireClaims(at: time)
    let lifetime = TransactionState.fenceLifetime
    guard time / lifetime > table.sums.time / lifetime else { return }
    transactions.fences.remove(before: time - lifetime)
    readFences.remove(before: time - lifetime)
    if let recentWrites, recentWrites.lastReadAt + lifetime < time { self.recentWrites = nil }
  }
}
