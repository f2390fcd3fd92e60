import CycladesTransport

/// The invalidation table: which clients of a reactor have read which keys.
struct TrackedKeys {
  private var readers: [[UInt8]: Set<ConnectionID>] = [:]
  /// All clients that have read a key.
  private(set) var clients: Set<ConnectionID> = []
  private var byteCount = 0
  private static let overhead = 128
  private static let readerBytes = 16
  /// The size limit of the table, which exceeds the longest key.
  private static let bytesMax = 64 << 20

  /// Records that a client may cache a key; false if the table is now full. A disconnected client
  /// stays in it until the key changes.
  mutating func note(_ key: [UInt8], _ client: ConnectionID) -> Bool {
    clients.insert(client)
    if let place = readers.index(forKey: key) {
      guard readers.values[place].insert(client).inserted else { return true }
      byteCount += Self.readerBytes
    } else {
      byteCount += key.count + Self.overhead
      readers[key] = [client]
    }
    return byteCount <= Self.bytesMax
  }

  /// Removes and returns the readers of a key: each is invalidated once, until it reads the key
  /// again.
  ///
  /// - Parameter spared: a reader that stays. It is not invalidated, so it still has the key cached.
  mutating func take(_ key: [UInt8], except spared: ConnectionID?) -> Set<ConnectionID> {
    guard var clients = readers.removeValue(forKey: key) else { return [] }
    byteCount -= key.count + Self.overhead + (clients.count - 1) * Self.readerBytes
    if let spared, clients.remove(spared) != nil { _ = note(key, spared) }
    return clients
  }
}
