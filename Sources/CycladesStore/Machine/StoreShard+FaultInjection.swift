import CycladesStateMachine

// For the simulator: a change that bypasses the log, as a fault in memory would.
extension StoreShard {
  private static let plantedKey = Array("planted".utf8)

  /// Adds a key that the other replicas do not have.
  package func plantKey() {
    let key = Self.plantedKey
    shard.table.put(key.rawSpan, key.rawSpan, deadline: nil)
  }

  /// Whether this replica has that key.
  package var hasPlantedKey: Bool {
    let key = Self.plantedKey
    return shard.table.contains(key.rawSpan)
  }
}
