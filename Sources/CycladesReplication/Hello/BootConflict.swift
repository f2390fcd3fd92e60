/// The reason to refuse a peer's boot ID or data folder. The raw values are sent in the refusing hello.
enum BootConflict: UInt8 {
  /// The previous process has stayed alive for too long.
  case duplicate = 1
  /// The data folder has been seen at a later generation.
  case rolledBack = 2
  /// The node was declared lost in the recovery from a quorum loss.
  case declaredLost = 3
  /// The node has voted in a cluster of another identity.
  case otherCluster = 4
  /// A reason of a later release.
  case unknown = 255
}
