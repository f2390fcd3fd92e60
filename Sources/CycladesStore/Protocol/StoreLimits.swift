/// The limits that no setting changes.
package enum StoreLimits {
  /// The upper bound of `valueBytesMax`.
  static let largestValueByteCount = 1 << 30
  /// The largest element of a collection. A part of a snapshot or of a migration must hold at least
  /// one whole element.
  package static let elementBytesMax = 32 << 20
  /// The longest key. When a shard is split, a key and any one of its elements must fit into a
  /// single command.
  static let keyBytesMax = 512 << 10
  /// The most unacknowledged commands that a session may have.
  static let sessionWindowMax: UInt64 = 1024
}
