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

extension Shard {
  /// Has the table report changes only while someone needs them.
  mutating func updateEventRecording() {
    observers.events.watches = (
      observers.awaited.isEmpty ? nil : observers.awaited, waiters.isEmpty ? nil : waiters.watch
    )
    if observers.events.isNeeded != (table.events != nil) {
      table.events = observers.events.isNeeded ? observers.events : nil
    }
  }

  /// Whether key-miss or new-key events are enabled.
  @inline(__always)
  var needsLookups: Bool { table.events?.needsLookups == true }

  /// Looks up the keys of a command that is about to run, if events need that.
  @inline(__always)
  func notifyLookups(_ call: borrowing Invocation) {
    if needsLookups { lookUpKeys(call) }
  }

  private func lookUpKeys(_ call: borrowing Invocation) {
    let command = call.command
    if command.flags.contains(.script) { return }
    let reads = command.isReadOnly || ["getdel", "getex", "getset"].contains(command.name)
    observers.events.missingKeys = []
    for position in command.keyPositions(ofPacked: call.arguments) {
      lookUp(call[position], reads: reads, writes: !command.isReadOnly)
    }
  }

  /// If a key is missing, records that a read misses it, and that a write may create it.
  func lookUp(_ key: RawSpan, reads: Bool, writes: Bool) {
    // Unlike `contains`, this does not count as an access.
    guard table.usedBytes(of: key) == 0 else { return }
    if reads { observers.events.note(.keyMiss, "keymiss", key) }
    if writes { observers.events.missingKeys.insert(key.array) }
  }
}

extension StoreShard {
  /// Receives what scripts publish; `nil` on followers, which discard it.
  package var outbox: Outbox? {
    get { shard.observers.leaderOutbox }
    set { shard.observers.leaderOutbox = newValue }
  }
}
