/// A point-in-time view of a state, read in parts while the machine keeps applying commands.
///
/// A machine returns one from `snapshot()`. A value type can return a copy of itself, which is
/// copy-on-write. A machine that manages its own storage must keep overwritten data until the part
/// that holds it has been read.
public protocol SnapshotSource {
  /// Appends the next part, of about `byteCountTarget` bytes; false when there is none.
  ///
  /// Parts reach `restore` in this order and with the same boundaries, so each may be a complete
  /// message. Both sides hold a whole part in memory, so split a large state into many.
  mutating func next(into part: inout Reply, byteCountTarget: Int) -> Bool
}

/// A snapshot of one part, for machines whose whole state is small.
public struct WholeSnapshot: SnapshotSource {
  private var bytes: [UInt8]?

  /// Makes a snapshot of the bytes that `restore` is to be given, all at once.
  public init(_ bytes: [UInt8]) { self.bytes = bytes }

  /// Appends all of it, once.
  public mutating func next(into part: inout Reply, byteCountTarget: Int) -> Bool {
    guard let bytes else { return false }
    part.append(contentsOf: bytes)
    self.bytes = nil
    return true
  }
}

/// A snapshot of an immutable copy, which another thread can encode.
package protocol DetachedSnapshot: SnapshotSource, Sendable {
  /// Passes the parts that `next` would give to `body`, in order, and ends if that throws.
  func forEachPart(byteCountTarget: Int, _ body: ([UInt8]) throws -> Void) throws
}

/// The digest of a copy of a large state, which any thread can compute. Each method does its work
/// once, and blocks until that is done.
package protocol DetachedDigest: AnyObject, Sendable {
  /// Finds only the size of the state.
  func measure()
  func compute()
}
