internal import CycladesStateMachine

extension StoreShard: ExpiringMachine {
  package var hasExpiryBacklog: Bool {
    shard.table.hasExpiredKeys && !participant.holdsExpiredKey(at: logTime)
  }
}

extension StoreShard: TimedMachine {
  /// Whether a query reads a key or hash field that has expired by `time`, or may read any key.
  package func isDue(_ query: RawSpan, by time: UInt64) -> Bool {
    let query = ConnectionTag.removed(from: query)
    // Scripts and SORT can read keys that are not among their arguments.
    guard let header = PackedCommand.decode(query, into: arguments),
      let command = Command.coded(header.code), command.hasKeySpec,
      !command.flags.contains(.script), command.name != "sort_ro"
    else { return true }
    let given = Arguments(query, arguments)
    for position in command.keyPositions(ofPacked: given) {
      if shard.nextExpiry(of: given[position]) <= time { return true }
    }
    return false
  }
}

extension Shard {
  /// When a key, or the first of its hash fields, expires; `UInt64.max` if none does.
  func nextExpiry(of key: RawSpan) -> UInt64 {
    guard let entry = table.find(key, isUse: false) else { return .max }
    let own = entry.deadline ?? .max
    guard entry.hasFieldTTLs else { return own }
    return min(own, HashFields(entry, at: table.sums.time).earliestDeadline ?? .max)
  }
}
