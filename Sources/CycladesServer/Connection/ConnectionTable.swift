import CycladesTransport

/// A value for each connection of a reactor, indexed by the connection's slot: a lookup needs no
/// hashing.
struct ConnectionTable<Value> {
  private var slots: [(connection: ConnectionID, value: Value)?] = []
  private(set) var count = 0

  /// The value of a connection; `nil` if it has none, even when another connection has reused its
  /// slot.
  subscript(_ connection: ConnectionID) -> Value? {
    guard connection.slot < slots.count, let entry = slots[connection.slot],
      entry.connection == connection
    else { return nil }
    return entry.value
  }

  var values: [Value] { slots.compactMap { $0?.value } }

  /// Sets or replaces the value of a connection.
  mutating func insert(_ value: Value, for connection: ConnectionID) {
    let slot = connection.slot
    while slots.count <= slot { slots.append(nil) }
    if slots[slot] == nil { count += 1 }
    slots[slot] = (connection, value)
  }

  @discardableResult
  mutating func remove(_ connection: ConnectionID) -> Value? {
    guard let value = self[connection] else { return nil }
    slots[connection.slot] = nil
    count -= 1
    return value
  }
}
