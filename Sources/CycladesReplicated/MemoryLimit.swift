package import CycladesPaxos
package import CycladesTransport

/// Compares what a node's replicas store with `storedBytesMax`. Its reactors share it.
///
/// A follower cannot refuse what its leader has accepted, so a full node tells the others, and all
/// refuse growth. That is admission control, and changes nothing that replicas compute.
package final class MemoryLimit: Sendable {
  private struct Usage {
    var byShard: [Int]
    var total = 0
    /// When each other node last said that it is full.
    var fullNodes: [NodeID: Instant] = [:]
    /// When this node last said so.
    var announcedAt: Instant?
  }

  private let bytesMax: Int
  private let node: NodeID
  private let usage: Lock<Usage>

  /// Notices repeat and expire, because they may be lost and their sender may die.
  private static let noticeInterval = Duration.milliseconds(250)
  private static let noticeLifetime = Duration.seconds(2)

  package init(bytesMax: Int, node: NodeID, shards: Int) {
    self.bytesMax = bytesMax
    self.node = node
    usage = Lock(Usage(byShard: Array(repeating: 0, count: shards)))
  }

  var byteCount: Int { usage.withLock { $0.total } }

  /// The bytes that may still be added.
  package var room: Int {
    usage.withLock { $0.fullNodes.isEmpty ? max(0, bytesMax - $0.total) : 0 }
  }

  /// Why growth is refused.
  package var refusal: String {
    usage.withLock { usage in
      usage.fullNodes.keys.min().map { "node \($0) has reached `storedBytesMax`" }
        ?? "node \(node) stores \(usage.total) bytes, and `storedBytesMax` is \(bytesMax)"
    } + "; delete data, or raise the limit"
  }

  package func note(byteCount: Int, of shard: UInt32) {
    usage.withLock {
      let before = exchange(&$0.byShard[Int(shard)], with: byteCount)
      $0.total += byteCount - before
    }
  }

  package func note(_ peer: NodeID, isFull: Bool, at now: Instant) {
    usage.withLock { $0.fullNodes[peer] = isFull ? now : nil }
  }

  /// Returns whether this node is full, if it is time to tell the others.
  package func tick(at now: Instant) -> Bool? {
    usage.withLock { usage in
      usage.fullNodes = usage.fullNodes.filter { now < $0.value + Self.noticeLifetime }
      guard usage.total >= bytesMax else { return usage.announcedAt.take() == nil ? nil : false }
      if let last = usage.announcedAt, now < last + Self.noticeInterval { return nil }
      usage.announcedAt = now
      return true
    }
  }
}
