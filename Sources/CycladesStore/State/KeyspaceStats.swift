/// Redis' `keyspace_hits`, `keyspace_misses`, `expired_keys` and `expired_subkeys`.
///
/// Not replicated. Every replica applies the log, but only the leader counts it. Within scripts
/// only string reads, such as GET and MGET, are counted.
package struct KeyspaceStats: Sendable {
  package private(set) var hits: UInt64 = 0
  package private(set) var misses: UInt64 = 0
  package private(set) var expired: UInt64 = 0
  package private(set) var expiredFields: UInt64 = 0
  /// Whether this replica counts the current command.
  var isCounting = false

  package init() {}

  package static func += (sum: inout KeyspaceStats, more: KeyspaceStats) {
    sum.hits += more.hits
    sum.misses += more.misses
    sum.expired += more.expired
    sum.expiredFields += more.expiredFields
  }

  /// Counts a hit or a miss.
  mutating func recordLookup(found isFound: Bool) {
    guard isCounting else { return }
    if isFound { hits += 1 } else { misses += 1 }
  }

  mutating func recordExpired(_ count: (keys: UInt64, fields: UInt64)) {
    expired += count.keys
    expiredFields += count.fields
  }
}
