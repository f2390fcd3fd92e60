import CycladesPaxos

/// Applies the body of a decided entry: the one path for live entries and for those read from a
/// log.
enum Applier {
  /// Moves log time forward, and with it the machine; returns the context of the entry's commands.
  static func advance(
    _ machine: inout any StateMachine, _ logTime: inout UInt64, _ payload: EntryPayload,
    group: UInt32, slot: Slot
  ) -> ApplyContext {
    logTime = max(logTime, payload.time)
    machine.advance(to: logTime)
    // Every log begins with the no-op of the first leader.
    if slot == 1, payload.isNoop, payload.extra != 0 {
      (machine as? any SeededMachine)?.begin(seed: payload.extra)
    }
    var context = ApplyContext(group: group, slot: slot, time: logTime)
    context.extra = payload.extra
    return context
  }

  /// Applies each request of an entry at most once, and passes its verdict to `report`: `.replay`
  /// with the replies if it was applied, now or earlier. The replies are hashed into `chain`.
  static func apply(
    _ payload: EntryPayload, _ context: ApplyContext, _ machine: inout any StateMachine,
    _ warming: (any WarmingMachine)?, _ sessions: inout SessionTable, _ chain: inout UInt64,
    _ reply: inout Reply, report: (RequestHeader, SessionTable.Verdict) -> Void
  ) {
    // Only the Paxos core handles a membership entry.
    if payload.membership != nil { return }
    apply(payload.body, context, &machine, warming, &sessions, &chain, &reply, report: report)
  }

  /// Applies each request of the body of an entry.
  static func apply(
    _ body: RawSpan, _ context: ApplyContext, _ machine: inout any StateMachine,
    _ warming: (any WarmingMachine)?, _ sessions: inout SessionTable, _ chain: inout UInt64,
    _ reply: inout Reply, report: (RequestHeader, SessionTable.Verdict) -> Void
  ) {
    var offset = 0
    // A truncated body ends here identically on every replica, because its bytes are decided.
    while let request = RequestHeader(body.extracting(offset..<body.byteCount)) {
      var verdict = sessions.admit(request, slot: context.slot)
      if case .apply = verdict {
        reply.removeAll()
        let start = offset + RequestHeader.byteCount
        let commands = body.extracting(start..<(offset + Int(request.size)))
        if request.count > 1 { warming?.warm(commands) }
        _ = SizedItems.forEach(commands) { command in
          sized(&reply) { machine.apply(command, context, reply: &$0) }
        }
        verdict = .replay(sessions.record(request, replies: reply.bytes))
        chain = WireHeader.checksum(ofBody: reply.bytes.rawSpan, cluster: chain).low
        if reply.restartsDigest { (chain, reply.restartsDigest) = (0, false) }
      }
      report(request, verdict)
      offset += Int(request.size)
    }
  }

  /// The digest that audits compare: of all replies so far and the machine's `stateDigest`.
  ///
  /// Hashing replies is cheap and works for every machine. But a value that is corrupted in memory
  /// shows in no reply until a logged command reads it.
  static func digest(_ machine: any StateMachine, _ chain: UInt64) -> UInt64 {
    (chain ^ (machine.stateDigest ?? 0)) &* 0x9E37_79B9_7F4A_7C15
  }

  /// Appends `{ u32 size, bytes }`, the bytes being what `body` appends.
  static func sized(_ reply: inout Reply, _ body: (inout Reply) -> Void) {
    let start = reply.beginSized()
    body(&reply)
    reply.endSized(at: start)
  }
}
