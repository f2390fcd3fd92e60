import CycladesTransport

/// Which clients of a reactor read which keys, and are to be told when they change.
struct TrackedKeys {
  private var readers: [[UInt8]: Set<ConnectionID>] = [:]
  /// Everybody who read something.
  private(set) var clients: Set<ConnectionID> = []
  private var byteCount = 0
  private static let overhead = 128
  private static let readerBytes = 16
  /// More than the longest key has.
  private static let bytesMax = 64 << 20

  /// Notes that a client may keep what a key holds; false when there are too many keys and readers. Those who
  /// have left are among these until the key changes.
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

  /// Who may have kept what the key held; they are told once, until they read it again.
  mutating func take(_ key: [UInt8]) -> Set<ConnectionID> {
    guard let clients = readers.removeValue(forKey: key) else { return [] }
    byteCount -= key.count + Self.overhead + (clients.count - 1) * Self.readerBytes
    return clients
  }
}
