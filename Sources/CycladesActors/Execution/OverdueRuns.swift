/// The runs of methods that have timed out and ignore their cancellation.
///
/// Swift cannot end such a task, and it may block a thread. Without a limit, retries would add one
/// after another until no thread or memory is left.
struct OverdueRuns {
  /// What a retry has in common with the first attempt.
  struct Key: Hashable {
    let actor: ActorAddress
    let method: String
    /// The number of the message; `nil` for a call.
    let message: UInt64?
  }

  private var keys: [UInt64: Key] = [:]
  private var counts: [Key: Int] = [:]

  /// Above one, because a call with other arguments may well return.
  private static let callsMax = 4

  mutating func add(_ run: UInt64, _ key: Key) {
    keys[run] = key
    counts[key, default: 0] += 1
  }

  mutating func remove(_ run: UInt64) {
    guard !keys.isEmpty, let key = keys.removeValue(forKey: run), let count = counts[key] else {
      return
    }
    counts[key] = count > 1 ? count - 1 : nil
  }

  func isAtLimit(_ key: @autoclosure () -> Key) -> Bool {
    if keys.isEmpty { return false }
    let key = key()
    return counts[key, default: 0] >= (key.message == nil ? Self.callsMax : 1)
  }
}
