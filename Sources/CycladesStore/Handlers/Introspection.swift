internal import CycladesStateMachine

/// OBJECT and MEMORY.
extension Shard {
  mutating func memory(_ call: borrowing Invocation, _ reply: inout Reply) {
    if call.arguments.equals(0, "HELP"), call.count == 1 {
      return reply.appendHelp([
        "MEMORY <subcommand> [<arg> [value] [opt] ...]. Subcommands are:",
        "USAGE <key> [SAMPLES <count>]", "    Return what a key counts for in used memory.",
        "HELP", "    Print this help.",
      ])
    }
    guard call.arguments.equals(0, "USAGE") || call.arguments.equals(0, "HELP") else {
      return reply.appendUnknownSubcommand(call.command, call[0])
    }
    guard call.count > 1, call.arguments.equals(0, "USAGE") else {
      return reply.appendWrongArity(call.command, call.arguments.string(0))
    }
    // The size is exact, so SAMPLES is validated and ignored.
    for index in stride(from: 2, to: call.count, by: 2) {
      guard call.arguments.equals(index, "SAMPLES"), index + 1 < call.count else {
        return reply.appendSyntaxError()
      }
      guard let count = call[index + 1].integer else { return reply.appendNotInteger() }
      guard count >= 0 else { return reply.appendSyntaxError() }
    }
    guard table.contains(call[1]) else { return reply.appendNull(call.version) }
    reply.appendInteger(Int64(table.usedBytes(of: call[1])))
  }

  mutating func object(_ call: borrowing Invocation, _ reply: inout Reply) {
    if call.arguments.equals(0, "HELP"), call.count == 1 {
      return reply.appendHelp([
        "OBJECT <subcommand> [<arg> [value] [opt] ...]. Subcommands are:",
        "ENCODING <key>", "    Return how the value of a key is stored, in Redis' terms.",
        "REFCOUNT <key>", "    Return 1 for a key that exists.",
        "HELP", "    Print this help.",
      ])
    }
    let isKnown = ["ENCODING", "REFCOUNT", "IDLETIME", "FREQ", "HELP"].contains(
      call.arguments.string(0).uppercased())
    guard isKnown else { return reply.appendUnknownSubcommand(call.command, call[0]) }
    guard call.count == 2, !call.arguments.equals(0, "HELP") else {
      return reply.appendWrongArity(call.command, call.arguments.string(0))
    }
    guard let entry = table.find(call[1], isUse: false) else {
      return reply.appendNull(call.version)
    }
    if call.arguments.equals(0, "ENCODING") {
      reply.appendBulk(encoding(entry))
    } else if call.arguments.equals(0, "FREQ") {
      reply.appendError(
        "ERR An LFU maxmemory policy is not selected, access frequency not tracked. Please note "
          + "that when switching between policies at runtime LRU and LFU data will take some time "
          + "to adjust.")
    } else if call.arguments.equals(0, "IDLETIME"), clusterVersion.has(.refusedIdleTime) {
      reply.appendError("ERR idle time not tracked: replicas do not record when a key was read")
    } else {
      reply.appendInteger(call.arguments.equals(0, "REFCOUNT") ? 1 : 0)
    }
  }

  /// The encoding that Redis would have chosen for a value.
  private func encoding(_ entry: borrowing Table.Entry) -> String {
    let isLarge = entry.kind & ValueKind.largeBit != 0
    switch ValueKind(stored: entry.kind) {
    case .hash: return isLarge ? "hashtable" : "listpack"
    case .list:
      let isPacked =
        clusterVersion.has(.redis74Commands) && Collection(entry).fitsListpack(byteCount: 8192)
      return isPacked ? "listpack" : "quicklist"
    case .set:
      guard isLarge else { return "intset" }
      let members = Collection(entry)
      let isPacked =
        clusterVersion.has(.redis74Commands) && members.count <= CompactLimits.members
        && members.fitsListpack(elementByteCount: CompactLimits.itemBytes)
      return isPacked ? "listpack" : "hashtable"
    case .sortedSet: return isLarge ? "skiplist" : "listpack"
    case .stream: return "stream"
    default:
      if entry.value.byteCount <= 20, entry.value.integer != nil { return "int" }
      return entry.value.byteCount <= 44 ? "embstr" : "raw"
    }
  }
}

extension Collection {
  /// Whether a listpack of the elements, and each of them, would have at most so many bytes.
  fileprivate func fitsListpack(byteCount: Int = .max, elementByteCount: Int = .max) -> Bool {
    // Its frame takes seven bytes, and an element at least two.
    var room = byteCount - 7
    guard count <= room / 2 else { return false }
    forEach(0..<count) { element, _ in
      room = element.byteCount > elementByteCount ? -1 : room - listpackSize(of: element)
      return room >= 0
    }
    return room >= 0
  }
}

extension Reply {
  mutating func appendHelp(_ lines: [StaticString]) {
    appendArray(lines.count)
    for line in lines { appendSimple(line) }
  }
}
