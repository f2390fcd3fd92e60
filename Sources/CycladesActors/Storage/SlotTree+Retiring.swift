import CycladesTransport

// A replica frees large collections on another thread, as Redis' `UNLINK` does. On the reactor, a
// million entries would stall all its shards for most of a second.

extension SlotTree {
  /// Empties a collection of a `StoredState`.
  mutating func retire() {
    guard estimatedEntryCount >= 4096 else { return self = SlotTree() }
    let handover = Lock(exchange(&self, with: SlotTree()))
    Task.detached { handover.withLock { $0 = SlotTree() } }
  }

  /// With those of nested collections, judging by the first entry.
  private var estimatedEntryCount: Int {
    let nested = firstSlot().flatMap { self[$0] }?.value(as: StoredState.self).collections ?? []
    return min(1 << 24, count * nested.reduce(1) { $0 + $1.estimatedEntryCount })
  }

  /// Removes an entry of a `StoredState`.
  mutating func retire(slot: Int) {
    var entry = self[slot]?.value(as: StoredState.self)
    self[slot] = nil
    storedByteCount -= entry?.entryByteCount ?? 0
    entry?.retireCollections()
  }
}

extension StoredState {
  mutating func retireCollections(keeping count: Int = 0) {
    while collections.count > count {
      collections[collections.count - 1].retire()
      collections.removeLast()
    }
  }
}
