internal import CycladesStateMachine

// Keyspace events and published messages: who records them, and who announces them.

extension StoreShard {
  /// Starts recording these kinds of keyspace events for ``takeEvents()``. `signal` gets the
  /// shard's number whenever events are pending. Local to this replica.
  package func noteEvents(
    _ kinds: KeyEvents.Kinds, _ signal: KeyEvents.Signal, of number: UInt32 = 0
  ) {
    shard.observers.events.record(kinds, signal, of: number)
    shard.updateEventRecording()
  }

  /// The keyspace events since the last call, in order.
  package func takeEvents() -> [KeyEvents.Event] { shard.observers.events.take() }

  /// Applies a write that names its ``CommandAuthor``.
  func performAuthored(_ bytes: RawSpan, _ context: ApplyContext, _ reply: inout Reply) {
    let parts = Arguments(bytes, arguments)
    guard PackedCommand.decode(bytes, into: arguments) != nil, parts.count == 2,
      let author = CommandAuthor(parts[0])
    else { return reply.appendError("ERR malformed command") }
    shard.observers.events.author = author
    defer { shard.observers.events.author = nil }
    let command = parts[1]
    if PackedCommand.code(of: command) == PackedCommand.waitCode {
      performWait(command, context, mayWrite: true, &reply)
    } else {
      perform(command, context, mayWrite: true, &reply)
    }
  }
}

extension StoreShard: AnnouncingMachine {
  package var isAnnouncing: Bool {
    get { shard.observers.isAnnouncing }
    set { shard.observers.isAnnouncing = newValue }
  }
}

extension StoreShard {
  /// Receives what scripts publish; `nil` on followers, which discard it.
  package var outbox: Outbox? {
    get { shard.observers.leaderOutbox }
    set { shard.observers.leaderOutbox = newValue }
  }
}
