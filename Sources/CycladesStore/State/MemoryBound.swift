internal import CycladesStateMachine

// Some commands amplify: ten bytes of SETRANGE or COPY can allocate half a gigabyte. Admission
// control cannot foresee that, and once the entry is in the log, running out of memory would crash
// every replica, and again on each restart. So these commands are checked when they are applied,
// identically on all replicas: with each entry the leader states a limit for the size of keys and
// values.

extension Shard {
  static let boundless = Int.max / 2
  /// How far small writes may exceed the limit. Other writes may have used up the room since the
  /// leader set it, and that should not fail a SETBIT.
  static let spareBytes = 16 << 20
  static let smallBytes = 64 << 10

  /// The bytes left for keys and values; may be negative.
  var room: Int { bytesMax - Int(table.sums.usedBytes) }

  /// Whether keys and values may grow by so many bytes.
  func hasRoom(for growth: Int) -> Bool {
    growth <= 0 || growth <= room + (growth <= Self.smallBytes ? Self.spareBytes : 0)
      || scope.isCommitting
  }

  /// Whether a value of this size may replace the key's current one; replies with an error if not.
  /// Amplifying commands must check this.
  func admits(size: Int, at key: RawSpan, _ reply: inout Reply) -> Bool {
    if hasRoom(for: size) || hasRoom(for: size - Int(table.usedBytes(of: key))) { return true }
    reply.appendOutOfMemory()
    return false
  }
}

extension Reply {
  mutating func appendOutOfMemory() {
    appendError("OOM command not allowed when used memory > 'maxmemory'.")
  }
}
