package import CycladesTransport

// What a ``ClusterExport`` and its driver exchange.
extension ClusterExport {
  /// Names a connection. The driver opens it for its first request, and again after it was lost.
  package struct Link: Hashable {
    package let address: SocketAddress
    /// Tells connections to one node apart, because each exports one shard at a time.
    var shard: UInt32?
  }

  package struct Request {
    package let link: Link
    /// The command. Without one, the link is only opened and the answer is `null`.
    package let words: [String]
  }

  package enum Answer: Equatable {
    case integer(Int)
    case bytes([UInt8])
    case null
    /// An error reply.
    case error(String)
    /// The connection failed or timed out, and the driver has closed it.
    case lost(String)
  }

  /// What happens to the copies, which are identified by ``Copy/number``.
  package enum Event {
    case began(Int)
    case part(Int, [UInt8])
    case ended(Int)
    /// The copy was interrupted, or a later one has all its slots.
    case discarded(Int)
  }

  /// What the driver does next.
  package enum Action {
    /// Send all requests before waiting for any, and call `advance` with the answers in their order.
    case ask([Request], timeout: Duration)
    /// Close all links, wait, and call `advance` without answers.
    case retry(after: Duration, cause: String)
    /// The export is complete. The copies are in slot order, and have each slot once.
    case finish([Copy])
    case fail(cause: String)
  }

  /// A point-in-time snapshot of one shard.
  package struct Copy {
    /// The shard's ID, or a higher number if an earlier copy has that one.
    package let number: Int
    /// The hash slots that are taken from it.
    package let slots: Range<Int>
    /// Whether the shard also owned lower slots, which are taken from an earlier copy.
    package let overlaps: Bool
    /// All keys in the snapshot, including those that a split has left behind.
    package let storedKeyCount: Int
    /// The keys in `slots`.
    package internal(set) var keyCount: Int
  }
}
