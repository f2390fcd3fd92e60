internal import CycladesStateMachine

/// The generic commands on keys.
extension Shard {
  /// Whether a command may scan the values of these key arguments, counting repeats; replies with
  /// an error if not.
  ///
  /// Naming one large value a million times would take hours, on every replica and on every replay
  /// of the log.
  func admitsRepetition(
    _ call: borrowing Invocation, _ keys: Range<Int>, _ reply: inout Reply
  ) -> Bool {
    // Distinct keys always stay below this.
    var left = 4 * table.sums.usedBytes + (64 << 20)
    for index in keys {
      let size = table.usedBytes(of: call[index])
      if scope.isCommitting { break }
      guard size <= left else {
        reply.append(.repeatedKeys, clusterVersion)
        return false
      }
      left -= size
    }
    return true
  }

  mutating func delete(_ call: borrowing Invocation, _ reply: inout Reply) {
    prefetch(call.arguments)
    var removed: Int64 = 0
    for index in 0..<call.count {
      guard table.remove(call[index]) else { continue }
      removed += 1
      notify(.generic, "del", call[index])
    }
    reply.appendInteger(removed)
  }

  /// Valkey's DELIFEQ, with which only the current holder of a lock can release it.
  mutating func deleteIfEqual(_ call: borrowing Invocation, _ reply: inout Reply) {
    guard admits(call[0], .string, &reply) else { return }
    let isEqual = table.find(call[0])?.value.isEqual(to: call[1]) == true
    guard isEqual, table.remove(call[0]) else { return reply.appendInteger(0) }
    notify(.generic, "del", call[0])
    reply.appendInteger(1)
  }

  mutating func count(_ call: borrowing Invocation, _ reply: inout Reply) {
    prefetch(call.arguments)
    var found: Int64 = 0
    for index in 0..<call.count where table.contains(call[index]) { found += 1 }
    reply.appendInteger(found)
  }

  mutating func touch(_ call: borrowing Invocation, _ reply: inout Reply) {
    count(call, &reply)
    for index in 0..<call.count { table.noteUse(of: call[index]) }
  }

  mutating func type(_ call: borrowing Invocation, _ reply: inout Reply) {
    guard let entry = table.find(call[0], isUse: false) else { return reply.append("+none\r\n") }
    reply.appendSimple(ValueKind(stored: entry.kind).name)
  }

  mutating func rename(_ call: borrowing Invocation, _ reply: inout Reply) {
    guard table.contains(call[0]) else { return reply.appendError("ERR no such key") }
    guard admitsName(call[1], &reply) else { return }
    move(call)
    reply.appendOK()
  }

  mutating func renameIfFree(_ call: borrowing Invocation, _ reply: inout Reply) {
    guard table.contains(call[0]) else { return reply.appendError("ERR no such key") }
    guard !table.contains(call[1]) else { return reply.appendInteger(0) }
    guard admitsName(call[1], &reply) else { return }
    move(call)
    reply.appendInteger(1)
  }

  private func admitsName(_ key: RawSpan, _ reply: inout Reply) -> Bool {
    if key.byteCount <= StoreLimits.keyBytesMax { return true }
    reply.append(.keyTooLong, clusterVersion)
    return false
  }

  private mutating func move(_ call: borrowing Invocation) {
    guard !call[0].isEqual(to: call[1]), table.copy(call[0], to: call[1]) else { return }
    _ = table.remove(call[0])
    notify(.generic, "rename_from", call[0])
    notify(.generic, "rename_to", call[1])
    signalReady(call[1])
  }

  mutating func copy(_ call: borrowing Invocation, _ reply: inout Reply) {
    var replaces = false
    var index = 2
    while index < call.count {
      if call.arguments.equals(index, "REPLACE") {
        replaces = true
      } else if call.arguments.equals(index, "DB"), index + 1 < call.count {
        index += 1
        guard let database = call[index].integer else { return reply.appendNotInteger() }
        guard Int32(exactly: database) != nil else {
          return reply.appendError(
            "ERR value is out of range, value must between \(Int32.min) and \(Int32.max)")
        }
        guard database == 0 else { return reply.appendError("ERR DB index is out of range") }
      } else {
        return reply.appendSyntaxError()
      }
      index += 1
    }
    guard !call[0].isEqual(to: call[1]) else {
      return reply.appendError("ERR source and destination objects are the same")
    }
    guard replaces || !table.contains(call[1]) else { return reply.appendInteger(0) }
    guard admits(size: Int(table.usedBytes(of: call[0])), at: call[1], &reply) else { return }
    guard table.copy(call[0], to: call[1]) else { return reply.appendInteger(0) }
    notify(.generic, "copy_to", call[1])
    signalReady(call[1])
    reply.appendInteger(1)
  }

  /// MOVE. It is unrelated to slot migration: a key has the same slot in every database.
  mutating func changeDatabase(_ call: borrowing Invocation, _ reply: inout Reply) {
    guard let number = call[1].integer else { return reply.appendNotInteger() }
    guard Int32(exactly: number) != nil else {
      return reply.appendError(
        "ERR value is out of range, value must between \(Int32.min) and \(Int32.max)")
    }
    guard number >= 0, number < Int64(KeyName.databaseCount) else {
      return reply.appendError("ERR DB index is out of range")
    }
    guard Int(number) != KeyName.database(of: call[0]) else {
      return reply.appendError("ERR source and destination objects are the same")
    }
    let target = KeyName.kept(KeyName.own(call[0]).array, in: Int(number))
    guard !table.contains(target.rawSpan), table.copy(call[0], to: target.rawSpan) else {
      return reply.appendInteger(0)
    }
    _ = table.remove(call[0])
    // The migration has only recorded the source name.
    noteChange(of: target.rawSpan)
    notify(.generic, "move_from", call[0])
    notify(.generic, "move_to", target.rawSpan)
    signalReady(target.rawSpan)
    reply.appendInteger(1)
  }

  private mutating func removeAll(of database: Int) {
    var keys: [[UInt8]] = []
    var position: UInt64 = 0
    while keys.count < table.count(of: database) {
      position = table.scan(from: position, count: 1 << 16) { key, _ in
        if KeyName.database(of: key) == database { keys.append(key.array) }
      }
      if position == 0 { break }
    }
    for key in keys { _ = table.remove(key.rawSpan) }
  }

  mutating func size(_ call: borrowing Invocation, _ reply: inout Reply) {
    reply.appendInteger(Int64(ownCounts(of: call.database).keys))
  }

  mutating func flush(_ call: borrowing Invocation, _ reply: inout Reply) {
    let isPlain = call.count == 0
    let hasMode =
      call.count == 1
      && (call.arguments.equals(0, "SYNC") || call.arguments.equals(0, "ASYNC"))
    guard isPlain || hasMode else { return reply.appendSyntaxError() }
    if call.command.name == "flushall" || Int(table.count) == table.count(of: call.database) {
      table.removeAll()
    } else {
      removeAll(of: call.database)
    }
    notify(.changes, "flush", RawSpan())
    signalKeys(inDatabase: call.command.name == "flushall" ? nil : call.database)
    reply.appendOK()
  }
}
