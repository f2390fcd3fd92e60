import CycladesReplication

/// Limits the bytes of a reactor's large batches that are being replicated over slow links, so that the
/// small ones of other shards wait for few of them.
struct BatchWindow {
  /// No limit while the links to a majority keep up.
  private(set) var bytesMax = Int.max
  private var byteCount = 0
  /// Shards, in the order in which they have asked.
  private var waiting: [UInt32] = []

  /// Smaller batches bypass the window.
  static let batchBytesMin = 32 << 10

  /// The shard whose turn it is, if there is room.
  var next: UInt32? { byteCount < bytesMax ? waiting.first : nil }

  /// - Parameter windows: Those of the links to the other nodes.
  mutating func adapt(to windows: [Int]) {
    let median = windows.isEmpty ? .max : windows.sorted()[windows.count / 2]
    bytesMax = median < LinkCongestion.windows.upperBound ? median : .max
  }

  /// False if the shard has to wait for its turn.
  mutating func admit(_ count: Int, of shard: UInt32) -> Bool {
    guard byteCount < bytesMax, waiting.first ?? shard == shard else {
      if !waiting.contains(shard) { waiting.append(shard) }
      return false
    }
    if !waiting.isEmpty { waiting.removeFirst() }
    byteCount += count
    return true
  }

  /// The shard's batch has ended, or it has none any more.
  mutating func release(_ count: Int, of shard: UInt32) {
    byteCount -= count
    waiting.removeAll { $0 == shard }
  }
}
