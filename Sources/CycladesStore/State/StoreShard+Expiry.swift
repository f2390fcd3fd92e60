internal import CycladesReplication

extension StoreShard: ExpiringMachine {
  package var hasExpiryBacklog: Bool { shard.table.hasExpiredKeys }
}

extension StoreShard: TimedMachine {
  /// Whether a query reads a key or hash field that has expired by `time`, or may read any key.
  package func isDue(_ query: RawSpan, by time: UInt64) -> Bool {
    // Scripts and SORT can read keys that are not among their arguments.
    guard let header = PackedCommand.decode(query, into: arguments),
      let command = Command.coded(header.code), command.keys != nil,
      !command.flags.contains(.script), command.name != "sort_ro"
    else { return true }
    let given = Arguments(query, arguments)
    for position in command.keyPositions(ofPacked: given) {
      guard let entry = shard.table.find(given[position]) else { continue }
      if let deadline = entry.deadline, deadline <= time { return true }
      guard entry.hasFieldTTLs else { continue }
      if let next = HashFields(entry, at: logTime).earliestDeadline, next <= time { return true }
    }
    return false
  }
}
