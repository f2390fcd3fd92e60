internal import CycladesReplication

extension StoreShard: ExpiringMachine {
  package var hasExpiryBacklog: Bool { shard.table.hasExpiredKeys }
}

extension StoreShard: TimedMachine {
  /// Whether a query reads a key or hash field that has expired by `time`, or may read any key.
  package func isDue(_ query: RawSpan, by time: UInt64) -> Bool {
    // Scripts and SORT can read keys that are not among their arguments.
    guard let header = PackedCommand.decode(query, into: arguments),
      let command = Command.coded(header.code), command.hasKeySpec,
      !command.flags.contains(.script), command.name != "sort_ro"
    else { return true }
    let given = Arguments(query, arguments)
    for position in command.keyPositions(ofPacked: given) {
      if shard.isDue(given[position], by: time) { return true }
    }
    return false
  }
}

extension Shard {
  fileprivate func isDue(_ key: RawSpan, by time: UInt64) -> Bool {
    guard let entry = table.find(key) else { return false }
    if let deadline = entry.deadline, deadline <= time { return true }
    guard entry.hasFieldTTLs, let next = HashFields(entry, at: table.sums.time).earliestDeadline
    else { return false }
    return next <= time
  }
}
