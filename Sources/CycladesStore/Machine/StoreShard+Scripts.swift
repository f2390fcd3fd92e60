internal import CycladesStateMachine

extension StoreShard {
  /// Executes the command that a ``ScriptContext`` wraps.
  ///
  /// It does not wait for this shard's switch to version 3: a node sends a context only once the
  /// cluster map has that version, and then every replica understands it.
  func performInContext(
    _ parts: Arguments, _ context: ApplyContext, mayWrite: Bool, _ reply: inout Reply
  ) {
    guard enterContext(parts, &reply) else { return }
    perform(parts[1], context, mayWrite: mayWrite, &reply)
    leaveContext()
  }

  /// Makes a wrapper's context the current one; false after replying with an error.
  func enterContext(_ parts: Arguments, _ reply: inout Reply) -> Bool {
    guard parts.count >= 2, shard.scripts.context == nil, var given = try? ScriptContext(parts)
    else {
      reply.appendError("ERR malformed command")
      return false
    }
    if let digest = given.digest {
      guard let source = given.sources.first ?? shard.scripts.stored[digest] else {
        reply.appendError("TRYAGAIN the shard no longer stores this script; not executed")
        return false
      }
      given.stored = source
    }
    shard.scripts.context = given
    return true
  }

  /// The same for a packed wrapper, which may be empty. Returns the error, if any.
  func enterContext(packed: [UInt8]) -> [UInt8]? {
    guard PackedCommand.decode(packed.rawSpan, into: wrapped) != nil else { return nil }
    var error = Reply()
    return enterContext(Arguments(packed.rawSpan, wrapped), &error) ? nil : error.bytes
  }

  func leaveContext() {
    shard.scripts.context = nil
    if !shard.scripts.compiled.isEmpty { shard.scripts.compiled.removeAll(keepingCapacity: true) }
  }

  /// Adds the source to a call by digest, for a shard that may not store it; otherwise `nil`.
  func addingSource(to parts: borrowing Arguments) -> [UInt8]? {
    guard parts.count == 2, let digest = try? ScriptContext(parts).digest,
      let source = shard.scripts.stored[digest]
    else { return nil }
    return ScriptContext.adding(source, to: parts.bytes.array)
  }
}

extension StoreShard {
  /// Applies one of ``SubscriberCounts/updates(_:from:replacesAll:)``.
  func updateSubscribers(_ parts: Arguments, _ context: ApplyContext, _ reply: inout Reply) {
    guard clusterVersion.has(.redis74Scripts), parts.count == 1,
      shard.scripts.subscribers.update(parts[0], at: context.time)
    else { return reply.appendError("ERR the subscriber counts were not updated; send all again") }
    reply.appendOK()
  }
}
