internal import CycladesReplication
internal import CycladesStore

/// Checks calls of a script that counts itself, of which a coordinator has many at a time. They share
/// decisions, so a single shard cannot follow them one by one.
struct CrowdCheck {
  /// The calls that were not refused.
  private(set) var possibleCount = 0
  private(set) var highest = 0
  private var seen: Set<Int> = []

  static let key = "{a}count"
  private static let script =
    "local n = (redis.call('GET', '{a}count') or 0) + 1 redis.call('SET', '{a}count', n) redis.call('INCR', 'call' .. n) return redis.call('INCR', '{b}count')"

  mutating func nextCall(declaring count: Int) -> [String] {
    possibleCount += 1
    // Different scripts meet only at their keys.
    return ["EVAL", Self.script + " --\(possibleCount % 3)", "\(count)"]
      + [Self.key, "{b}count"].prefix(count)
  }

  /// Returns what is wrong with a result, if anything.
  ///
  /// - Parameter floor: `highest` when the call began.
  mutating func check(_ result: TransactionResult, floor: Int, hasFaults: Bool) -> String? {
    guard case .executed(let reply) = result else {
      if result.completion.outcome != .unknown { possibleCount -= 1 }
      return hasFaults ? nil : "a call of a crowd has failed without a fault"
    }
    let count = Int(String(decoding: reply.dropFirst().dropLast(2), as: UTF8.self)) ?? 0
    highest = max(highest, count)
    return count > floor && seen.insert(count).inserted
      ? nil : "a crowd has counted \(count) twice or late"
  }
}
