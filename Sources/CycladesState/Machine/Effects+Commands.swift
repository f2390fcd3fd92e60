import CycladesStateMachine

extension Effects {
  /// Applies a command that is extended, or that arrives while a backlog is full.
  ///
  /// - Parameter run: Applies an app's command.
  @inline(never) func apply(
    _ bytes: RawSpan, at time: UInt64, _ reply: inout Reply,
    run: (RawSpan, inout Reply) throws -> Void
  ) throws {
    var (offset, isUrgent, key) = (0, false, IdempotencyKey?.none)
    while ExtendedCommand.begins(bytes.extracting(droppingFirst: offset)) {
      var input = ByteReader(bytes, at: offset + ExtendedCommand.prefix.count)
      switch try ExtendedCommand(from: &input) {
      case .keyed(let found): key = found
      case .urgent: isUrgent = true
      case .handler(let command): return answer(command, &reply)
      }
      offset = input.offset
    }
    if let key, let kept = self.reply(for: key.name, at: time), kept.sequence >= key.sequence {
      if kept.sequence > key.sequence { return reply.append(ReplyStatus.superseded.rawValue) }
      return kept.reply.withBytes { reply.append($0) }
    }
    if let blockage, !isUrgent { return refuse(blockage, &reply) }
    let start = reply.byteCount
    try run(bytes.extracting(droppingFirst: offset), &reply)
    if let key, key.keepsFailure || reply.bytes[start] != ReplyStatus.failure.rawValue {
      let all = reply.bytes
      let kept = KeptReply(
        sequence: key.sequence,
        reply: SmallBytes(copying: all.rawSpan.extracting(droppingFirst: start)))
      keep(kept, for: key.name, until: time + key.lifetime)
    }
  }

  private func answer(_ command: HandlerCommand, _ reply: inout Reply) {
    if let reason = perform(command) { return refuse(reason, &reply) }
    reply.append(ReplyStatus.output.rawValue)
    if case .register(let name, _, _) = command {
      reply.append(littleEndian: acknowledged(by: name) ?? 0)
    }
  }

  private func refuse(_ reason: String, _ reply: inout Reply) {
    reply.append(ReplyStatus.refused.rawValue)
    reply.append(contentsOf: reason.utf8)
  }
}
