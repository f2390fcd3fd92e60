import CycladesReplication
import CycladesStore
import CycladesTransport

/// Stores one source in the shards that it is called on, so that its calls can be logged by digest;
/// see `StoredScripts`.
final class ScriptUploads {
  private struct Upload {
    /// Times of the reactor's clock, in nanoseconds.
    var validUntil: UInt64 = 0
    var renewAt: UInt64 = 0
    var callCount = 0
  }

  /// By group.
  private var uploads: [Upload] = []

  /// Many scripts are generated for one call.
  private static let callsMin = 3
  /// A tenth of what the shard promises. The rest is for slow requests and wrong clocks.
  private static let validity = StoredScripts.lifetime / 10 * 1_000_000

  /// Counts a call, and returns whether the shard has the source. Stores or renews it when due.
  func isStored(_ source: [UInt8], in group: UInt32, of cluster: ClusterView) -> Bool {
    let (index, now) = (Int(group), cluster.reactor.now.nanoseconds)
    while uploads.count <= index { uploads.append(Upload()) }
    uploads[index].callCount += 1
    if now >= uploads[index].renewAt, uploads[index].callCount >= Self.callsMin,
      source.count <= StoredScripts.sourceBytesMax
    {
      uploads[index].renewAt = now + Self.validity / 2
      uploads[index].callCount = 0
      cluster.write(StoredScripts.command(storing: source), to: group) { [self] outcome, reply in
        let isStored = outcome == .done && reply.starts(with: ":1".utf8)
        uploads[index].validUntil = isStored ? now + Self.validity : 0
      }
    }
    return now < uploads[index].validUntil
  }
}
