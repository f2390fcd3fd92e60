import CycladesReplication
import CycladesTransport

/// The clients of a reactor, found by connection.
struct ClientTable {
  /// By the connection's slot.
  private var slots: [Client?] = []
  private(set) var count = 0
  private var nextNumber: UInt64
  private let stride: UInt64

  /// The table of one of a node's reactors: each gives its clients other numbers.
  init(_ share: HostShare) {
    nextNumber = UInt64(share.index + 1)
    stride = UInt64(share.count)
  }

  /// All clients, the oldest first.
  var byAge: [Client] { slots.compactMap { $0 }.sorted { $0.id < $1.id } }

  /// The number of the next client.
  mutating func nextID() -> UInt64 {
    defer { nextNumber += stride }
    return nextNumber
  }

  /// The client of a connection; `nil` when it is gone, whoever has its slot now.
  subscript(_ connection: ConnectionID) -> Client? {
    guard connection.slot < slots.count, let client = slots[connection.slot],
      client.connection == connection
    else { return nil }
    return client
  }

  /// The client with a number.
  func numbered(_ id: UInt64) -> Client? { slots.lazy.compactMap { $0 }.first { $0.id == id } }

  mutating func insert(_ client: Client) {
    let slot = client.connection.slot
    while slots.count <= slot { slots.append(nil) }
    precondition(slots[slot] == nil, "a slot is free again before it is reused")
    slots[slot] = client
    count += 1
  }

  mutating func remove(_ connection: ConnectionID) -> Client? {
    guard let client = self[connection] else { return nil }
    slots[connection.slot] = nil
    count -= 1
    return client
  }
}
