/// Where the scan of a `StateTable` continues.
struct KeyCursor: Codable, Sendable {
  var table: UInt64
  var hash: UInt32
  /// The last key of a sorted page.
  var after: String?
}

/// Some keys of a shard's actors of one type. It may be empty before the end.
struct KeyPage: Codable, Sendable {
  var keys: [String]
  /// `nil` at the end.
  var next: KeyCursor?
  /// Set by a shard with runs. Any of its replicas can continue, and repeats no key.
  var isSorted: Bool?
  /// The first pages of further shards, if this one has ended with room left.
  var others: [Other]?

  struct Other: Codable, Sendable {
    var shard: UInt32
    var page: KeyPage
  }

  var byteCount: Int { keys.reduce(0) { $0 + Self.overhead + $1.utf8.count } }

  /// Bounds the reactor's time for a page. Each key and each bucket counts with the `overhead`.
  static let bytesTarget = 128 << 10
  static let overhead = 64
}
