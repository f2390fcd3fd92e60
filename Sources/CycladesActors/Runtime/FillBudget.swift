import CycladesState
import CycladesTransport

/// Paces the index fills of a reactor's shards. Each type has its own share, so that a large or stuck one
/// delays no other.
struct FillBudget {
  /// By type and shard, the pages that are being visited.
  private var pages: [ExactString: [UInt32: (count: Int, expiry: Instant)]] = [:]

  /// The most actors in a page, and of one type at a time.
  static let visitsMax = 256
  /// A page that waits for a busy actor or another shard holds up the other shards this long.
  private static let waitMax = Duration.seconds(1)

  mutating func admit(_ count: Int, of type: ExactString, in shard: UInt32, at now: Instant) -> Bool
  {
    let used = pages[type]?.values.reduce(0) { $0 + (now < $1.expiry ? $1.count : 0) } ?? 0
    let count = min(count, Self.visitsMax)
    guard used + count <= Self.visitsMax else { return false }
    pages[type, default: [:]][shard] = (count, now + Self.waitMax)
    return true
  }

  mutating func release(_ type: ExactString, in shard: UInt32) { pages[type]?[shard] = nil }
}
