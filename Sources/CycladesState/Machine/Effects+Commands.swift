import CycladesPaxos
import CycladesStateMachine

extension Effects {
  /// Applies a command that is extended, or that arrives while a backlog is full.
  ///
  /// - Parameter run: Applies an app's command.
  @inline(never) func apply(
    _ bytes: RawSpan, _ context: ApplyContext, _ reply: inout Reply,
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
    let (time, command) = (context.time, bytes.extracting(droppingFirst: offset))
    var sequence = key?.sequence ?? 0
    if let key, key.isNamed {
      // An app's key has no sequence, so that field has the digest of its command, or 0 for none.
      let digest = WireHeader.checksum(ofBody: command, cluster: 0).low | 1
      if let kept = self.reply(for: key.name, at: time) {
        guard kept.sequence == 0 || kept.sequence == digest else {
          return refuse(
            "its idempotency key was used for another command. Choose a new key", &reply)
        }
        return kept.reply.withBytes { reply.append($0) }
      }
      if context.keepsCommandDigests { sequence = digest }
    } else if let key, let kept = self.reply(for: key.name, at: time), kept.sequence >= sequence {
      if kept.sequence > key.sequence { return reply.append(ReplyStatus.superseded.rawValue) }
      return kept.reply.withBytes { reply.append($0) }
    }
    if let blockage, !isUrgent { return refuse(blockage, &reply) }
    let start = reply.byteCount
    try run(command, &reply)
    if let key, key.keepsFailure || reply.bytes[start] != ReplyStatus.failure.rawValue {
      let all = reply.bytes
      let kept = KeptReply(
        sequence: sequence,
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
