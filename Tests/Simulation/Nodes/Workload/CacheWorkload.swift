import CycladesClient
import CycladesPaxos
import CycladesTesting

/// The clients of a cache. They only add data, so eviction alone can shrink it.
final class CacheWorkload: Workload {
  private(set) var failure: String?
  private(set) var writtenBytes = 0
  private(set) var doneCount = 0
  private(set) var isOver = false
  var isEnding = false

  private var random: SplitMix
  private let persistsKeys: Bool
  private var keyCount = 0
  /// The keys whose TTL was removed.
  private var persisted: [String] = []
  private var unknownCount = 0

  private static let valueBytesMax: UInt64 = 4000
  private static let persistedMax = 12

  /// - Parameter persistsKeys: Whether to check that a key which loses its TTL is never evicted.
  init(seed: UInt64, persistsKeys: Bool) {
    random = SplitMix(seed: seed)
    self.persistsKeys = persistsKeys
  }

  func opened(_ client: PipelineClient) {}

  func fail(_ message: String) { failure = failure ?? message }

  func next(for client: PipelineClient) {
    if isOver { return }
    if isEnding { return checkPersisted(client) }
    let oldKey = "page:\(keyCount - random.index(below: 200))"
    if persistsKeys, persisted.count + unknownCount < Self.persistedMax, random.chance(100) {
      return persist(oldKey, client)
    }
    client.send([["STRLEN", oldKey]]) { _ in }
    // Some bursts are larger than the margin in which writers need not wait.
    for _ in 0..<(random.chance(80) ? 60 : 2) {
      keyCount += 1
      let size = Int(random.uniform(1...Self.valueBytesMax))
      let value = String(repeating: "v", count: size)
      client.send([["SET", "page:\(keyCount)", value, "EX", "1000000"]]) { [self] replies in
        switch replies?.first {
        case nil: break
        case .error(let error):
          if "\(error)".contains("maxmemory") { fail("a cache answered \(error)") }
        default:
          doneCount += 1
          writtenBytes += size
        }
      }
    }
  }

  private func persist(_ key: String, _ client: PipelineClient) {
    unknownCount += 1
    client.send([["PERSIST", key]]) { [self] replies in
      guard case .integer(let count) = replies?.first else { return }
      unknownCount -= 1
      if count == 1 { persisted.append(key) }
    }
  }

  private func checkPersisted(_ client: PipelineClient) {
    guard let key = persisted.last else { return isOver = true }
    client.send([["EXISTS", key]]) { [self] replies in
      guard case .integer(let count) = replies?.first else { return }
      if count == 0 { fail("\(key) was evicted although it had no TTL") }
      persisted.removeAll { $0 == key }
    }
  }
}
