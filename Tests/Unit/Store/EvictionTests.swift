import CycladesStateMachine
import Foundation
import Testing

@testable import CycladesStore

@Suite("Keys that make room")
struct EvictionTests {
  private static let policies = MemoryPolicy.allCases.filter { $0 != .noEviction }

  /// Has a shard do without about `byteCount` bytes; returns how many keys went.
  @discardableResult
  static func evict(_ harness: Harness, _ byteCount: Int, _ policy: MemoryPolicy) -> Int {
    let offer = harness.shard.offer(byteCount, policy)
    let count = offer.victims.indices.first { offer.byteCount(ofFirst: $0) >= byteCount }
    return apply(offer.eviction(ofFirst: count ?? .max), harness)
  }

  static func leader(_ policy: MemoryPolicy) -> Harness {
    let harness = Harness()
    harness.shard.outbox = Outbox()
    harness.shard.track(policy, now: 0)
    return harness
  }

  private static func apply(_ eviction: [UInt8], _ harness: Harness) -> Int {
    var reply = Reply()
    let context = ApplyContext(group: 0, slot: harness.slot, time: harness.time)
    let before = harness.shard.keyCount
    harness.shard.apply(eviction.rawSpan, context, reply: &reply)
    let count = before - harness.shard.keyCount
    #expect(reply.bytes == Array(":\(count)\r\n".utf8))
    return count
  }

  @Test("as much goes as is asked for, of the keys that may go alone", arguments: policies)
  func amount(policy: MemoryPolicy) {
    let harness = Harness()
    for number in 0..<2000 {
      _ = harness("SET", "lasting:\(number)", "a value of some length")
      _ = harness("SET", "ending:\(number)", "x", "PX", "60000")
    }
    harness.shard.noteEvents(KeyEvents.Kinds("Ee")!, KeyEvents.Signal())
    let before = harness.shard.usedBytes
    let count = Self.evict(harness, 10_000, policy)
    let freed = before - harness.shard.usedBytes
    #expect((10_000..<10_400).contains(freed))
    let gone = harness.shard.takeEvents()
    #expect(gone.count == count && gone.allSatisfy { "\($0.name)" == "evicted" })
    #expect(!policy.isVolatile || gone.allSatisfy { $0.key.starts(with: "ending".utf8) })
    for _ in 0..<100 { Self.evict(harness, .max, policy) }
    #expect(harness.shard.keyCount == (policy.isVolatile ? 2000 : 0))
    #expect(harness.shard.offer(1, policy).victims.isEmpty)
  }

  @Test("nothing goes unless a policy says so")
  func none() {
    let harness = Harness()
    _ = harness("SET", "k", "v")
    #expect(harness.shard.offer(1, .noEviction).victims.isEmpty)
  }

  @Test("those go first that would end soon")
  func endingSoon() {
    let harness = Harness()
    for number in 0..<1000 {
      _ = harness("SET", "\(number)", "x", "EX", "\(number + 100)")
    }
    harness.shard.noteEvents(KeyEvents.Kinds("Ee")!, KeyEvents.Signal())
    for _ in 0..<50 { Self.evict(harness, 1, .volatileTTL) }
    let gone = harness.shard.takeEvents().map { Int(String(decoding: $0.key, as: UTF8.self))! }
    #expect(gone.count == 50)
    #expect(gone.reduce(0, +) / gone.count < 60)
  }

  @Test func aLateEvictionSparesChangedKeysAndStopsAtItsGoal() {
    let harness = Self.leader(.volatileLRU)
    for key in ["a", "b", "c", "d", "e"] { _ = harness("SET", key, "x", "EX", "100") }
    let eviction = harness.shard.offer(1, .volatileLRU).eviction(ofFirst: 3)
    _ = harness("PERSIST", "a")
    _ = harness("SET", "b", "y", "KEEPTTL")
    #expect(Self.apply(eviction, harness) == 1 && harness("EXISTS", "c") == ":0\r\n")
    let needless = harness.shard.offer(1, .volatileLRU).eviction(ofFirst: 1)
    _ = harness("DEL", "a", "b")
    #expect(Self.apply(needless, harness) == 0)
  }

  @Test(arguments: [MemoryPolicy.volatileLRU, .volatileLFU], ["GET", "TOUCH", "TTL", "EXISTS"])
  func usesCountBesideManyUnevictableKeys(policy: MemoryPolicy, command: String) {
    let harness = Self.leader(policy)
    _ = harness.run(bytes("MSET" + (0..<5000).map { " \($0) x" }.joined()))
    let sessions = (0..<20).map { "session:\($0)" }
    for key in sessions { _ = harness("SET", key, "x", "EX", "100") }
    for page in 0..<400 {
      _ = harness("SET", "page:\(page)", "x", "EX", "100")
      _ = harness(command, sessions[page % 20])
      if page >= 60 { Self.evict(harness, 1, policy) }
    }
    let left = sessions.count { harness("EXISTS", $0) == ":1\r\n" }
    #expect((left == 20) == ["GET", "TOUCH"].contains(command))
  }

  @Test func aFrequentKeyOutlastsAScanUntilItsCountHasDecayed() {
    let harness = Self.leader(.allKeysLFU)
    func survivesScan() -> Bool {
      for page in 0..<300 {
        _ = harness("SET", "\(harness.slot)", "x")
        if page > 20 { Self.evict(harness, 1, .allKeysLFU) }
      }
      return harness("EXISTS", "hot") == ":1\r\n"
    }
    for _ in 0..<200 { _ = harness("INCR", "hot") }
    #expect(survivesScan())
    for minute: UInt64 in 1...40 { harness.shard.track(.allKeysLFU, now: minute * 60_000) }
    #expect(!survivesScan())
  }

  /// A cache that drops exactly the key that was not used for longest.
  struct ExactLRU {
    private var lastUse: [Int: Int] = [:]
    private var keyAt: [Int: Int] = [:]
    private var oldest = 0
    private var time = 0

    /// Uses a key; true when it was there.
    mutating func use(_ key: Int, capacity: Int) -> Bool {
      time += 1
      let before = lastUse.updateValue(time, forKey: key)
      if let before { keyAt[before] = nil }
      keyAt[time] = key
      while lastUse.count > capacity {
        oldest += 1
        if let key = keyAt.removeValue(forKey: oldest) { lastUse[key] = nil }
      }
      return before != nil
    }
  }

  /// Draws numbers below `count`, the smaller the more often: by Zipf's law.
  struct Zipf {
    private let sums: [Double]
    private var random = SeededRandom(3)

    init(count: Int) {
      var sum = 0.0
      sums = (1...count).map {
        sum += 1 / Double($0)
        return sum
      }
    }

    mutating func next() -> Int {
      let wanted = Double.random(in: 0..<sums.last!, using: &random)
      var (low, high) = (0, sums.count - 1)
      while low < high {
        let middle = (low + high) / 2
        if sums[middle] <= wanted { low = middle + 1 } else { high = middle }
      }
      return low
    }
  }

}
