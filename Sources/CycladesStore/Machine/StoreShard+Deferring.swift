internal import CycladesPlanted
internal import CycladesStateMachine

// The entry of every command, and its return to the sender when it cannot run now.
extension StoreShard {
  @inline(__always)
  func execute(_ bytes: RawSpan, _ context: ApplyContext, mayWrite: Bool, _ reply: inout Reply) {
    let start = reply.byteCount
    let (tag, command) = (ConnectionTag(bytes), ConnectionTag.removed(from: bytes))
    if let tag, participant.defers(tag, mayWrite: mayWrite) {
      shard.deferral = .conflict
    } else if PackedCommand.code(of: command) == StepKind.code {
      return StepServer(store: self, context: context, mayWrite: mayWrite).perform(command, &reply)
    } else {
      let meter = shard.observers.meter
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
    if let tag, !planted("overtaking") {
      participant.fence(tag, at: context.time, mayWrite: mayWrite)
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

}
