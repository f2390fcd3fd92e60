/// The limits that no setting changes.
package enum StoreLimits {
  /// The upper bound of `valueBytesMax`.
  static let largestValueByteCount = 1 << 30
  /// The largest element of a collection below cluster version 6, where a part of a migration must fit
  /// into one log entry.
  package static let elementBytesMax = 32 << 20
  /// The longest key. When a shard is split, a key and any one of its elements must fit into a
  /// single command.
  static let keyBytesMax = 512 << 10
  /// The most unacknowledged commands that a session may have.
  static let sessionWindowMax: UInt64 = 1024
}

/// The default limits of Redis' compact encodings.
enum CompactLimits {
  static let fields = 512
  static let members = 128
  static let integers = 512
  static let itemBytes = 64
}
