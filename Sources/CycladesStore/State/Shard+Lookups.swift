// The keyspace events for keys that a command misses or creates.

extension Shard {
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
