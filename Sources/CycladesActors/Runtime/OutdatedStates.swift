import CycladesTransport

/// What a node's release check and its reactors tell each other about the states that are stored in an
/// earlier form.
final class OutdatedStates: Sendable {
  private struct Shard {
    var types: [String]?
    var request: UInt64 = 0
  }

  private let shards = Lock<[UInt32: Shard]>([:])

  /// `nil` if they are not known.
  func types(in shard: UInt32) -> [String]? { shards.withLock { $0[shard]?.types } }

  /// The ID of the last request for a count.
  func request(of shard: UInt32) -> UInt64 { shards.withLock { $0[shard]?.request ?? 0 } }

  /// A repeated ID changes nothing.
  func requestCount(_ id: UInt64, of shard: UInt32) {
    shards.withLock {
      guard exchange(&$0[shard, default: Shard()].request, with: id) != id else { return }
      if $0[shard]?.types?.isEmpty == true { $0[shard]?.types = nil }
    }
  }

  func note(_ types: [String]?, in shard: UInt32) {
    shards.withLock { $0[shard, default: Shard()].types = types }
  }
}
