package import CycladesPaxos
package import CycladesTransport

/// Compares what a node's replicas store with `storedBytesMax`. Its reactors share it.
/// While any node is full, all refuse growth.
package final class MemoryLimit: Sendable {
  private struct Usage {
    var byShard: [Int]
    var total = 0
    var full = ClusterAlarm()
  }

  private let bytesMax: Int
  private let node: NodeID
  private let usage: Lock<Usage>

  package init(bytesMax: Int, node: NodeID, shards: Int) {
    self.bytesMax = bytesMax
    self.node = node
    usage = Lock(Usage(byShard: Array(repeating: 0, count: shards)))
  }

  var byteCount: Int { usage.withLock { $0.total } }

  /// The bytes that may still be added.
  package var room: Int {
    usage.withLock { $0.full.peer == nil ? max(0, bytesMax - $0.total) : 0 }
  }

  /// Why growth is refused.
  package var refusal: String {
    usage.withLock { usage in
      usage.full.peer.map { "node \($0) has reached `storedBytesMax`" }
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
    usage.withLock { $0.full.note(peer, isRaised: isFull, at: now) }
  }

  /// Returns whether this node is full, if it is time to tell the others.
  package func tick(at now: Instant) -> Bool? {
    usage.withLock { $0.full.tick(isRaised: $0.total >= bytesMax, at: now) }
  }
}
