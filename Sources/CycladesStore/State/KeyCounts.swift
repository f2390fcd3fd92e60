internal import CCycladesTable

/// The number of keys in one database.
package struct KeyCounts: Sendable, Hashable {
  package var keys = 0
  /// The keys that have a TTL.
  package var expiring = 0
  /// The hashes in which a field has a TTL.
  package var withExpiringFields = 0

  package init() {}

  init(_ counts: cyc_key_counts) {
    (keys, expiring) = (Int(counts.keys), Int(counts.expiring))
    withExpiringFields = Int(counts.timed)
  }

  package static func += (sum: inout KeyCounts, more: KeyCounts) {
    sum.keys += more.keys
    sum.expiring += more.expiring
    sum.withExpiringFields += more.withExpiringFields
  }

  static func -= (sum: inout KeyCounts, less: KeyCounts) {
    sum.keys -= less.keys
    sum.expiring -= less.expiring
    sum.withExpiringFields -= less.withExpiringFields
  }
}
