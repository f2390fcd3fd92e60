/// Whether a leader's recent requests have come from many nodes.
///
/// Each node batches only its own clients' commands, so requests shrink as the cluster grows. The
/// leader then has to batch them; see `CommitWait`.
struct RequestOrigins {
  private(set) var areMany = false
  private var nodes: UInt64 = 0
  private var count = 0

  private static let window = 32
  private static let nodesMin = 6

  mutating func note(_ node: UInt32) {
    nodes |= 1 &<< node
    count += 1
    guard count == Self.window else { return }
    areMany = nodes.nonzeroBitCount >= Self.nodesMin
    nodes = 0
    count = 0
  }
}
